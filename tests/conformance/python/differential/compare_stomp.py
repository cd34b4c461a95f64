"""Compares Troika's two dialects of STOMP with RabbitMQ by the scripts in `stomp/`, and with ActiveMQ by those in
`stomp_activemq/`. The scripts have the recorded answers; `explained_stomp*.txt` have the known differences.

    a: SEND destination:/queue/q | body    a frame of client `a`, which connects before its first one; `;` joins frames
    a: ACK #2                              with the id of the second message that `a` has got
    a: SEND REPLY | body                   to the `reply-to` of its last message
    a: close                               without DISCONNECT
    sleep 1.5

Each frame asks for a RECEIPT. The answers are what all clients receive. Only RabbitMQ's scripts have these steps:

    count q                                ready messages and consumers of a queue
    queues                                 all queues with their flags and arguments
    get q                                  takes a message over AMQP
    publish exchange key {properties} | body
    PUT /queues/VHOST/q {}                 a request to the HTTP API

`VHOST` is the section's own virtual host. In ActiveMQ's scripts, `OWN` makes a name the section's own.

With `script=NAME`, Troika alone is compared with the record; `folder=stomp_activemq` chooses ActiveMQ's. With
`original=PORT` (for RabbitMQ also `original_amqp` and `original_management`), the original plays the scripts, too, and
`record=true` writes its answers.
"""

import base64
import http.client
import json
import re
import select
import socket
import sys
import time
import uuid

import pika

import recorded
import script

# The original has said all when it is silent for so long after its answer to each frame, or for longer without it.
QUIET_S, UNANSWERED_S = 1, 4
PATIENCE_S = 20
# These differ in each run, or only say how a frame is written.
HIDDEN = {"message-id", "ack", "content-length", "session", "server", "timestamp"}
GENERATED = re.compile(r"(amq\.gen-|stomp-subscription-)[\w-]{22}")


