"""The rows of `widths.py` that move messages over AMQP 0-9-1."""

import struct
import time
from collections.abc import Callable

from client import Client, Fields, ack, message, method, short, table
from nodes import GROUP, Nodes, fresh, groups, row, until


class Amqp(Client):
    def __init__(self, nodes: Nodes, confirms: bool = True) -> None:
        super().__init__(5672, "classic", confirms)
        self.nodes = nodes
        nodes.stack.enter_context(self.socket)
        nodes.stack.enter_context(self.input)

    def queues(self, count: int, **arguments: str | int) -> list[str]:
        names = [fresh() for _ in range(count)]
        fields = table({"x-" + key.replace("_", "-"): it for key, it in arguments.items()})
        self.send(b"".join(method(50, 10, bytes(2) + short(name) + b"\x12" + fields) for name in names))
        self.depth(names[-1])
        return names

    def queue(self, **arguments: str | int) -> str:
        return self.queues(1, **arguments)[0]

    def depth(self, queue: str) -> int:
        return int.from_bytes(self.call(50, 10, bytes(2) + short(queue) + b"\1" + bytes(4))[-8:-4], "big")

    def exchange(self, kind: str, bindings: list[tuple[str, str, Fields]]) -> str:
        name = fresh()
        self.call(40, 10, bytes(2) + short(name) + short(kind) + b"\2" + bytes(4))
        for queue, key, arguments in bindings:
            self.send(method(50, 20, bytes(2) + short(queue) + short(name) + short(key) + b"\1" + table(arguments)))
        self.depth(bindings[0][0])
        return name

    def subscribe(self, queues: list[str]) -> "Amqp":
        self.call(60, 10, struct.pack(">IHB", 0, 1000, 0))
        self.send(b"".join(method(60, 20, bytes(2) + short(it) + short(fresh()) + b"\x08" + bytes(4)) for it in queues))
        return self

    def drain(self, count: int, answer: Callable[[bytes], bytes] = ack, group: int = GROUP) -> None:
        for done in range(0, count, group):
            self.send(b"".join(answer(self.delivery()) for _ in range(min(group, count - done))))

    def fill(self, messages: list[bytes]) -> None:
        for part in groups(messages):
            self.store(part)

    def flow(self, messages: list[bytes], queues: list[str], copies: int = 1) -> None:
        receiver = Amqp(self.nodes).subscribe(queues)
        receiver.depth(queues[0])
        with self.nodes.costs(len(messages) * copies):
            for part in groups(messages):
                self.store(part)
                receiver.drain(len(part) * copies)


def with_policy(nodes: Nodes, count: int, definition: dict[str, object], consumers: int = 1) -> None:
    client = Amqp(nodes)
    nodes.policy(queue := client.queue(), definition)
    client.flow([message(queue)] * count, [queue] * consumers)


@row(2000)
def amqp(nodes: Nodes, n: int) -> None:
    """n messages pass one queue"""
    client = Amqp(nodes)
    client.flow([message(queue := client.queue())] * n, [queue])


@row(500, "amqp")
def topic(nodes: Nodes, n: int) -> None:
    """a topic exchange has n bindings with wildcards, and one matches"""
    client = Amqp(nodes)
    queue, keys = client.queue(), [(f"eu.{i}.*", f"*.{i}.#", f"#.{i}.paid")[i % 3] for i in range(n)]
    exchange = client.exchange("topic", [(queue, key, {}) for key in keys])
    client.flow([message(f"eu.{i % n}.paid", exchange=exchange) for i in range(5000)], [queue])


@row(100, "amqp")
def headers(nodes: Nodes, n: int) -> None:
    """a headers exchange has n bindings of two headers, and one matches"""
    client = Amqp(nodes)
    queue, tenants = client.queue(), [{"kind": "order", "tenant": f"t{i}"} for i in range(n)]
    exchange = client.exchange("headers", [(queue, "", {"x-match": "all", **it}) for it in tenants])
    client.flow([message("", exchange=exchange, headers=tenants[i % n]) for i in range(5000)], [queue])


