"""The rows of `widths.py` for the features of JMS. They use STOMP, in ActiveMQ's dialect."""

import socket

from client import Fields
from nodes import GROUP, Nodes, fresh, groups, row


def frame(verb: str, fields: Fields, body: bytes = b"") -> bytes:
    return (verb + "\n" + "".join(f"{key}:{value}\n" for key, value in fields.items()) + "\n").encode() + body + b"\0"


def send(destination: str, fields: Fields | None = None) -> bytes:
    usual = {"destination": destination, "persistent": "true", "receipt": "r"}
    return frame("SEND", {**usual, **(fields or {})}, b"x" * 1024)


def subscription(fields: Fields) -> bytes:
    return frame("SUBSCRIBE", {"id": fresh(), "ack": "client-individual", "activemq.prefetchSize": 1000, **fields})


class Stomp:
    def __init__(self, nodes: Nodes) -> None:
        self.nodes, self.rest = nodes, b""
        self.frames: list[bytes] = []
        self.socket = nodes.stack.enter_context(socket.create_connection(("127.0.0.1", 61613)))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        login = {"accept-version": "1.2", "host": "localhost", "login": "admin", "passcode": "admin"}
        self.store([frame("CONNECT", {**login, "client-id": fresh()})])

    def read(self) -> bytes:
        while not self.frames:
            if not (data := self.socket.recv(1 << 18)):
                raise ConnectionError("closed")
            *self.frames, self.rest = (self.rest + data).split(b"\0")
            self.frames.reverse()
        if (one := self.frames.pop()).lstrip().startswith(b"ERROR"):
            raise ConnectionError(one[:300])
        return one

    def store(self, frames: list[bytes]) -> None:
        """Each frame gets an answer."""
        for part in groups(frames):
            self.socket.sendall(b"".join(part))
            for _ in part:
                self.read()

    def subscribe(self, subscriptions: list[Fields]) -> "Stomp":
        self.store([subscription({"receipt": "r", **it}) for it in subscriptions])
        return self

    def drain(self, count: int) -> None:
        for done in range(0, count, GROUP):
            ids = [self.read().split(b"\nack:", 1)[1].split(b"\n", 1)[0] for _ in range(min(GROUP, count - done))]
            self.socket.sendall(b"".join(b"ACK\nid:" + it + b"\n\n\0" for it in ids))

    def flow(self, frames: list[bytes], subscriptions: list[Fields], copies: int = 1) -> None:
        receiver = Stomp(self.nodes).subscribe(subscriptions)
        with self.nodes.costs(len(frames) * copies):
            for part in groups(frames):
                self.store(part)
                receiver.drain(len(part) * copies)


def selected(nodes: Nodes, destination: str, selectors: list[str]) -> None:
    frames = [send(destination, {"tenant": f"t{i % len(selectors)}", "at": i % len(selectors)}) for i in range(4000)]
    Stomp(nodes).flow(frames, [{"destination": destination, "selector": it} for it in selectors])


@row(400)
def stomp(nodes: Nodes, n: int) -> None:
    """n messages pass one queue"""
    Stomp(nodes).flow([send(queue := fresh("/queue/w"))] * n, [{"destination": queue}])


@row(50, "stomp")
def selectors(nodes: Nodes, n: int) -> None:
    """a queue has n consumers with selectors, and one matches"""
    selected(nodes, fresh("/queue/w"), [f"tenant = 't{i}'" for i in range(n)])


@row(50, "stomp")
def topic_selectors(nodes: Nodes, n: int) -> None:
    """a topic has n subscribers whose selectors have lists, and one matches"""
    selected(nodes, fresh("/topic/w"), [f"tenant IN ('t{i}', 'all')" for i in range(n)])


@row(50, "stomp")
def ranges(nodes: Nodes, n: int) -> None:
    """a queue has n consumers whose selectors have ranges, and one matches"""
    selected(nodes, fresh("/queue/w"), [f"at >= {i} AND at < {i + 1}" for i in range(n)])


@row(2000)
def selector_backlog(nodes: Nodes, n: int) -> None:
    """a new consumer selects one reply by its correlation id, behind n other messages"""
    sender, receiver, queue = Stomp(nodes), Stomp(nodes), fresh("/queue/w")
    sender.store([send(queue, {"correlation-id": f"c{i}"}) for i in range(n + 50)])
    with nodes.costs(50):
        for i in range(n, n + 50):
            selector = f"JMSCorrelationID = 'c{i}'"
            receiver.socket.sendall(subscription({"id": i, "destination": queue, "selector": selector}))
            receiver.drain(1)
            receiver.store([frame("UNSUBSCRIBE", {"id": i, "receipt": "r"})])


@row(10, "stomp")
def durable_topic(nodes: Nodes, n: int) -> None:
    """a delivery of a topic with n durable subscriptions"""
    name = fresh("/topic/w")
    subscriptions: list[Fields] = [{"destination": name, "activemq.subscriptionName": fresh()} for _ in range(n)]
    Stomp(nodes).flow([send(name)] * (20000 // n), subscriptions, n)


@row(200, "stomp")
def jms_groups(nodes: Nodes, n: int) -> None:
    """n message groups, and ten consumers"""
    queue = fresh("/queue/w")
    Stomp(nodes).flow([send(queue, {"JMSXGroupID": f"g{i % n}"}) for i in range(4000)], [{"destination": queue}] * 10)


@row(5, "stomp")
def virtual_topic(nodes: Nodes, n: int) -> None:
    """a delivery of a virtual topic with n queues"""
    name = fresh("VirtualTopic.w")
    queues: list[Fields] = [{"destination": f"/queue/Consumer.c{i}.{name}"} for i in range(n)]
    Stomp(nodes).flow([send("/topic/" + name)] * (10000 // n), queues, n)


@row(200, "stomp")
def delays(nodes: Nodes, n: int) -> None:
    """n messages are scheduled within a second, and consumed"""
    sender, queue = Stomp(nodes), fresh("/queue/w")
    receiver = Stomp(nodes).subscribe([{"destination": queue}])
    with nodes.costs(n):
        sender.store([send(queue, {"AMQ_SCHEDULED_DELAY": 500 + i * 37 % 1000}) for i in range(n)])
        receiver.drain(n)
