"""Random commands on few names, played by both brokers, which must give the same answers.

A sequence that fails is shortened as long as it still fails, and printed as a section of a script.

Caveat: there are no consumers, since the moment of a delivery is not defined.
"""

import random
import re

import script
from comparison import Comparison

COMMANDS_PER_SEQUENCE = 40

# Shorter than for scripts, since there are many sequences. A difference counts only if it remains with a longer
# silence.
QUIET_S = 0.01
QUIET_AGAIN_S = 0.1

QUEUES = ["q", "r"]
EXCHANGES = ["x", "y", "amq.direct", "amq.topic"]
KEYS = ["a", "a.b", "q"]
TYPES = ["direct", "fanout", "topic"]
ARGUMENTS = [
    "", "", "x-max-length=2", "x-max-length=2 x-overflow=reject-publish", "x-max-length-bytes=5",
    "x-message-ttl=60000", "x-dead-letter-exchange=x", 'x-dead-letter-exchange="" x-dead-letter-routing-key=r',
    "x-max-length=1 x-dead-letter-exchange=amq.direct", "x-expires=60000",
    "x-max-priority=3", "x-max-priority=3 x-max-length=2", "x-max-priority=2 x-dead-letter-exchange=amq.topic",
]
# Without length limits, which RabbitMQ's quorum queues can exceed for a moment, and without dead letters, whose
# deliveries in the old queue count there.
QUORUM_ARGUMENTS = ["x-queue-type=quorum", "x-queue-type=quorum x-delivery-limit=1"]
FLAGS = ["", "", "durable", "auto-delete"]


class Generator:
    def __init__(self, seed):
        self.chance = random.Random(seed)
        # The delivery tags that can be settled.
        self.unsettled = []

    def commands(self):
        """Declarations, then a mixture of all commands, then the counts of all queues."""
        yield from (self.declare_queue(queue) for queue in QUEUES)
        yield from (f"exchange.declare {exchange} {self.one(TYPES)}" for exchange in EXCHANGES[:2])
        yield from (self.bind() for _ in range(4))
        weights = {
            self.publish: 24, self.get: 20, self.settle: 16, self.bind: 6, self.declare: 2, self.remove: 1,
            self.close: 1,
        }
        for choice in self.chance.choices(list(weights), weights.values(), k=COMMANDS_PER_SEQUENCE):
            yield choice()
        yield from (f"queue.declare {queue} passive" for queue in QUEUES)

    def observe(self, answers):
        """Learns delivery tags from RabbitMQ's answers."""
        for line in answers:
            got = re.match(r"1 basic\.get-ok (\d+)", line)
            if got:
                self.unsettled.append(int(got[1]))
            elif "close" in line:
                self.unsettled = []

    def one(self, choices):
        return self.chance.choice(choices)

    def publish(self):
        exchange, key = self.one([('""', self.one(QUEUES)), (self.one(EXCHANGES), self.one(KEYS))])
        copies = self.one(["", "", "", f" CC=[{self.one(QUEUES)}]"])
        priority = self.one(["", "", f" priority={self.chance.randrange(5)}"])
        return f"basic.publish {exchange} {key} mandatory{copies}{priority}: " + "x" * self.chance.randrange(1, 6)

    def get(self):
        return f"basic.get {self.one(QUEUES)}"

    def settle(self):
        """Settles a known tag, or rarely an unknown one."""
        if not self.unsettled:
            return self.one([f"basic.get {self.one(QUEUES)} no-ack", "basic.recover requeue", "basic.ack 7"])
        tag = self.one(self.unsettled)
        change = self.one(["ack", "nack", "nack requeue", "reject", "reject requeue"])
        name, *requeue = change.split()
        multiple = [] if name == "reject" else self.one([[], ["multiple"]])
        self.unsettled = [other for other in self.unsettled if other != tag and not (multiple and other < tag)]
        return " ".join([f"basic.{name} {tag}", *multiple, *requeue])

    def bind(self):
        change = self.one(["bind", "bind", "unbind"])
        source, key = self.one(EXCHANGES), self.one(KEYS)
        if self.chance.random() < 0.7:
            return f"queue.{change} {self.one(QUEUES)} {source} {key}"
        return f"exchange.{change} {self.one(EXCHANGES)} {source} {key}"

    def declare_queue(self, name, flags=FLAGS):
        if self.chance.random() < 0.2:
            return f"queue.declare {name} durable {self.one(QUORUM_ARGUMENTS)}"
        return f"queue.declare {name} {self.one(flags)} {self.one(ARGUMENTS)}"

    def declare(self):
        return self.one([
            self.declare_queue(self.one(QUEUES), [*FLAGS, "passive"]),
            f"exchange.declare {self.one(EXCHANGES[:2])} {self.one(TYPES)} {self.one([*FLAGS, 'passive'])}",
        ])

    def remove(self):
        return self.one([
            f"queue.purge {self.one(QUEUES)}",
            f"queue.delete {self.one(QUEUES)} {self.one(['if-empty', 'if-unused', ''])}",
            f"exchange.delete {self.one(EXCHANGES[:2])} if-unused",
        ])

    def close(self):
        return "channel.close"


