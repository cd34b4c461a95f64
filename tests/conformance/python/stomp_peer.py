"""A connection of stomp.py whose frames can be awaited."""

import contextlib
import itertools
import queue
import socket

import stomp

from timeouts import ANSWER_S

CLASSES = {"1.0": stomp.Connection10, "1.1": stomp.Connection11, "1.2": stomp.Connection12}


class Peer(stomp.ConnectionListener):
    """Bodies are bytes. `options` are those of the connection, `headers` those of CONNECT."""

    def __init__(self, s, version="1.2", headers=None, connection=None, **options):
        self.messages, self.answers = queue.Queue(), queue.Queue()
        self.heart_beats = 0
        self.numbers = itertools.count(1)
        self.version = version
        address = [(s.host, int(s.args.get("stomp", "61613")))]
        self.connection = connection or CLASSES[version](
            address, auto_decode=False, reconnect_attempts_max=1, **options)
        self.connection.set_listener("peer", self)
        self.connection.connect(headers=headers)
        self.connected = self.answer("CONNECTED").headers

    def on_connected(self, frame):
        self.answers.put(frame)

    on_receipt = on_error = on_connected

    def on_message(self, frame):
        self.messages.put(frame)

    def on_heartbeat(self):
        self.heart_beats += 1

    def on_disconnected(self):
        self.messages.put(None)
        self.answers.put(None)

    def answer(self, command):
        frame = self.answers.get(timeout=ANSWER_S)
        if frame is None or frame.cmd != command:
            raise ConnectionError(f"expected {command}, found {frame}")
        return frame

    def write(self, command, headers, body=""):
        self.connection.send_frame(command, dict(headers), body)

    def request(self, command, headers, body="", answer="RECEIPT"):
        receipt = f"r{next(self.numbers)}"
        self.write(command, {**headers, "receipt": receipt}, body)
        frame = self.answer(answer)
        assert frame.headers["receipt-id"] == receipt, frame
        return frame

    def refused(self, command, headers):
        return self.request(command, headers, answer="ERROR").headers["message"]

    def send(self, destination, body, headers=None):
        """Bytes get a length, and a text does not."""
        length = {"content-length": len(body)} if isinstance(body, bytes) else {}
        self.request("SEND", {"destination": destination, **length, **(headers or {})}, body)

    def subscribe(self, destination, headers=None):
        self.request("SUBSCRIBE", {"destination": destination, "id": destination, **(headers or {})})

    def naming(self, frame):
        """The headers of an ACK or NACK."""
        if self.version == "1.2":
            return {"id": frame.headers["ack"]}
        return {name: frame.headers[name] for name in ("message-id", "subscription")}

    def receive(self, timeout=ANSWER_S):
        frame = self.messages.get(timeout=timeout)
        if frame is None:
            raise ConnectionError("the connection is closed")
        return frame

    def bodies(self, count):
        return [self.receive().body.decode() for _ in range(count)]

    def close(self):
        self.request("DISCONNECT", {})
        self.drop()

    def drop(self):
        """Waits for the reading thread. It could otherwise read from the next socket that gets the same descriptor."""
        transport = self.connection.transport
        transport.running = False
        # Below TLS and WebSocket, whose state only one thread may use.
        with contextlib.suppress(OSError, TypeError):
            own = transport.socket
            socket.socket.shutdown(getattr(own, "sock", own), socket.SHUT_RDWR)
        transport.io_thread.join(ANSWER_S)
        transport.disconnect_socket()
