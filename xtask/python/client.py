"""One blocking AMQP connection with one channel. It costs far less than a library, so the broker is measured."""

import socket
import struct
from collections.abc import Mapping

FRAME_BYTES = 131072
Fields = Mapping[str, str | int]


def short(text: str) -> bytes:
    return bytes([len(text)]) + text.encode()


def long(data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + data


def frame(kind: int, channel: int, payload: bytes) -> bytes:
    return struct.pack(">BHI", kind, channel, len(payload)) + payload + b"\xce"


def method(group: int, number: int, arguments: bytes = b"", channel: int = 1) -> bytes:
    return frame(1, channel, struct.pack(">HH", group, number) + arguments)


def table(fields: Fields) -> bytes:
    def value(it: str | int) -> bytes:
        return b"l" + struct.pack(">q", it) if isinstance(it, int) else b"S" + long(it.encode())

    return long(b"".join(short(key) + value(it) for key, it in fields.items()))


def message(
    key: str, size: int = 1024, persistent: bool = True, exchange: str = "", headers: Fields | None = None,
    priority: int | None = None,
) -> bytes:
    present = {
        0x2000: table(headers) if headers else b"",
        0x1000: bytes([1 + persistent]),
        0x800: b"" if priority is None else bytes([priority]),
    }
    flags = sum(flag for flag, value in present.items() if value)
    head = frame(2, 1, struct.pack(">HHQH", 60, 0, size, flags) + b"".join(present.values()))
    parts = (frame(3, 1, bytes(min(size - at, FRAME_BYTES - 8))) for at in range(0, size, FRAME_BYTES - 8))
    return method(60, 40, bytes(2) + short(exchange) + short(key) + b"\0") + head + b"".join(parts)


def ack(tag: bytes) -> bytes:
    return method(60, 80, tag + b"\0")


class Client:
    def __init__(self, port: int, queue_type: str, confirms: bool) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), 90)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input, self.send = self.socket.makefile("rb"), self.socket.sendall
        self.queue_type, self.published = queue_type, 0
        self.send(b"AMQP\0\0\x09\x01")
        self.read()
        self.call(10, 11, bytes(4) + short("PLAIN") + long(b"\0guest\0guest") + short("en_US"), 0)
        self.send(method(10, 31, struct.pack(">HIH", 8, FRAME_BYTES, 0), 0))
        self.call(10, 40, short("/") + bytes(2), 0)
        self.call(20, 10, b"\0")
        if confirms:
            self.call(85, 10, b"\0")

    def read(self) -> bytes:
        kind, _, size = struct.unpack(">BHI", self.input.read(7))
        payload = self.input.read(size + 1)[:-1]
        # The close of connection or channel, or a nack.
        if kind == 1 and struct.unpack_from(">HH", payload) in ((10, 50), (20, 40), (60, 120)):
            raise ConnectionError(payload)
        return self.read() if kind == 8 else payload

    def call(self, group: int, number: int, arguments: bytes, channel: int = 1) -> bytes:
        self.send(method(group, number, arguments, channel))
        return self.read()

    def declare(self, queue: str) -> str:
        """The queue is durable."""
        arguments = table({"x-queue-type": self.queue_type})
        self.call(50, 10, bytes(2) + short(queue) + b"\2" + arguments)
        return queue

    def delete(self, queue: str) -> None:
        self.call(50, 40, bytes(2) + short(queue) + b"\0")

    def store(self, messages: list[bytes]) -> None:
        """Publishes, and waits for all confirms."""
        open_tags = set(range(self.published + 1, self.published + len(messages) + 1))
        self.published += len(messages)
        self.send(b"".join(messages))
        while open_tags:
            tag, is_multiple = struct.unpack(">4xQB", self.read())
            open_tags -= {one for one in open_tags if one <= tag} if is_multiple else {tag}

    def consume(self, queue: str, prefetch: int) -> None:
        self.call(60, 10, struct.pack(">IHB", 0, prefetch, 0))
        self.call(60, 20, bytes(2) + short(queue) + short("c") + bytes(5))

    def body(self) -> None:
        size = struct.unpack_from(">Q", self.read(), 4)[0]
        while size:
            size -= len(self.read())

    def delivery(self) -> bytes:
        """Receives a message, and returns its tag."""
        deliver = self.read()
        self.body()
        return deliver[5 + deliver[4]:][:8]

    def take(self, count: int) -> None:
        """Receives and acknowledges messages."""
        for _ in range(count):
            self.send(ack(self.delivery()))
