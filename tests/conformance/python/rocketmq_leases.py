"""POP and gRPC: changes under a consumer that waits, and what follows partial or unordered acknowledgements.

`m0*2` is the second attempt of the message m0. With `judge=false`, the program only prints what it has seen, and
pauses for what Apache's broker does in the background.
"""

import re
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import grpc

from rocketmq_lease_clients import GrpcConsumer, Leased, PopConsumer, Refused, done, records, remoting
from scenario import run

# The longest wait of a receive.
WAIT_S = 20


class Trial:
    """A topic and a group of its own."""

    def __init__(self, s, kind, subject):
        self.s, self.kind, self.lines = s, kind, []
        self.title = f"{kind.name}, {subject.__name__.replace('_', ' ')}"
        self.topic = s.name(f"{kind.name}-{subject.__name__}")
        self.group, self.is_judged = f"G-{self.topic}", s.args.get("judge") != "false"

    def start(self, bodies="", queues=1, is_ordered=False, **group):
        self.declare(queues)
        self.configure(consumeMessageOrderly=is_ordered, **group)
        self.send(bodies)
        self.consumer = self.kind(self.s, self.topic, self.group, is_ordered)
        return self.consumer

    def declare(self, queues=1, permission=6):
        done(self.s, 17, topic=self.topic, defaultTopic="TBW102", readQueueNums=queues, writeQueueNums=queues,
             perm=permission, topicFilterType="SINGLE_TAG", order="false")

    def configure(self, **group):
        done(self.s, 200, {"groupName": self.group, **group})

    def send(self, bodies, queue=0):
        """The first letter of a body is its tag."""
        for body in bodies.split():
            done(self.s, 310, body.encode(), a="p", b=self.topic, c="TBW102", d=1, e=queue, f=0, g=1, h=0,
                 i=f"TAGS\1{body[0]}\2UNIQ_KEY\1{uuid.uuid4().hex.upper()}\2")

    def reset(self, time_ms):
        done(self.s, 222, topic=self.topic, group=self.group, timestamp=time_ms, isForce="true", offset=-1, queueId=-1)

    def pause(self, seconds):
        time.sleep(0 if self.is_judged else seconds)

    def waiting(self, wait_s=WAIT_S, **options):
        """Returns the future outcome of a receive, once the broker holds it."""
        future = ThreadPoolExecutor(1).submit(outcome, lambda: self.consumer.receive(wait_s, **options))
        fields = {"consumerGroup": self.group, "topic": self.topic, "queueId": -1}
        self.s.until("a waiting receive", lambda: done(self.s, 200055, **fields)[0]["pollingNum"] != "0")
        return future

    def gather(self, count, **options):
        """So many messages, and what one more receive finds."""
        found, end = [], time.monotonic() + 30

        def has_all():
            if len(found) < count:
                found.extend(self.consumer.receive(1, **options))
            return len(found) >= count or not self.is_judged and time.monotonic() > end

        self.s.until(f"{count} messages of {self.topic}", has_all)
        self.pause(5)
        return found + self.consumer.receive(0, **options)

    def release(self, *messages):
        for message in messages:
            self.consumer.change(message, 1)

    def offsets(self, with_inflight=False):
        """What `mqadmin consumerProgress` shows."""
        self.pause(1)
        text = done(self.s, 208, consumerGroup=self.group, topic=self.topic)[1].decode()
        end, offset, taken = (int(re.search(f'"{it}Offset":(\\d+)', text)[1]) for it in ("broker", "consumer", "pull"))
        return f"offset {offset}, diff {end - offset}" + (f", inflight {taken - offset}" if with_inflight else "")

    def dead_letters(self):
        self.pause(2)
        _, _, body = remoting(
            self.s, 11, consumerGroup="TOOLS_CONSUMER", topic=f"%DLQ%{self.group}", queueId=0, queueOffset=0,
            maxMsgNums=32, sysFlag=4, commitOffset=0, suspendTimeoutMillis=0, subscription="*", subVersion=0)
        return " ".join(text for _, _, _, text, _ in records(body)) or "nothing"

    def saw(self, step, found, expected, with_grpc=None):
        found = outcome(found if callable(found) else lambda: found)
        self.lines.append(f"{self.title}, {step} => {found}")
        if self.is_judged:
            self.s.equal(with_grpc if with_grpc and self.kind is GrpcConsumer else expected, found, self.lines[-1])


