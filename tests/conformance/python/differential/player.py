"""Plays a section of a script with a broker, and returns the answers to each step.

`a: command` is sent by client `a`, which connects at its first command. Without a client:

    wait 300ms                  lets time pass
    rabbitmqctl add_vhost v     runs the administrator's tool and shows its output

The answers of other clients than the sender begin with their names.

The player waits for the answers that AMQP promises, for as many lines as are recorded, and then until no more lines
arrive for a moment.
"""

import itertools
import re
import select
import shlex
import subprocess
import time
from operator import itemgetter

from client import Client
from language import Command

# How long an answer may take. An answer that never comes is awaited for so long, so this is well below the
# 30 s after which Troika drops a client that does not confirm a close.
ANSWER_S_MAX = 15
# The limit for further answers after a difference.
ANSWER_S_DIFFERENT = 0.3

# The silence after a reject or a nack, which has no answer and can move a message to another queue.
DEAD_LETTER_QUIET_S = 0.1

CONFIRM = re.compile(r"\d+ basic\.n?ack (\d+)")
GENERATED = re.compile(r"amq\.(gen-|ctag-|rabbitmq\.reply-to\.)[\w.+/=-]{16,}")


def known_answers(step, steps, explained):
    """The answers that a step can have. Steps with the same command cannot be told apart."""
    others = [one.answers for one in explained if one.command == step.command]
    is_explained = len(others) == sum(one.command == step.command for one in steps)
    return others if is_explained else [step.answers, *others]


class Player:
    """`quiet_s` is how long the broker must be silent after its answers. `rabbitmqctl` is the path of the
    broker's tool."""

    def __init__(self, port, quiet_s, rabbitmqctl=None):
        self.port, self.quiet_s, self.rabbitmqctl = port, quiet_s, rabbitmqctl
        self.clients = {}
        # Generated names as they are shown, by the real ones.
        self.generated = {}
        self.declared = []
        self.patience_s = ANSWER_S_MAX

    def play(self, section, explained=()):
        """The answers to each step. `explained` are the steps with other answers than the recorded ones."""
        answers = []
        try:
            for step in section.steps:
                known = known_answers(step, section.steps, explained)
                answers.append(self.perform(step.command, min(map(len, known))))
                if step.answers and answers[-1] not in known:
                    self.patience_s = ANSWER_S_DIFFERENT
        finally:
            self.clean()
        return answers

    def perform(self, line, expected):
        """Performs a command. `expected` is the number of lines that usually follow."""
        for name, shown in self.generated.items():
            line = line.replace(shown, name)
        sender, _, command = line.partition(": ")
        if re.fullmatch(r"\w+", sender):
            self.send(sender, command)
        elif line.startswith("wait "):
            time.sleep(int(re.fullmatch(r"wait (\d+)ms", line)[1]) / 1000)
        elif line.startswith("rabbitmqctl "):
            return self.administer(shlex.split(line)[1:])
        else:
            raise ValueError(f"unknown command {line!r}")
        self.receive(expected, DEAD_LETTER_QUIET_S if re.search(r"basic\.(reject|nack)", line) else 0)
        return self.take_lines(sender)

    def send(self, name, command):
        self.declared += re.findall(r"\b(queue|exchange)\.declare ([^\s\";]+)", command)
        client = self.clients.get(name)
        if command == "disconnect":
            client.end()
        elif command.split()[0] == "connect":
            self.clients[name] = Client(self.port, Command(command.removeprefix("connect")))
        else:
            if client is None or client.is_closed and not client.is_raw:
                client = self.clients[name] = Client(self.port, Command(""))
            client.send(command)

    def receive(self, expected, quiet_s_min):
        """Reads until all answers have arrived and the broker is silent."""
        deadline = time.monotonic() + self.patience_s
        while True:
            is_missing = self.count() < expected or any(client.is_waiting() for client in self.clients.values())
            limit_s = deadline - time.monotonic() if is_missing else max(self.quiet_s, quiet_s_min)
            sockets = {client.socket: client for client in self.clients.values() if not client.is_closed}
            ready, *_ = select.select(list(sockets), [], [], max(limit_s, 0))
            if not ready:
                return
            for one in ready:
                sockets[one].read()

    def count(self):
        return sum(len(client.lines) for client in self.clients.values())

    def take_lines(self, sender):
        found = []
        for name, client in sorted(self.clients.items(), key=lambda pair: (pair[0] != sender, pair[0])):
            prefix = "" if name == sender else name + ": "
            found += [f"{prefix}{line}" for line in ordered(client.lines)]
            client.lines = []
        return [GENERATED.sub(self.shown, line) for line in found]

    def shown(self, generated):
        """The n-th generated name of a kind, such as `amq.gen-1`."""
        kind = f"amq.{generated[1]}"
        count = sum(name.startswith(kind) for name in self.generated)
        return self.generated.setdefault(generated[0], f"{kind}{count + 1}")

    def administer(self, words):
        if not self.rabbitmqctl:
            return ["(no rabbitmqctl)"]
        done = subprocess.run([self.rabbitmqctl, "--quiet", *words], capture_output=True, text=True)
        lines = [line for line in (done.stdout + done.stderr).splitlines() if line]
        return lines + [f"exit code {done.returncode}"] * (done.returncode != 0)

    def clean(self):
        """Closes all connections and deletes what the section declared."""
        quiet_s, self.quiet_s, self.patience_s = self.quiet_s, 0, ANSWER_S_MAX
        self.close()
        for kind, name in dict.fromkeys(self.declared):
            if not name.startswith("amq."):
                self.delete(kind, name)
        self.close()
        self.declared, self.generated, self.quiet_s = [], {}, quiet_s

    def close(self):
        for name, client in self.clients.items():
            if not client.is_raw and not client.is_closed:
                self.perform(f"{name}: connection.close", 1)
            client.end()
        self.clients = {}

    def delete(self, kind, name):
        """Retries while the broker still knows the owner of an exclusive queue."""
        deadline = time.monotonic() + ANSWER_S_MAX
        while "delete-ok" not in "".join(self.perform(f"cleaner: {kind}.delete {name}", 1)):
            if time.monotonic() > deadline:
                raise RuntimeError(f"{kind} {name!r} cannot be deleted")


def ordered(lines):
    """By channel, since a broker promises no order between channels; adjacent confirms by their tags."""
    lines = sorted(lines, key=itemgetter(0))
    shown = [line if line.startswith("(") else f"{channel} {line}" for channel, line in lines]
    found = []
    for is_confirm, group in itertools.groupby(shown, lambda line: bool(CONFIRM.match(line))):
        found += sorted(group, key=lambda line: int(CONFIRM.match(line)[1])) if is_confirm else group
    return found