class Client:
    """One connection, with the frames that are not reported yet."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input, self.frames, self.messages, self.version = b"", [], [], "1.2"

    def send(self, command, headers, body=""):
        try:
            self.socket.sendall("\n".join([command, *headers, "", body + "\0"]).encode())
        except OSError:
            # The answers say that the server has closed.
            pass

    def close(self):
        if self.socket:
            self.socket.close()
        self.socket = None

    def read(self):
        try:
            data = self.socket.recv(1 << 16)
        except OSError:
            data = b""
        if not data:
            self.frames.append(("closed", {}, ""))
            return self.close()
        *whole, self.input = (self.input + data).split(b"\0")
        for frame in whole:
            head, _, body = frame.decode().lstrip("\n").partition("\n\n")
            command, *lines = head.split("\n")
            headers = dict(line.split(":", 1) for line in reversed(lines))
            self.frames.append((command, headers, body))
            if command == "MESSAGE":
                self.messages.append(headers)
            elif command == "CONNECTED":
                self.version = headers.get("version", "1.0")

    def naming(self, number):
        """The headers with which ACK names a message."""
        if number > len(self.messages):
            return ["id:missing"]
        message = self.messages[number - 1]
        if self.version == "1.2":
            return ["id:" + message.get("ack", message["message-id"])]
        return ["message-id:" + message["message-id"], "subscription:" + message["subscription"]]


class Broker:
    """Plays steps at one server. `expected` gives the answers to wait for; without it, silence ends a step."""

    def __init__(self, ports, is_rabbitmq, expected=None):
        self.ports, self.is_rabbitmq, self.expected = ports, is_rabbitmq, expected
        self.clients, self.own = {}, ""

    def play(self, section):
        self.own = "own" + uuid.uuid4().hex[:8]
        if self.is_rabbitmq:
            self.request("PUT", "/vhosts/VHOST", None)
            self.request("PUT", "/permissions/VHOST/guest", '{"configure": ".*", "write": ".*", "read": ".*"}')
        expected = self.expected(section) if self.expected else [None] * len(section.steps)
        answers = [self.answer(step.command, lines) for step, lines in zip(section.steps, expected, strict=True)]
        for client in self.clients.values():
            client.close()
        self.clients = {}
        if self.is_rabbitmq:
            self.request("DELETE", "/vhosts/VHOST", None)
        return answers

    def named(self, text):
        return text.replace("VHOST", self.own).replace("OWN", self.own)

    def answer(self, command, expected):
        verb, _, rest = command.partition(" ")
        lines = []
        if verb in ("count", "queues", "get"):
            lines = self.observe(lambda: getattr(self, verb)(*rest.split()), expected, verb == "get")
        elif verb == "sleep":
            time.sleep(float(rest))
        elif verb == "publish":
            self.publish(rest)
        elif verb.endswith(":"):
            for frame in rest.split("; "):
                self.send(verb[:-1], frame)
        else:
            path, _, body = rest.partition(" ")
            status, _ = self.request(verb, path, body or None)
            lines = [] if status < 300 else [str(status)]
        if expected is None:
            frames = [frame for frame in rest.split("; ") if verb.endswith(":") and frame != "close"]
            self.collect(len(frames), lambda frame: frame[0] != "MESSAGE", UNANSWERED_S, QUIET_S)
        else:
            self.collect(len(expected) - len(lines), lambda _: True, PATIENCE_S, 0.02)
        lines += [line for name in sorted(self.clients) for line in self.report(name, "SUBSCRIBE" in command)]
        return [line.replace(self.own, "VHOST" if self.is_rabbitmq else "OWN") for line in lines]

    def observe(self, look, expected, changes):
        """Looks until the server has done what no frame confirms."""
        deadline = time.monotonic() + PATIENCE_S
        while True:
            lines = look()
            is_final = changes and lines != ["empty"]
            if expected is None or lines == expected or is_final or time.monotonic() > deadline:
                return lines
            time.sleep(0.05)

    def send(self, name, frame):
        head, _, body = self.named(frame).partition(" | ")
        command, *words = head.split()
        if command == "close":
            return self.clients.pop(name).close()
        if name not in self.clients:
            self.clients[name] = Client(self.ports["stomp"])
            if command not in ("CONNECT", "STOMP"):
                self.log_in(self.clients[name], name)
        client, headers = self.clients[name], []
        for word in words:
            if word.startswith("#"):
                headers += client.naming(int(word[1:]))
            elif word == "REPLY":
                headers.append("destination:" + client.messages[-1]["reply-to"])
            else:
                headers.append(word.replace("␣", " "))
        if client.socket:
            client.send(command, headers + ["receipt:r"] * (command not in ("CONNECT", "STOMP")), body)

    def log_in(self, client, name):
        login = ["login:guest", "passcode:guest"] if self.is_rabbitmq else [f"client-id:{self.own}-{name}"]
        host = self.own if self.is_rabbitmq else "localhost"
        client.send("CONNECT", ["accept-version:1.2", "host:" + host, *login])
        while not client.frames:
            client.read()
        client.frames = [frame for frame in client.frames if frame[0] != "CONNECTED"]

    def collect(self, count, is_counted, patience, quiet):
        """Frames beyond `count` that come late are among the answers of the next step."""
        deadline = time.monotonic() + patience
        while True:
            clients = {client.socket: client for client in self.clients.values() if client.socket}
            lacks = sum(is_counted(frame) for client in self.clients.values() for frame in client.frames) < count
            wait = max(deadline - time.monotonic(), 0) if lacks else quiet
            ready = select.select(list(clients), [], [], wait)[0]
            if not ready:
                return
            for one in ready:
                clients[one].read()

    def report(self, name, keeps_order):
        """Only the order within a subscription is fixed, and that of the RECEIPT for SUBSCRIBE."""
        client = self.clients[name]
        frames, client.frames = client.frames, []
        if not keeps_order:
            frames.sort(key=lambda it: (it[0] == "closed", it[0] == "MESSAGE", it[1].get("subscription", "")))
        if not self.expected and any(frame[0] == "ERROR" for frame in frames) and self.is_rabbitmq:
            # RabbitMQ also confirms a frame that it refuses. Troika must not.
            frames = [frame for frame in frames if frame[0] != "RECEIPT"]
        return [f"{name} {self.shown(*frame)}" for frame in frames]

    def shown(self, command, headers, body):
        if command == "ERROR":
            # RabbitMQ names no receipt, and ActiveMQ has texts of Java.
            headers = {name: headers[name] for name in ("message", "subscription") if name in headers}
            return " ".join(["ERROR", *(f"{name}:{value}" for name, value in headers.items() if self.is_rabbitmq)])
        if command == "RECEIPT":
            return command
        # The originals pass on the headers of SEND that are meant for them.
        hidden = HIDDEN | {"receipt", "transaction"} | (set() if self.is_rabbitmq else {"expires", "priority"})
        words = [f"{name}:{value}" for name, value in sorted(headers.items()) if name not in hidden]
        # RabbitMQ shows the delivery mode of a stream's transient message.
        words = [word for word in words if word != "persistent:1"]
        return GENERATED.sub(r"\1…", " ".join([command, *words, *(["|", body] if body else [])]))

    def request(self, method, path, body):
        connection = http.client.HTTPConnection("127.0.0.1", self.ports["management"], timeout=60)
        headers = {"content-type": "application/json"}
        headers["authorization"] = "Basic " + base64.b64encode(b"guest:guest").decode()
        connection.request(method, "/api" + self.named(path), body and self.named(body).encode(), headers)
        response = connection.getresponse()
        text = response.read()
        connection.close()
        return response.status, json.loads(text) if text else None

    def amqp(self, act):
        parameters = pika.ConnectionParameters("127.0.0.1", self.ports["amqp"], self.own)
        with pika.BlockingConnection(parameters) as connection:
            try:
                return act(connection.channel())
            except pika.exceptions.ChannelClosedByBroker as error:
                return [str(error.reply_code)]

    def count(self, queue):
        def act(channel):
            found = channel.queue_declare(queue, passive=True).method
            return [f"{found.message_count} ready, {found.consumer_count} consumers"]

        return self.amqp(act)

    def queues(self, whole=""):
        """`queues whole` shows generated names, too."""
        lines = []
        for queue in self.request("GET", "/queues/VHOST?disable_stats=true", None)[1]:
            name = queue["name"] if whole else GENERATED.sub(r"\1…", queue["name"])
            flags = [flag for flag in ("durable", "auto_delete", "exclusive") if queue[flag]]
            arguments = [f"{key}={json.dumps(value)}" for key, value in sorted(queue["arguments"].items())]
            arguments = [word for word in arguments if not word.startswith("x-queue-type")]
            lines.append(" ".join([name, queue["type"], *flags, *arguments]))
        return sorted(lines)

    def get(self, queue):
        def act(channel):
            method, properties, body = channel.basic_get(queue, auto_ack=True)
            if not method:
                return ["empty"]
            values = {name: value for name, value in vars(properties).items() if value is not None}
            ignored = ("receipt", "transaction", "x-death")
            values["headers"] = {key: it for key, it in values.get("headers", {}).items() if key not in ignored}
            return [f"{json.dumps(values, sort_keys=True)} | {body.decode()}"]

        return self.amqp(act)

    def publish(self, text):
        head, _, body = text.partition(" | ")
        exchange, key, properties = head.split(" ", 2)

        def act(channel):
            channel.confirm_delivery()
            channel.basic_publish(exchange.strip('"'), key, body, pika.BasicProperties(**json.loads(properties)))

        self.amqp(act)


def main():
    global PATIENCE_S
    arguments = dict(word.split("=", 1) for word in sys.argv[1:])
    PATIENCE_S = float(arguments.get("patience", PATIENCE_S))
    api = arguments.get("folder", "stomp")
    is_rabbitmq = api == "stomp"
    _, known = script.parse((recorded.FOLDER / f"explained_{api}.txt").read_text())

    def expected(section):
        """The recorded answers, with the explained ones in their places."""
        steps = [step for one in known if one.title.endswith(": " + section.title) for step in one.steps]
        answers = []
        for step in section.steps:
            is_explained = steps and steps[0].command == step.command
            answers.append(steps.pop(0).answers if is_explained else step.answers)
        return answers

    names = ("stomp", "amqp", "management")
    troika = Broker({name: int(arguments.get(name, 0)) for name in names}, is_rabbitmq, expected)
    original = None
    if "original" in arguments:
        keys = ("original", "original_amqp", "original_management")
        ports = {name: int(arguments.get(key, 0)) for name, key in zip(names, keys, strict=True)}
        original = Broker(ports, is_rabbitmq)
    recorded.compare(api, troika, original, arguments, is_exact=True)


if __name__ == "__main__":
    main()
