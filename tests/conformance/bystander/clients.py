"""Minimal clients of AMQP 0-9-1, STOMP and the management API. A library would be too slow for the scenes."""

import base64
import http.client
import json
import socket
import struct
import time

HOST = "127.0.0.1"


def until(is_done):
    """Only the time limit of the scene ends the wait otherwise."""
    while not is_done():
        time.sleep(0.2)


def api(method, path, body=None, port=15672, seconds=200):
    connection = http.client.HTTPConnection(HOST, port, timeout=seconds)
    headers = {
        "Authorization": "Basic " + base64.b64encode(b"guest:guest").decode(),
        "Content-Type": "application/json",
    }
    connection.request(method, path, None if body is None else json.dumps(body), headers)
    answer = connection.getresponse()
    text = answer.read()
    if answer.status >= 300:
        raise OSError(f"{method} {path}: {answer.status} {text[:150]}")
    return text


def short(text):
    return bytes([len(text)]) + text.encode()


def long(data):
    return struct.pack(">I", len(data)) + data


def table(entries):
    def value(it):
        if isinstance(it, bool):
            return b"t" + bytes([it])
        if isinstance(it, dict):
            return b"F" + table(it)
        return b"l" + struct.pack(">q", it) if isinstance(it, int) else b"S" + long(it.encode())

    return long(b"".join(short(key) + value(it) for key, it in (entries or {}).items()))


def frame(kind, payload, channel=1):
    return struct.pack(">BHI", kind, channel, len(payload)) + payload + b"\xce"


def method(group, number, fields=b"", channel=1):
    return frame(1, struct.pack(">HH", group, number) + fields, channel)


def message(key, body, exchange="", persistent=True, headers=None, expiration=None):
    flags = 0x1000 | (0x2000 if headers else 0) | (0x100 if expiration else 0)
    properties = (
        (table(headers) if headers else b"") + bytes([1 + persistent]) + (short(str(expiration)) if expiration else b"")
    )
    return b"".join(
        [
            method(60, 40, b"\0\0" + short(exchange) + short(key) + b"\0"),
            frame(2, struct.pack(">HHQH", 60, 0, len(body), flags) + properties),
            *(frame(3, body[at : at + 131064]) for at in range(0, len(body), 131064)),
        ]
    )


def dial(port, seconds):
    link = socket.create_connection((HOST, port), seconds)
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return link


