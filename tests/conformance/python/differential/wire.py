"""AMQP 0-9-1 as bytes: frames, methods, properties, tables.

The layout of every method is one line of `METHODS`: name, class, id, and the fields as `name:type`. Types are
`u8` to `u64`, `s` (short string), `S` (long string), `b` (bit) and `T` (table). `name=default:type` has a default; `_`
is a reserved field.
"""

import re
import struct

METHODS = """
connection.start      10 10 major:u8 minor:u8 properties:T mechanisms:S locales:S
connection.start-ok   10 11 properties:T mechanism:s response:S locale=en_US:s
connection.secure     10 20 challenge:S
connection.secure-ok  10 21 response:S
connection.tune       10 30 channel-max:u16 frame-max:u32 heartbeat:u16
connection.tune-ok    10 31 channel-max:u16 frame-max:u32 heartbeat:u16
connection.open       10 40 vhost:s capabilities=:s insist:b
connection.open-ok    10 41 known-hosts=:s
connection.close      10 50 code=200:u16 text=:s class=0:u16 method=0:u16
connection.close-ok   10 51
connection.blocked    10 60 reason:s
connection.unblocked  10 61
connection.update-secret 10 70 secret:S reason=:s
connection.update-secret-ok 10 71
channel.open          20 10 out-of-band=:s
channel.open-ok       20 11 id=:S
channel.flow          20 20 active:b
channel.flow-ok       20 21 active:b
channel.close         20 40 code=200:u16 text=:s class=0:u16 method=0:u16
channel.close-ok      20 41
access.request        30 10 realm:s exclusive:b passive:b active:b write:b read:b
access.request-ok     30 11 ticket:u16
exchange.declare      40 10 _=0:u16 exchange:s type:s passive:b durable:b auto-delete:b internal:b nowait:b arguments:T
exchange.declare-ok   40 11
exchange.delete       40 20 _=0:u16 exchange:s if-unused:b nowait:b
exchange.delete-ok    40 21
exchange.bind         40 30 _=0:u16 destination:s source:s routing-key:s nowait:b arguments:T
exchange.bind-ok      40 31
exchange.unbind       40 40 _=0:u16 destination:s source:s routing-key:s nowait:b arguments:T
exchange.unbind-ok    40 51
queue.declare         50 10 _=0:u16 queue:s passive:b durable:b exclusive:b auto-delete:b nowait:b arguments:T
queue.declare-ok      50 11 queue:s messages:u32 consumers:u32
queue.bind            50 20 _=0:u16 queue:s exchange:s routing-key:s nowait:b arguments:T
queue.bind-ok         50 21
queue.purge           50 30 _=0:u16 queue:s nowait:b
queue.purge-ok        50 31 messages:u32
queue.delete          50 40 _=0:u16 queue:s if-unused:b if-empty:b nowait:b
queue.delete-ok       50 41 messages:u32
queue.unbind          50 50 _=0:u16 queue:s exchange:s routing-key:s arguments:T
queue.unbind-ok       50 51
basic.qos             60 10 size=0:u32 count:u16 global:b
basic.qos-ok          60 11
basic.consume         60 20 _=0:u16 queue:s tag:s no-local:b no-ack:b exclusive:b nowait:b arguments:T
basic.consume-ok      60 21 tag:s
basic.cancel          60 30 tag:s nowait:b
basic.cancel-ok       60 31 tag:s
basic.publish         60 40 _=0:u16 exchange:s routing-key:s mandatory:b immediate:b
basic.return          60 50 code:u16 text:s exchange:s routing-key:s
basic.deliver         60 60 tag:s delivery-tag:u64 redelivered:b exchange:s routing-key:s
basic.get             60 70 _=0:u16 queue:s no-ack:b
basic.get-ok          60 71 delivery-tag:u64 redelivered:b exchange:s routing-key:s left=:u32
basic.get-empty       60 72 cluster-id=:s
basic.ack             60 80 delivery-tag:u64 multiple:b
basic.reject          60 90 delivery-tag:u64 requeue:b
basic.recover-async   60 100 requeue:b
basic.recover         60 110 requeue:b
basic.recover-ok      60 111
basic.nack            60 120 delivery-tag:u64 multiple:b requeue:b
confirm.select        85 10 nowait:b
confirm.select-ok     85 11
tx.select             90 10
tx.select-ok          90 11
tx.commit             90 20
tx.commit-ok          90 21
tx.rollback           90 30
tx.rollback-ok        90 31
"""

# From the highest flag bit down.
PROPERTIES = """
content-type:s content-encoding:s headers:T delivery-mode:u8 priority:u8 correlation-id:s reply-to:s expiration:s
message-id:s timestamp:u64 type:s user-id:s app-id:s cluster-id:s
"""

WITH_CONTENT = ("basic.publish", "basic.return", "basic.deliver", "basic.get-ok")

METHOD, HEADER, BODY, HEARTBEAT = 1, 2, 3, 8
FRAME_END = b"\xce"

FIXED = {"u8": ">B", "u16": ">H", "u32": ">I", "u64": ">Q"}