@row(10, "amqp")
def hashing(nodes: Nodes, n: int) -> None:
    """a consistent-hash exchange has n queues"""
    client = Amqp(nodes)
    queues = client.queues(n)
    exchange = client.exchange("x-consistent-hash", [(queue, "10", {}) for queue in queues])
    client.flow([message(f"k{i}", exchange=exchange) for i in range(5000)], queues)


@row(10, "amqp")
def fanout(nodes: Nodes, n: int) -> None:
    """a delivery of a message that goes to n queues"""
    client = Amqp(nodes)
    queues = client.queues(n)
    exchange = client.exchange("fanout", [(queue, "", {}) for queue in queues])
    client.flow([message("", exchange=exchange)] * (20000 // n), queues, n)


@row(100, "amqp")
def consumers(nodes: Nodes, n: int) -> None:
    """one queue has n consumers"""
    client = Amqp(nodes)
    client.flow([message(queue := client.queue())] * 10000, [queue] * n)


@row(100, "amqp")
def spread(nodes: Nodes, n: int) -> None:
    """messages go to n queues in turn"""
    client = Amqp(nodes)
    queues = client.queues(n)
    client.flow([message(queues[i % n]) for i in range(10000)], queues)


@row(10, "amqp")
def priorities(nodes: Nodes, n: int) -> None:
    """a backlog with n priorities is stored and drained"""
    client = Amqp(nodes)
    queue = client.queue(max_priority=n)
    with nodes.costs(10000):
        client.fill([message(queue, priority=i * 7 % n) for i in range(10000)])
        client.subscribe([queue]).drain(10000)


@row(1000, "amqp")
def expiry(nodes: Nodes, n: int) -> None:
    """n messages expire, and are consumed as dead letters"""
    client = Amqp(nodes)
    queue = client.queue(message_ttl=300, dead_letter_exchange="", dead_letter_routing_key=(dead := client.queue()))
    with nodes.costs(n):
        client.fill([message(queue)] * n)
        client.subscribe([dead]).drain(n)


@row(10, "amqp")
def transaction(nodes: Nodes, n: int) -> None:
    """a message of a transaction with n of them"""
    client = Amqp(nodes, confirms=False)
    batch, receiver = message(queue := client.queue()) * n, Amqp(nodes).subscribe([queue])
    client.call(90, 10, b"")
    with nodes.costs(5000):
        for _ in range(5000 // n):
            client.send(batch)
            client.call(90, 20, b"")
            receiver.drain(n)


@row(2000, "amqp")
def get(nodes: Nodes, n: int) -> None:
    """`basic.get` and an ack, before n other messages"""
    client = Amqp(nodes)
    client.fill([message(queue := client.queue())] * (n + 1000))
    with nodes.costs(1000):
        for _ in range(1000):
            tag = client.call(60, 70, bytes(2) + short(queue) + b"\0")[4:12]
            client.body()
            client.send(ack(tag))


@row(1000, "amqp")
def shovel(nodes: Nodes, n: int) -> None:
    """a shovel moves n waiting messages to another queue"""
    client = Amqp(nodes)
    source, target = client.queues(2)
    client.fill([message(source)] * n)
    ends = {"src-uri": "amqp://", "src-queue": source, "dest-uri": "amqp://", "dest-queue": target}
    with nodes.costs(n):
        nodes.http()("PUT", "/api/parameters/shovel/%2F/" + fresh(), {"value": ends})
        until(lambda: client.depth(target) >= n)


@row(2000, "amqp")
def keys(nodes: Nodes, n: int) -> None:
    """messages are ordered by n keys, for ten consumers"""
    client = Amqp(nodes)
    nodes.policy(queue := client.queue(), {"message-group-by": "header:customer"})
    client.flow([message(queue, headers={"customer": f"c{i % n}"}) for i in range(20000)], [queue] * 10)


@row(2000, "amqp")
def key_backlog(nodes: Nodes, n: int) -> None:
    """a backlog of n messages with 100 keys is stored, and drained in their order"""
    client = Amqp(nodes)
    nodes.policy(queue := client.queue(), {"message-group-by": "header:customer"})
    with nodes.costs(n):
        client.fill([message(queue, headers={"customer": f"c{i % 100}"}) for i in range(n)])
        client.subscribe([queue] * 10).drain(n, group=100)


@row(2000, "amqp")
def publish_rate(nodes: Nodes, n: int) -> None:
    """n messages pass a virtual host whose limit of the rate they do not reach"""
    nodes.http()("PUT", "/api/vhost-limits/%2F/max-publish-rate", {"value": 10_000_000})
    client = Amqp(nodes)
    client.flow([message(queue := client.queue())] * n, [queue])


@row(10, "amqp")
def delivery_rate(nodes: Nodes, n: int) -> None:
    """a queue with n consumers is held to 10,000 deliveries a second"""
    with_policy(nodes, 20000, {"max-delivery-rate": 10000}, n)


@row(2000, "amqp")
def pause(nodes: Nodes, n: int) -> None:
    """n messages wait in a paused queue with 100 consumers, which is then resumed"""
    client = Amqp(nodes)
    nodes.troika("queue", "pause", queue := client.queue())
    receiver = Amqp(nodes).subscribe([queue] * 100)
    with nodes.costs(n):
        client.fill([message(queue)] * n)
        nodes.troika("queue", "resume", queue)
        receiver.drain(n)


@row(1000, "amqp")
def delivery_time(nodes: Nodes, n: int) -> None:
    """n messages have delivery times within a second"""
    client = Amqp(nodes)
    queue, soon = client.queue(queue_type="quorum"), int(time.time() * 1000) + 1000
    with nodes.costs(n):
        client.fill([message(queue, headers={"x-opt-delivery-time": soon + i * 37 % 1000}) for i in range(n)])
        client.subscribe([queue]).drain(n)


@row(1000, "amqp")
def retry(nodes: Nodes, n: int) -> None:
    """a delivery of n messages that are rejected once, and return after a delay"""
    client = Amqp(nodes)
    queue = client.queue(queue_type="quorum", delayed_retry_type="all", delayed_retry_min=500)
    with nodes.costs(2 * n):
        client.fill([message(queue)] * n)
        client.subscribe([queue]).drain(n, lambda tag: method(60, 90, tag + b"\1"))
        client.drain(n)


@row(2000, "amqp")
def history(nodes: Nodes, n: int) -> None:
    """n messages pass a queue with a history"""
    with_policy(nodes, n, {"history": "1h"})


@row(2000, "amqp")
def timeline(nodes: Nodes, n: int) -> None:
    """n messages pass a queue that records their timelines"""
    with_policy(nodes, n, {"timeline": True})


@row(100)
def connections(nodes: Nodes, n: int) -> None:
    """connect, open a channel and close, beside n idle connections"""
    for _ in range(n):
        Amqp(nodes, confirms=False)
    with nodes.costs(200):
        for _ in range(200):
            client = Amqp(nodes, confirms=False)
            client.call(10, 50, struct.pack(">H5x", 200), 0)
            client.input.close()
            client.socket.close()


@row(100)
def queue_churn(nodes: Nodes, n: int) -> None:
    """declare, bind and delete a durable queue, beside n bound queues"""
    client = Amqp(nodes)
    exchange = client.exchange("topic", [(queue, queue + ".*", {}) for queue in client.queues(n)])
    with nodes.costs(200):
        for _ in range(200):
            queue = client.declare(fresh())
            client.call(50, 20, bytes(2) + short(queue) + short(exchange) + short(queue + ".#") + bytes(5))
            client.delete(queue)
