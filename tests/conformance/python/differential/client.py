"""One AMQP connection: sends commands of a script, and shows as text what it receives.

A raw client does only what the script says. Others do the handshake, open a channel at its first use, and answer
when the server closes a channel or the connection.
"""

import socket
import struct

import language
import wire

HEADER = b"AMQP\0\0\x09\x01"
CONNECT_S = 60


class Client:
    def __init__(self, port, command):
        self.socket = socket.create_connection(("127.0.0.1", port), CONNECT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.received = b""
        # Channel numbers with lines.
        self.lines = []
        self.is_closed = False
        self.frame_max = 131072
        # The channels that were opened, and those whose open-ok is not shown.
        self.channels, self.opening = set(), set()
        # For each channel: the number of missing answers, the last publish, the publishes without confirm.
        self.unanswered, self.sequence, self.unconfirmed = {}, {}, {}
        # The message whose frames are arriving, by channel.
        self.partial = {}
        self.is_raw = command.has("raw")
        if not self.is_raw or command.words:
            self.handshake(command)
        command.finish()

    def handshake(self, command):
        """`connect user=u password=p vhost=v capabilities=a,b frame-max=n`, each of them optional. With `until=tune`
        the script continues after that method of the server."""
        def option(name, default):
            text = command.pair(name)
            return default if text is None else text
        user, password = option("user", "guest"), option("password", "guest")
        names = option("capabilities", "authentication_failure_close").split(",")
        capabilities = [(name, ("t", True)) for name in names if name]
        self.frame_max = int(option("frame-max", self.frame_max))
        start_ok = {
            "properties": [("capabilities", ("F", capabilities))], "mechanism": "PLAIN",
            "response": f"\0{user}\0{password}", "locale": "en_US",
        }
        tune_ok = {"channel-max": 2047, "frame-max": self.frame_max, "heartbeat": 0}
        opening = {"vhost": option("vhost", "/"), "capabilities": "", "insist": False}
        last = option("until", "open-ok")
        for answer, data in (
            ("start", HEADER),
            ("tune", wire.method_frame(0, "connection.start-ok", start_ok)),
            ("open-ok", wire.method_frame(0, "connection.tune-ok", tune_ok)
                + wire.method_frame(0, "connection.open", opening)),
        ):
            self.socket.sendall(data)
            if not self.is_answered() or answer == last:
                return

    def is_answered(self):
        """Reads the next method of the handshake; it is shown only if the server refuses."""
        while not self.lines and not self.is_closed:
            self.read()
        if self.is_closed:
            return False
        self.lines.clear()
        return True

    def send(self, commands):
        """Sends commands that are separated by `; ` together."""
        data = b"".join(self.encoded(language.Command(line)) for line in commands.split("; "))
        try:
            self.socket.sendall(data)
        except OSError:
            self.closed()

    def encoded(self, command):
        name = command.next()
        channel = int(name) if name.isdigit() else None
        if channel is not None:
            name = command.next()
        if name == "send":
            data = command.next().encode("latin-1")
        elif name == "frame":
            data = wire.frame(int(command.next()), channel or 0, command.next().encode("latin-1"))
        else:
            if channel is None:
                channel = 0 if name.startswith("connection.") else 1
            data = self.opened(channel, name) + self.method(channel, name, command)
        command.finish()
        return data

    def opened(self, channel, name):
        """Opens a channel at its first use."""
        if self.is_raw or name.startswith("connection.") or channel in self.channels:
            return b""
        self.channels.add(channel)
        if name == "channel.open":
            return b""
        self.opening.add(channel)
        self.unanswered[channel] = self.unanswered.get(channel, 0) + 1
        return wire.method_frame(channel, "channel.open", {"out-of-band": ""})

    def method(self, channel, name, command):
        values = command.fields(wire.BY_NAME[name].fields)
        data = wire.method_frame(channel, name, values)
        if name == "basic.publish":
            size = command.pair("body-size")
            body = (command.body or "").encode() if size is None else b"x" * int(size)
            data += wire.content_frames(channel, command.properties(), body, self.frame_max)
            if channel in self.sequence:
                self.sequence[channel] += 1
                self.unconfirmed[channel].append(self.sequence[channel])
        if name == "confirm.select" and channel not in self.sequence:
            self.sequence[channel], self.unconfirmed[channel] = 0, []
        if name == "channel.close":
            self.channels.discard(channel)
        if (name + "-ok" in wire.BY_NAME) and not values.get("nowait"):
            self.unanswered[channel] = self.unanswered.get(channel, 0) + 1
        return data

    def is_waiting(self):
        """Whether the server still owes an answer or a confirm."""
        return not self.is_closed and bool(sum(self.unanswered.values()) or any(self.unconfirmed.values()))

    def read(self):
        """Reads what has arrived, or waits for it."""
        try:
            data = self.socket.recv(1 << 16)
        except OSError:
            data = b""
        if not data:
            self.closed()
            return
        self.received += data
        while self.next_frame():
            pass

    def closed(self):
        if not self.is_closed:
            self.is_closed = True
            self.lines.append((0, "(closed)"))
        self.socket.close()

    def next_frame(self):
        """Processes a frame; false if none is complete."""
        if self.received.startswith(b"AMQP"):
            self.lines.append((0, "header " + language.quoted(self.received[:8].decode("latin-1"))))
            self.received = self.received[8:]
            return True
        if len(self.received) < 8:
            return False
        kind, channel, size = struct.unpack_from(">BHI", self.received)
        if len(self.received) < size + 8:
            return False
        payload, self.received = self.received[7:7 + size], self.received[8 + size:]
        if kind == wire.METHOD:
            name, values = wire.decoded_method(payload)
            if name in wire.WITH_CONTENT:
                self.partial[channel] = (language.shown_method(name, values), name)
            else:
                self.method_received(channel, name, values)
        elif kind == wire.HEADER:
            reader = wire.Reader(payload)
            *_, length = reader.unpack(">HHQ")
            self.partial[channel] += (reader.properties(), length, b"")
        elif kind == wire.BODY:
            *start, body = self.partial[channel]
            self.partial[channel] = (*start, body + payload)
        elif self.is_raw and (channel, "heartbeat") not in self.lines:
            self.lines.append((channel, "heartbeat"))
        if kind in (wire.HEADER, wire.BODY):
            self.content_received(channel)
        return True

    def content_received(self, channel):
        line, name, properties, length, body = self.partial[channel]
        if len(body) == length:
            del self.partial[channel]
            self.lines.append((channel, line + language.shown_content(properties, body)))
            if name == "basic.get-ok":
                self.unanswered[channel] -= 1

    def method_received(self, channel, name, values):
        if name in ("basic.ack", "basic.nack"):
            self.confirmed(channel, name, values)
            return
        if name == "channel.open-ok" and channel in self.opening:
            self.opening.discard(channel)
        else:
            self.lines.append((channel, language.shown_method(name, values)))
        if name in ("channel.close", "connection.close"):
            self.close_received(channel, name)
        elif self.unanswered.get(channel) and (name.endswith("-ok") or name == "basic.get-empty"):
            self.unanswered[channel] -= 1
            if name == "channel.close-ok":
                self.forget(channel)
            if name == "connection.close-ok":
                self.end()

    def confirmed(self, channel, name, values):
        """Shows a confirm once for each message."""
        tag, missing = values["delivery-tag"], self.unconfirmed.get(channel, [])
        covered = [other for other in missing if other == tag or values["multiple"] and other <= tag]
        self.unconfirmed[channel] = [other for other in missing if other not in covered]
        # A confirm that covers no message is an error of the server.
        self.lines += [(channel, f"{name} {other}") for other in covered or [f"{tag} (unexpected)"]]

    def close_received(self, channel, name):
        if name == "connection.close":
            self.unanswered, self.unconfirmed = {}, {}
        self.forget(channel)
        if self.is_raw:
            return
        try:
            self.socket.sendall(wire.method_frame(channel, name + "-ok", {}))
        except OSError:
            pass
        if name == "connection.close":
            self.end()

    def forget(self, channel):
        self.channels.discard(channel)
        self.opening.discard(channel)
        for state in (self.unanswered, self.sequence, self.unconfirmed, self.partial):
            state.pop(channel, None)

    def end(self):
        """Ends the connection after its closing handshake."""
        self.is_closed = True
        self.socket.close()