def outcome(action):
    try:
        result = action()
    except Refused as refusal:
        return str(refusal)
    if isinstance(result, list):
        return " ".join(f"{message.body}*{message.attempt}" for message in result) or "nothing"
    return result if isinstance(result, str) else "done"


def by_body(messages):
    return sorted(messages, key=lambda message: message.body)


def deleted_topic(t):
    consumer = t.start("m0 m1")
    acknowledged, held = t.gather(2)
    consumer.ack(acknowledged)
    waiting = t.waiting()
    done(t.s, 215, topic=t.topic)
    t.saw("the waiting receive", waiting.result, "refused 17", "refused 40402")
    t.saw("the next receive", lambda: consumer.receive(0), "refused 17", "refused 40402")
    t.declare()
    t.send("n0 n1 n2")
    found = t.gather(3)
    t.saw("after it is created again", found, "n0*1 n1*1 n2*1")
    t.saw("an old handle", lambda: consumer.ack(held), "done", "refused 40013")
    t.release(found[1])
    t.saw("the message at its offset", t.gather(1), "n1*2")


def deleted_group(t):
    consumer = t.start("m0")
    consumer.ack(t.gather(1)[0])
    done(t.s, 207, groupName=t.group, cleanOffset="true")
    [again] = t.gather(1)
    t.saw("the next receive creates it again", [again], "m0*1")
    consumer.ack(again)
    waiting = t.waiting()
    done(t.s, 207, groupName=t.group, cleanOffset="true")
    t.saw("the waiting receive", waiting.result, "refused 26", "refused 40403")


def disabled_group(t):
    consumer = t.start()
    waiting = t.waiting()
    t.configure(consumeEnable=False)
    t.send("m0")
    t.saw("the waiting receive", waiting.result, "refused 16", "refused 40300")
    t.saw("the next receive", lambda: consumer.receive(0), "refused 16", "refused 40300")
    t.configure()
    t.saw("after it is enabled", t.gather(1), "m0*1")


def unreadable_topic(t):
    consumer = t.start("m0")
    [held] = t.gather(1)
    waiting = t.waiting()
    t.declare(permission=2)
    t.send("m1")
    t.saw("the waiting receive", waiting.result, "refused 16", "refused 40300")
    t.saw("the next receive", lambda: consumer.receive(0), "refused 16", "refused 40300")
    t.saw("an ack", lambda: consumer.ack(held), "done")
    t.declare()
    t.saw("after it is readable", t.gather(1), "m1*1")


def more_queues(t):
    t.start()
    waiting = t.waiting()
    t.declare(queues=2)
    t.send("m0", queue=1)
    t.saw("the waiting receive", waiting.result, "m0*1")


def fewer_queues(t):
    consumer = t.start(queues=2)
    t.send("m0 m1", queue=1)
    [held] = consumer.receive(WAIT_S, count=1)
    t.declare(queues=1)
    t.saw("a receive", lambda: consumer.receive(0), "nothing")
    t.saw("an ack", lambda: consumer.ack(held), "refused 13", "refused 40013")
    t.declare(queues=2)
    t.saw("with the queue again", t.gather(1), "m1*1")


def reset_to_the_start(t):
    consumer = t.start("m0 m1")
    consumer.ack_batch(t.gather(2))
    waiting = t.waiting()
    t.reset(0)
    t.saw("the waiting receive", waiting.result, "m0*1 m1*1")


def reset_to_the_end(t):
    consumer = t.start("m0 m1")
    [held] = consumer.receive(WAIT_S, count=1)
    consumer.change(held, 5)
    t.reset(-1)
    t.send("m2")
    t.pause(10)
    t.saw("the next messages", by_body(t.gather(1)), "m2*1")


def reset_of_a_blocked_queue(t):
    t.start("m0 m1", is_ordered=True)
    t.gather(2)
    t.reset(0)
    t.saw("the next messages", t.gather(2), "m0*1 m1*1")


