"""Rounds in which a Troika and its peer are killed, paused and blocked, while messages circle through their shovels.

A ring is always in full flow, however fast the machine is. Each round fills the rings with new messages, causes one
or two faults, and then opens the rings and counts what comes out:

- No message is lost.
- A ring of local shovels repeats none, and keeps their order.
- The same holds for a ring of Troika's shovels that has not connected again.

`TROIKA_BRIDGE_ROUNDS` sets the number of rounds, and `TROIKA_BRIDGE_SEED` repeats the choice of faults.
"""

import collections
import contextlib
import itertools
import os
import random
import time

from amqp_shovels import LOCAL, add
from bridge_brokers import Troika, with_brokers
from scenario import run

ROUNDS = int(os.environ.get("TROIKA_BRIDGE_ROUNDS", "200"))
SEED = int(os.environ.get("TROIKA_BRIDGE_SEED", random.randrange(1 << 32)))
MESSAGES = 200
HEARTBEAT_S = 2
FAULTS = ["killed", "paused", "blocked"]


class Ring:
    """Queues in these brokers, with a shovel of `runner` from each to the next. The first and the last queue are in
    Troika, where the shovel `gate` closes the ring."""

    def __init__(self, name, runner, brokers):
        self.name, self.runner, self.here = name, runner, brokers[0]
        self.queues = [f"{name}.{number}" for number in range(len(brokers))]
        self.gate, self.shovels = self.queues[-1], self.queues[:-1]
        self.is_local = len(set(brokers)) == 1
        self.sent, self.reconnects = [], 0
        for broker, queue in zip(brokers, self.queues, strict=True):
            # RabbitMQ's classic queues confirm without a sync.
            broker.declare(queue, x_queue_type="quorum", x_delivery_limit=1000)
        uris = [LOCAL if it is runner else it.uri(f"?heartbeat={HEARTBEAT_S}") for it in brokers]
        for (source, a), (target, b) in itertools.pairwise(zip(uris, self.queues, strict=True)):
            add(runner, a, source, target, src_queue=a, dest_queue=b, src_prefetch_count=20)
        add(self.here, self.gate, LOCAL, LOCAL, src_queue=self.gate, dest_queue=self.queues[0], src_prefetch_count=20)

    def fill(self, number):
        if isinstance(self.runner, Troika):
            for name in self.shovels:
                # This also resets the back-off.
                self.runner.bridge("restart", name)
                self.runner.await_link(name, "running")
        self.reconnects = self.count_reconnects()
        self.here.bridge("resume", self.gate)
        self.sent = [f"{number}.{at}".encode().ljust(16 << at % 8) for at in range(MESSAGES)]
        self.here.publish(self.queues[0], self.sent)

    def count_reconnects(self):
        return sum(self.here.link(name)["reconnects"] for name in self.shovels if self.runner is self.here)

    def await_flow(self):
        def forwarded():
            time.sleep(0.1)
            return self.here.link(self.gate)["forwarded"]

        before = forwarded()
        self.here.s.until(f"messages at {self.gate}", lambda: forwarded() >= before + MESSAGES // 2)

    def empty(self, has_crashed):
        """Returns how many messages came twice."""
        s, here, got = self.here.s, self.here, []
        here.bridge("pause", self.gate)
        here.await_link(self.gate, "paused")
        here.publish(self.queues[0], [b"last"])

        def has_all():
            time.sleep(0.1)
            got.extend(here.bodies(self.gate))
            return {b"last", *self.sent} <= set(got)

        try:
            s.until(f"all messages of {self.name}", has_all)
        except AssertionError as late:
            lost = [body.strip().decode() for body in [*self.sent, b"last"] if body not in got]
            links = here.http("GET", "troika/bridges")[1]
            states = [(it["name"], it["state"], it["reason"]) for it in links if it["state"] != "running"]
            raise AssertionError(f"{late}: missing {lost}; {states}") from None
        is_exact = self.is_local or (
            self.runner is here and not has_crashed and self.count_reconnects() == self.reconnects
        )
        if not self.is_local:
            # A broker returns the deliveries of a dead connection late, so an earlier round's repeats may be here.
            got = [body for body in got if body in self.sent]
        got = [body for body in got if body != b"last"]
        if is_exact:
            first = self.sent.index(got[0])
            expected = self.sent[first:] + self.sent[:first]
            s.equal([it.strip() for it in expected], [it.strip() for it in got], f"the messages of {self.name}")
        return len(got) - len(self.sent)


def choose_faults(rng, number):
    """By side. Each fault comes alone first; later, a third of the rounds have one on each side."""
    if number < 2 * len(FAULTS):
        return {number % 2: FAULTS[number // 2]}
    return {side: rng.choice(FAULTS) for side in rng.sample([0, 1], rng.choice([1, 1, 2]))}


def rounds(s, here, peer):
    s.ok(f"TROIKA_BRIDGE_SEED={SEED}")
    rng, repeats = random.Random(SEED), collections.Counter()
    rings = [
        Ring("local", here, [here, here, here]),
        Ring("ours", here, [here, peer, peer, here]),
        Ring("theirs", peer, [here, peer, here]),
    ]
    peer.persist_queues()
    for number in range(ROUNDS):
        faults = choose_faults(rng, number)
        what = " and ".join(f"{['Troika', 'the peer'][side]} is {fault}" for side, fault in faults.items())
        print(f"round {number + 1}: {what}", flush=True)
        for ring in rings:
            ring.fill(number)
        for ring in rings:
            ring.await_flow()
        with contextlib.ExitStack() as stack:
            for side, fault in faults.items():
                stack.enter_context(getattr([here, peer][side], fault)())
                # Sometimes for so long that heartbeats are missed.
                time.sleep(rng.choice([rng.random(), rng.random(), 3 * HEARTBEAT_S]))
        for ring in rings:
            ring.await_flow()
        counts = {ring.name: ring.empty(faults.get(0) == "killed") for ring in rings}
        repeats.update(counts)
        here.check_secrecy()
        here.answers.clear()
        peer.answers.clear()
        s.ok(f"nothing is lost; repeats: {counts}")
    s.ok(f"{ROUNDS} rounds have lost none of {ROUNDS * MESSAGES * len(rings)} messages; repeats: {dict(repeats)}")


run(with_brokers(rounds))