# The tags of fixed-size table values.
NUMBERS = {
    "t": ">?", "b": ">b", "B": ">B", "s": ">h", "u": ">H", "I": ">i", "i": ">I", "l": ">q", "L": ">q", "f": ">f",
    "d": ">d", "T": ">Q", "D": ">BI",
}


class Field:
    """A field of a method or property list. Without a default, `default` is None."""

    def __init__(self, text):
        self.name, self.default, self.type = re.fullmatch(r"([\w-]+)(?:=(\w*))?:(\w+)", text).groups()


class MethodLayout:
    def __init__(self, line):
        self.name, class_id, method_id, *fields = line.split()
        self.id = (int(class_id), int(method_id))
        self.fields = [Field(text) for text in fields]


BY_NAME = {layout.name: layout for layout in map(MethodLayout, METHODS.strip().splitlines())}
BY_ID = {layout.id: layout for layout in BY_NAME.values()}
PROPERTY_FIELDS = [Field(text) for text in PROPERTIES.split()]


class Reader:
    def __init__(self, data):
        self.data, self.at = data, 0

    def unpack(self, layout):
        found = struct.unpack_from(layout, self.data, self.at)
        self.at += struct.calcsize(layout)
        return found if len(found) > 1 else found[0]

    def take(self, size):
        self.at += size
        return self.data[self.at - size:self.at]

    def field(self, kind):
        if kind == "s":
            return self.take(self.unpack(">B")).decode()
        if kind == "S":
            return self.take(self.unpack(">I")).decode("latin-1")
        if kind == "T":
            return self.table()
        return self.unpack(FIXED[kind])

    def fields(self, fields):
        """The values by name. Adjacent bits share an octet."""
        found, bit = {}, 8
        for field in fields:
            if field.type != "b":
                found[field.name], bit = self.field(field.type), 8
                continue
            if bit == 8:
                bits, bit = self.unpack(">B"), 0
            found[field.name], bit = bool(bits >> bit & 1), bit + 1
        return found

    def table(self):
        part = Reader(self.take(self.unpack(">I")))
        found = []
        while part.at < len(part.data):
            name = part.take(part.unpack(">B")).decode()
            found.append((name, part.value()))
        return found

    def value(self):
        """A pair of tag and content."""
        tag = chr(self.unpack(">B"))
        if tag in NUMBERS:
            return tag, self.unpack(NUMBERS[tag])
        if tag in "Sx":
            return tag, self.take(self.unpack(">I")).decode("latin-1")
        if tag == "F":
            return tag, self.table()
        if tag == "A":
            part, found = Reader(self.take(self.unpack(">I"))), []
            while part.at < len(part.data):
                found.append(part.value())
            return tag, found
        if tag == "V":
            return tag, None
        raise ValueError(f"unknown table value {tag!r}")

    def properties(self):
        flags = self.unpack(">H")
        return self.fields([field for at, field in enumerate(PROPERTY_FIELDS) if flags >> 15 - at & 1])


def sized(layout, data):
    return struct.pack(layout, len(data)) + data


def encoded_field(kind, value):
    if kind == "s":
        return sized(">B", value.encode())
    if kind == "S":
        return sized(">I", value.encode("latin-1"))
    if kind == "T":
        return encoded_table(value)
    return struct.pack(FIXED[kind], int(value))


def encoded_fields(fields, values):
    data, bits, count = b"", 0, 0
    for field in fields:
        if field.type == "b":
            bits |= values[field.name] << count
            count += 1
            continue
        if count:
            data, bits, count = data + bytes([bits]), 0, 0
        data += encoded_field(field.type, values[field.name])
    return data + bytes([bits]) if count else data


def encoded_table(entries):
    return sized(">I", b"".join(sized(">B", name.encode()) + encoded_value(value) for name, value in entries))


def encoded_value(value):
    tag, content = value
    if tag == "D":
        data = struct.pack(NUMBERS[tag], *content)
    elif tag in NUMBERS:
        data = struct.pack(NUMBERS[tag], content)
    elif tag in "Sx":
        data = sized(">I", content.encode("latin-1"))
    elif tag == "F":
        data = encoded_table(content)
    elif tag == "A":
        data = sized(">I", b"".join(map(encoded_value, content)))
    else:
        data = b""
    return tag.encode() + data


def frame(kind, channel, payload):
    return struct.pack(">BHI", kind, channel, len(payload)) + payload + FRAME_END


def method_frame(channel, name, values):
    layout = BY_NAME[name]
    return frame(METHOD, channel, struct.pack(">HH", *layout.id) + encoded_fields(layout.fields, values))


def content_frames(channel, properties, body, frame_max):
    """Header and body frames; `properties` has the values by name."""
    used = [field for field in PROPERTY_FIELDS if field.name in properties]
    flags = sum(1 << 15 - PROPERTY_FIELDS.index(field) for field in used)
    header = struct.pack(">HHQH", 60, 0, len(body), flags) + encoded_fields(used, properties)
    size = frame_max - 8
    parts = [body[at:at + size] for at in range(0, len(body), size)]
    return frame(HEADER, channel, header) + b"".join(frame(BODY, channel, part) for part in parts)


def decoded_method(payload):
    """Name and values by name."""
    reader = Reader(payload)
    layout = BY_ID[reader.unpack(">HH")]
    return layout.name, reader.fields(layout.fields)