class Amqp:
    """A connection with one channel. A close by the broker raises ConnectionError."""

    def __init__(self, user="guest", password="guest", vhost="/", seconds=200):
        self.socket = dial(5672, seconds)
        self.input, self.send = self.socket.makefile("rb"), self.socket.sendall
        self.sent = self.confirmed = self.delivered = 0
        self.confirms = False
        self.send(b"AMQP\0\0\x09\x01")
        self.expect(10, 10)
        abilities = {"capabilities": {"connection.blocked": True, "authentication_failure_close": True}}
        self.send(
            method(
                10, 11, table(abilities) + short("PLAIN") + long(f"\0{user}\0{password}".encode()) + short("en_US"), 0
            )
        )
        self.expect(10, 30)
        self.send(method(10, 31, struct.pack(">HIH", 2047, 131072, 0), 0))
        self.ask(10, 40, short(vhost) + b"\0\0", 0)
        self.ask(20, 10, b"\0")

    def read(self):
        if len(head := self.input.read(7)) < 7:
            raise ConnectionError("closed")
        return head[0], self.input.read(int.from_bytes(head[3:], "big") + 1)

    def next(self):
        """The next method, after its content if it has one."""
        while (got := self.read())[0] != 1:
            pass
        name, fields = (got[1][1], got[1][3]), got[1][4:-1]
        if name in ((60, 60), (60, 71)):
            left = int.from_bytes(self.read()[1][4:12], "big")
            while left:
                left -= len(self.read()[1]) - 1
            self.delivered += 1
        elif name == (60, 120):
            raise ConnectionError("a message is refused")
        elif name == (60, 80):
            self.confirmed = max(self.confirmed, int.from_bytes(fields[:8], "big"))
        elif name in ((10, 50), (20, 40)):
            raise ConnectionError(fields[3:-4].decode())
        return name, fields

    def expect(self, *name):
        while (got := self.next())[0] != name:
            pass
        return got[1]

    def ask(self, group, number, fields=b"", channel=1):
        self.send(method(group, number, fields, channel))
        return self.expect(group, number + 1)

    def declare(self, name, arguments=None, flags=2):
        """Flags: 1 passive, 2 durable, 4 exclusive, 8 auto-delete. Returns the name."""
        fields = self.ask(50, 10, b"\0\0" + short(name) + bytes([flags]) + table(arguments))
        self.ready = int.from_bytes(fields[-8:-4], "big")
        return fields[1:-8].decode()

    def length(self, name):
        self.declare(name, flags=1)
        return self.ready

    def exchange(self, name, kind, arguments=None):
        self.ask(40, 10, b"\0\0" + short(name) + short(kind) + b"\2" + table(arguments))

    def bind(self, queue, exchange, key="", arguments=None):
        self.ask(50, 20, b"\0\0" + short(queue) + short(exchange) + short(key) + b"\0" + table(arguments))

    def purge(self, name):
        self.ask(50, 30, b"\0\0" + short(name) + b"\0")

    def delete(self, name):
        self.ask(50, 40, b"\0\0" + short(name) + b"\0")

    def consume(self, name, acks=False, prefetch=0, arguments=None):
        if prefetch:
            self.ask(60, 10, struct.pack(">IHB", 0, prefetch, 0))
        self.ask(60, 20, b"\0\0" + short(name) + b"\0" + bytes([0 if acks else 2]) + table(arguments))

    def receive(self, total, ack_every=0):
        """Until this connection has had `total` deliveries."""
        while self.delivered < total:
            if (
                self.next()[0] == (60, 60)
                and ack_every
                and (self.delivered % ack_every == 0 or self.delivered == total)
            ):
                self.send(method(60, 80, struct.pack(">QB", self.delivered, 1)))

    def publish(self, frames, times=1, each=1, batch=1000):
        """Sends `frames`, which are `each` messages, so many times, and waits for the confirms."""
        if not self.confirms:
            self.confirms = not self.ask(85, 10, b"\0")
        while times:
            now, before = min(times, batch), self.sent
            self.send(frames * now)
            self.sent, times = self.sent + now * each, times - now
            while self.confirmed < (before if times else self.sent):
                self.next()

    def drop(self):
        self.input.close()
        self.socket.close()

    def close(self):
        self.ask(10, 50, b"\0\xc8\0\0\0\0\0", 0)
        self.drop()


def import_queues(names, exchange=None, arguments=None):
    api(
        "POST",
        "/api/definitions",
        {
            "queues": [
                {"name": it, "vhost": "/", "durable": True, "auto_delete": False, "arguments": arguments or {}}
                for it in names
            ],
            "bindings": [
                {
                    "source": exchange,
                    "vhost": "/",
                    "destination": it,
                    "destination_type": "queue",
                    "routing_key": "",
                    "arguments": {},
                }
                for it in names
                if exchange
            ],
        },
    )


class Stomp:
    def __init__(self, seconds=200, **headers):
        self.socket, self.unread = dial(61613, seconds), b""
        self.send("CONNECT", {"accept-version": "1.2", "login": "guest", "passcode": "guest", **headers})
        self.expect("CONNECTED")

    def send(self, command, headers, body=b"", times=1):
        self.socket.sendall(
            ((command + "\n" + "".join(f"{k}:{v}\n" for k, v in headers.items()) + "\n").encode() + body + b"\0")
            * times
        )

    def expect(self, command):
        while True:
            while b"\0" not in self.unread:
                if not (more := self.socket.recv(1 << 14)):
                    raise ConnectionError("closed")
                self.unread += more
            text, self.unread = self.unread.lstrip(b"\n").split(b"\0", 1)
            if text.startswith(b"ERROR"):
                raise ConnectionError(text[:200])
            if text.startswith(command.encode()):
                return text