def changed_filter(t):
    consumer = t.start("a0 b0 a1")
    first = t.gather(2, tags="a")
    t.saw("the first filter", first, "a0*1 a1*1")
    t.send("b1 a2")
    t.saw("the second filter", t.gather(1, tags="b"), "b1*1")
    t.saw("no tag", lambda: consumer.receive(0, tags="||"), "refused 23", "refused 40010")
    t.saw("malformed SQL", lambda: consumer.receive(0, sql="a >"), "refused 23", "refused 40010")
    t.release(first[0])
    t.saw("a redelivery that does not match", t.gather(int(t.kind is PopConsumer), tags="b"), "a0*2", "nothing")


def other_filter_waits(t):
    t.start()
    waiting = t.waiting(tags="a")
    t.send("b0")
    t.saw("a receive with the new filter", t.gather(0, tags="b"), "nothing")
    t.send("a0")
    t.saw("the waiting receive", waiting.result, "a0*1")


def partial_acks(t):
    consumer = t.start("m0 m1 m2 m3 m4")
    m0, m1, m2, m3, m4 = t.gather(5)
    consumer.ack(m4)
    consumer.ack_batch([m2, m0])
    t.saw("offsets", t.offsets, "offset 1, diff 4")
    t.release(m3, m1)
    again = by_body(t.gather(2))
    t.saw("the rest", again, "m1*2 m3*2")
    consumer.ack(again[1])
    t.release(again[0])
    [last] = t.gather(1)
    t.saw("the last", [last], "m1*3")
    consumer.ack(last)
    t.saw("offsets at the end", t.offsets, "offset 5, diff 0")


def expiry(t):
    consumer = t.start("m0")
    [first] = consumer.receive(WAIT_S, invisible_s=10)
    [second] = t.gather(1)
    t.saw("the redelivery", [second], "m0*2")
    t.saw("an ack with the first handle", lambda: consumer.ack(first), "done", "refused 40013")
    t.release(second)
    t.saw("the message stays", t.gather(1), "m0*3")


def replaced_handle(t):
    consumer = t.start("m0 m1")
    m0, m1 = t.gather(2)
    renewed = consumer.change(m0, 300)
    t.saw("an ack", lambda: consumer.ack(m0), "done", "refused 40013")
    consumer.ack(consumer.change(m1, 300))
    t.release(renewed)
    t.saw("what comes again", t.gather(1), "m0*2")


def fifo_acks_backwards(t):
    consumer = t.start("m0 m1 m2 m3", is_ordered=True)
    m0, m1, m2 = consumer.receive(WAIT_S, count=3)
    consumer.ack(m2)
    consumer.ack(m1)
    t.saw("without the first", t.gather(0), "nothing")
    t.saw("offsets", t.offsets(with_inflight=True), "offset 0, diff 4, inflight 3")
    waiting = t.waiting()
    consumer.ack(m0)
    t.saw("with the first", waiting.result, "m3*1")
    t.saw("offsets at the end", t.offsets, "offset 3, diff 1")


def fifo_partial_acks(t):
    consumer = t.start("m0 m1 m2 m3 m4", is_ordered=True)
    m0, m1, m2, m3 = consumer.receive(WAIT_S, count=4)
    consumer.ack_batch([m0, m2])
    consumer.change(m3, 0)
    t.saw("while an earlier one is invisible", t.gather(0), "nothing")
    t.release(m1)
    t.saw("the rest", t.gather(4), "m1*2 m2*2 m3*2 m4*1")
    t.saw("an ack with an old handle", lambda: consumer.ack(m1), "done", "refused 40013")
    t.saw("offsets", t.offsets, "offset 1, diff 4")


def fifo_smaller_batches(t):
    consumer = t.start("m0 m1 m2", is_ordered=True)
    t.release(*t.gather(3))
    seen = []
    for _ in range(3):
        seen += consumer.receive(WAIT_S, count=1)
        consumer.ack(seen[-1])
    t.saw("one by one", seen, "m0*2 m1*2 m2*2")


