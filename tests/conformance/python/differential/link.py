"""A client's connection, with a PROXY header, TLS and WebSocket if its step asks for them.

| option | meaning |
|---|---|
| `proxy=ADDRESS` | A PROXY header names this address as the client's. |
| `tls=NAME` | TLS with this certificate of `certificates.py`, or without one for `none`. |
| `version=1.2`, `cipher=NAME` | The only version of TLS that the client offers, and its only cipher for 1.2. |
| `ws=PATH` | WebSocket. |
| `header=NAME:VALUE`, `basic=USER:PASSWORD` | A header, and a login, for the request that opens the WebSocket. |
"""

import base64
import socket
import ssl
import struct
from pathlib import Path

Options = dict[str, str]
VERSIONS = {"1.2": ssl.TLSVersion.TLSv1_2, "1.3": ssl.TLSVersion.TLSv1_3}


def basic(login: str) -> str:
    return "Basic " + base64.b64encode(login.encode()).decode()


def tls_context(options: Options, certificates: Path) -> ssl.SSLContext:
    """It accepts only the server certificate of `certificates.py`."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(certificates / "ca.pem")
    if (name := options["tls"]) != "none":
        context.load_cert_chain(certificates / f"{name}.pem", certificates / f"{name}-key.pem")
    if "version" in options:
        context.minimum_version = context.maximum_version = VERSIONS[options["version"]]
    if "cipher" in options:
        context.set_ciphers(options["cipher"])
    return context


class Link:
    """Each method raises `ConnectionError` or `ssl.SSLError` if the server has ended the connection."""

    def __init__(self, connected: socket.socket) -> None:
        self.socket, self.unread, self.is_websocket = connected, b"", False
        self.host, self.port = connected.getpeername()
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def prepare(self, protocol: str, options: Options, certificates: Path) -> None:
        if "proxy" in options:
            self.send(f"PROXY TCP4 {options['proxy']} {self.host} 40000 {self.port}\r\n".encode())
        if "tls" in options:
            context = tls_context(options, certificates)
            if protocol == "grpc":
                context.set_alpn_protocols(["h2"])
            self.socket = context.wrap_socket(self.socket, server_hostname="localhost")
        if "ws" in options:
            self.upgrade({"stomp": "v12.stomp", "amqp10": "amqp"}.get(protocol, protocol), options)

    def upgrade(self, protocol: str, options: Options) -> None:
        lines = [f"GET {options['ws']} HTTP/1.1", f"Host: {self.host}:{self.port}", "Upgrade: websocket",
                 "Connection: Upgrade", "Sec-WebSocket-Version: 13", f"Sec-WebSocket-Protocol: {protocol}",
                 f"Sec-WebSocket-Key: {base64.b64encode(bytes(16)).decode()}"]
        lines += [options["header"]] if "header" in options else []
        lines += [f"Authorization: {basic(options['basic'])}"] if "basic" in options else []
        self.send("\r\n".join([*lines, "", ""]).encode())
        if not self.read_until(b"\r\n\r\n").startswith(b"HTTP/1.1 101"):
            raise ConnectionError("no WebSocket")
        self.is_websocket, self.opcode = True, 0x81 if protocol == "v12.stomp" else 0x82

    def send(self, data: bytes) -> None:
        # The mask of a frame is zero.
        if self.is_websocket and len(data) < 126:
            data = struct.pack(">BBI", self.opcode, 0x80 | len(data), 0) + data
        elif self.is_websocket:
            data = struct.pack(">BBHI", self.opcode, 0x80 | 126, len(data), 0) + data
        self.socket.sendall(data)

    def read(self, count: int) -> bytes:
        while len(self.unread) < count:
            self.unread += self.receive()
        data, self.unread = self.unread[:count], self.unread[count:]
        return data

    def read_until(self, end: bytes) -> bytes:
        while end not in self.unread:
            self.unread += self.receive()
        data, self.unread = self.unread.split(end, 1)
        return data

    def receive(self) -> bytes:
        if not self.is_websocket:
            return self.exactly(1)
        kind, size = self.exactly(2)
        if kind & 0x0F == 8:
            raise ConnectionError("the WebSocket is closed")
        return self.exactly(size if size < 126 else int.from_bytes(self.exactly(2)))

    def exactly(self, count: int) -> bytes:
        data = b""
        while len(data) < count:
            if not (more := self.socket.recv(count - len(data))):
                raise ConnectionError("the connection is closed")
            data += more
        return data

    def close(self) -> None:
        self.socket.close()