def comparable(lines):
    """Without what only RabbitMQ counts.

    In a quorum queue, a client that has not acknowledged what it fetched counts as a consumer. Dead letters keep the
    failed deliveries of their old queue, so that they are marked as redelivered after a reject.
    """
    lines = [re.sub(r"(queue\.declare-ok \S+ \d+) \d+", r"\1 0", line) for line in lines]
    return [without_deliveries(line) if "x-death=" in line else line for line in lines]


def without_deliveries(line):
    return re.sub(r"x-(acquired|delivery)-count=\d+L, ", "", re.sub(r"(get-ok \d+) again", r"\1 new", line))


def generated(seed, rabbitmq):
    """A section of random commands, with RabbitMQ's answers."""
    generator, section = Generator(seed), script.Section(f"Random sequence {seed}")
    try:
        for command in generator.commands():
            step = script.Step(f"a: {command.rstrip()}")
            step.answers = comparable(rabbitmq.perform(step.command, 0))
            generator.observe(step.answers)
            section.steps.append(step)
    finally:
        rabbitmq.clean()
    return section


def compared(section, troika):
    """Troika's answers with the recorded ones; None if they agree."""
    found = Comparison(section.title, section, map(comparable, troika.play(section)))
    return found if found.found.steps else None


def difference(section, arguments):
    """Plays a section with both brokers; None if they agree."""
    for step in section.steps:
        step.answers = []
    for step, lines in zip(section.steps, arguments.rabbitmq.play(section)):
        step.answers = comparable(lines)
    return compared(section, arguments.troika)


def shortened(section, arguments):
    """Leaves out parts of the section, large ones first, as long as the brokers still differ."""
    arguments.rabbitmq.quiet_s = QUIET_AGAIN_S
    size = len(section.steps) // 2
    while size:
        at = 0
        while at < len(section.steps):
            shorter = script.Section(section.title, section.steps[:at] + section.steps[at + size:])
            if difference(shorter, arguments):
                section = shorter
            else:
                at += size
        size //= 2
    return section


def is_certain(section, arguments):
    arguments.rabbitmq.quiet_s = QUIET_AGAIN_S
    found = difference(section, arguments)
    arguments.rabbitmq.quiet_s = QUIET_S
    return found is not None


def run(arguments):
    """Plays all sequences; returns the number of those that fail."""
    failed = 0
    arguments.rabbitmq.quiet_s = QUIET_S
    for seed in range(arguments.seed, arguments.seed + arguments.random):
        section = generated(seed, arguments.rabbitmq)
        if not compared(section, arguments.troika) or not is_certain(section, arguments):
            print(f"same       seed {seed}", flush=True)
            continue
        failed += 1
        section = shortened(section, arguments)
        found = difference(section, arguments)
        arguments.rabbitmq.quiet_s = QUIET_S
        print(f"different  seed {seed}\n{section.text()}\n{found.text() if found else 'not again'}", flush=True)
    return failed
