"""What the Python scenarios share: arguments, checks, waits, and a pika connection.

Arguments are `key=value` words (`host`, `amqp`, `run`). Exit codes: 0 passed, 1 failed. The harness ends a scenario
that prints no `ok` for a long time.
"""

import faulthandler
import json
import os
import signal
import subprocess
import sys
import time
import traceback
from queue import SimpleQueue
from urllib.request import Request, urlopen

import pika

from timeouts import ANSWER_S

# The seconds of an idle machine that a wait may take. The harness allows a step some more.
PATIENCE_S = 100


class Scenario:
    def __init__(self, argv):
        self.args = dict(word.split("=", 1) for word in argv)
        self.host = self.args.get("host", "127.0.0.1")
        self.port = int(self.args.get("amqp", "5672"))

    def name(self, base):
        """A name of this run, for brokers that outlive one scenario."""
        return base + self.args.get("run", "")

    def parameters(self, **options):
        return pika.ConnectionParameters(self.host, self.port, **options)

    def open(self, **options):
        return pika.BlockingConnection(self.parameters(**options))

    def request(self, path, method="GET", body=None, host=None):
        """The response of the management API to the user guest."""
        url = f"http://{host or self.host}:{self.args['management']}/api{path}"
        headers = {"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q=", "Content-Type": "application/json"}
        return urlopen(Request(url, None if body is None else json.dumps(body).encode(), headers, method=method))

    def kill_server(self):
        """Has the server killed with SIGKILL, and returns when it, or the one that stood by, listens."""
        print("KILL ME", flush=True)
        self.equal("RESTARTED", sys.stdin.readline().strip(), "the harness's answer")

    def operate(self, *words):
        """Has an operator's command executed: `troika` with these words."""
        print("OPERATE", *words, flush=True)
        self.equal("DONE", sys.stdin.readline().strip(), "the harness's answer")

    def operate_everywhere(self, *words):
        """The same at each node of a cluster."""
        print("EVERYWHERE", *words, flush=True)
        self.equal("DONE", sys.stdin.readline().strip(), "the harness's answer")

    def rabbitmqctl(self, *words, warning=None):
        """Runs the server's `rabbitmqctl`, and returns what it prints."""
        done = subprocess.run([self.args["troikactl"], "--quiet", *words], capture_output=True, text=True)
        expected = f"Warning: {warning}\n" if warning else ""
        self.equal((0, expected), (done.returncode, done.stderr), f"rabbitmqctl {words[0]}")
        return done.stdout

    def ok(self, what):
        print("ok", what, flush=True)

    def check(self, holds, what):
        if not holds:
            raise AssertionError(what)

    def equal(self, expected, actual, what):
        if expected != actual:
            raise AssertionError(f"{what}: expected {expected!r}, found {actual!r}")

    def closes_channel(self, connection, code, text, action):
        """`action(channel)` must close its channel with exactly this code and text."""
        channel = connection.channel()
        try:
            action(channel)
            # An asynchronous refusal (a publish, an ack) arrives before the answer to a request behind it.
            channel.queue_declare("", exclusive=True)
        except pika.exceptions.ChannelClosedByBroker as closed:
            self.equal((code, text), (closed.reply_code, closed.reply_text), "channel close")
            self.ok(f"{code} {text}")
            return
        raise AssertionError(f"the channel stays open where it must close with {code} {text}")

    def closes_connection(self, code, text, action):
        """`action(connection)` must close its connection with exactly this code and text."""
        try:
            connection = self.open()
            action(connection)
            connection.channel().queue_declare("", exclusive=True)
        except pika.exceptions.ConnectionClosedByBroker as closed:
            self.equal((code, text), (closed.reply_code, closed.reply_text), "connection close")
            self.ok(f"{code} {text}")
            return
        raise AssertionError(f"the connection stays open where it must close with {code} {text}")

    def get(self, channel, queue, **options):
        """The next message of a queue; waits for it."""
        found = None

        def has_come():
            nonlocal found
            found = channel.basic_get(queue, **options)
            return found[0] is not None

        self.until(f"a message in queue {queue!r}", has_come)
        return found

    def bodies(self, channel, queue, count):
        """The bodies of exactly `count` messages; the queue is then empty."""
        found = [self.get(channel, queue, auto_ack=True)[2] for _ in range(count)]
        self.empty(channel, queue)
        return found

    def empty(self, channel, queue):
        method, _, body = channel.basic_get(queue, auto_ack=True)
        self.check(method is None, f"queue {queue!r} still holds {body!r}")

    def ready(self, channel, queue):
        return channel.queue_declare(queue, passive=True).method.message_count

    def publish_confirmed(self, exchange, messages, mandatory=False):
        """Publishes keys, bodies and properties without a round trip for each. All must be confirmed."""
        missing, answers, returned = set(range(1, len(messages) + 1)), SimpleQueue(), []
        with pika.Connection(self.parameters()) as connection:
            channel = connection.channel()
            channel.add_on_return_callback(lambda *message: returned.append(message))
            channel.confirm_delivery(lambda frame: answers.put(frame.method))
            for message in messages:
                channel.basic_publish(exchange, *message, mandatory=mandatory)
            while missing:
                answer = answers.get(timeout=ANSWER_S)
                self.equal("Basic.Ack", answer.NAME, "the confirm")
                missing -= set(range(answer.delivery_tag + 1)) if answer.multiple else {answer.delivery_tag}
        self.equal([], returned, "returned messages")

    def consumed(self, channel, queue, count):
        """Exactly `count` messages, as `get` returns them, without a round trip for each. The queue is then empty."""
        found = []
        tag = channel.basic_consume(queue, lambda _, *message: found.append(message), auto_ack=True)
        self.until(f"{count} messages in queue {queue!r}",
                   lambda: channel.connection.process_data_events(0) or len(found) >= count, lambda: len(found))
        self.equal(([], count), (channel.basic_cancel(tag), len(found)), f"further messages in queue {queue!r}")
        self.empty(channel, queue)
        return found

    def until(self, what, holds, progress=lambda: None):
        """Waits until `holds()`. The time begins again when `progress()` changes."""
        waited, before, state = 0, time.monotonic(), progress()
        while not holds():
            now, last, state = time.monotonic(), state, progress()
            waited, before = waited + (now - before) / slowdown() if state == last else 0, now
            if waited > PATIENCE_S:
                raise AssertionError(f"in {PATIENCE_S} s not seen: {what}")
            # A long wait leaves the processor to the server.
            time.sleep(min(0.1, 0.02 + waited / 10))


def slowdown():
    """How many times longer than on an idle machine a thread takes at this moment."""
    with open("/proc/loadavg") as load:
        runnable = int(load.read().split()[3].split("/")[0])
    return max(1, runnable / len(os.sched_getaffinity(0)))


def run(*parts):
    """Runs the parts of a scenario in order and ends the process with the verdict."""
    scenario = Scenario(sys.argv[1:])
    faulthandler.register(signal.SIGQUIT)
    code = 0
    try:
        for part in parts:
            part(scenario)
        print("passed")
    except BaseException as reason:
        print("FAILED", part.__name__, repr(reason))
        traceback.print_exc(file=sys.stdout)
        code = 1
    sys.stdout.flush()
    os._exit(code)