def last_attempt(t):
    consumer = t.start("m0 m1", retryMaxTimes=1)
    m0, m1 = t.gather(2)
    t.release(m0, m1)
    m0, m1 = by_body(t.gather(2))
    consumer.ack(m1)
    consumer.change(m0, 0)
    t.saw("after it", t.gather(0), "nothing")
    t.saw("dead letters", t.dead_letters, "m0")
    t.saw("offsets", t.offsets, "offset 2, diff 0")


def fifo_last_attempt(t):
    consumer = t.start("m0 m1 m2 m3", is_ordered=True, retryMaxTimes=0)
    consumer.change(consumer.receive(WAIT_S, count=1)[0], 0)
    t.saw("the receive that finds it", consumer.receive(WAIT_S, count=1), "nothing")
    m1, m2, m3 = found = t.gather(3)
    t.saw("after it", found, "m1*1 m2*1 m3*1")
    consumer.give_up(m2)
    t.saw("a batch with a malformed handle", lambda: consumer.ack_batch([m3, Leased("", 0, "x"), m1]), "refused 30000")
    t.saw("dead letters", t.dead_letters, "m0 m2")
    t.saw("offsets", t.offsets, "offset 4, diff 0")


def restart(t, is_ordered=False):
    consumer = t.start("m0 m1 m2 m3", is_ordered=is_ordered)
    t.release(*t.gather(4))
    m0, m1, m2, m3 = by_body(t.gather(4))
    consumer.ack(m2)
    consumer.ack(m0)
    # Apache's broker writes its offsets every 5 s.
    t.pause(12)
    yield
    if t.kind is GrpcConsumer:
        t.saw("the telemetry stream", lambda: ending(consumer.telemetry), "UNAVAILABLE")
        consumer.dial()
        t.saw("a heartbeat without settings", consumer.heartbeat, "refused 40015")
        consumer.send_settings()
        t.saw("a heartbeat", consumer.heartbeat, "done")
    t.saw("a receive", t.gather(0), "nothing")
    t.saw("an ack", lambda: consumer.ack(m3), "done")
    t.saw("offsets", t.offsets, "offset 1, diff 3")
    t.release(m1)
    rest = ["m1*3", "m2*3", "m3*3"] if is_ordered else ["m1*3"]
    t.saw("the rest", t.gather(len(rest)), " ".join(rest))


def fifo_restart(t):
    return restart(t, is_ordered=True)


def ending(stream):
    try:
        return str(list(stream))
    except grpc.RpcError as error:
        return error.code().name


BOTH = [
    deleted_topic, deleted_group, disabled_group, unreadable_topic, more_queues, fewer_queues, reset_to_the_start,
    reset_to_the_end, reset_of_a_blocked_queue, changed_filter, other_filter_waits, partial_acks, expiry,
    replaced_handle, fifo_acks_backwards, fifo_partial_acks, fifo_smaller_batches, restart, fifo_restart,
]
ONLY_GRPC = [last_attempt, fifo_last_attempt]


def all_trials(s):
    """They run at once, because each has waits. Those that yield continue after a kill of the broker."""
    subjects = [(kind, subject) for subject in BOTH for kind in (PopConsumer, GrpcConsumer)]
    subjects += [(GrpcConsumer, subject) for subject in ONLY_GRPC]
    trials = [(Trial(s, kind, subject), subject) for kind, subject in subjects]
    failures = []

    def begin(trial, subject):
        rest = subject(trial) or iter(())
        next(rest, None)
        return rest

    def report(futures):
        for (trial, _), future in zip(trials, futures, strict=True):
            failure = future.exception()
            while trial.lines:
                s.ok(trial.lines.pop(0))
            if failure:
                failures.append(f"{trial.title}: {failure!r}")
        return [iter(()) if future.exception() else future.result() for future in futures]

    with ThreadPoolExecutor(len(trials)) as pool:
        rests = report([pool.submit(begin, *it) for it in trials])
        s.kill_server()
        report([pool.submit(next, rest, None) for rest in rests])
    s.equal([], failures, "failures")


if __name__ == "__main__":
    run(all_trials)
