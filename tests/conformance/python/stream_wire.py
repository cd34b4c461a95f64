"""The frames of RabbitMQ's stream protocol as words.

A frame is its command and its fields in order, without the correlation id. `null` is the length -1, `KEY=VALUE` a
property, `a,b` a list, and `ok` the code 1. An offset is `first`, `last`, `next`, `none`, a number, or `@MILLISECONDS`.

    ID:BODY               an entry of Publish, with the body as a data section; `raw/BODY` has no section
    ID:FILTER:BODY        an entry of Publish2
    ID:CODEC[A,B]         a sub-entry batch, with the codec `none`, `gzip` or a number. `;count=N`, `;size=N` falsify it
    OFFSET:BODY           an entry of Deliver or Deliver2
    Bytes HEX             a frame's bytes after its size
    Size N                only a size
"""

import gzip
import re
import struct
import zlib

OFFSET_TYPES = ["none", "first", "last", "next"]
CODECS = {"none": 0, "gzip": 1}
RESPONSE = 0x8000

# The key, and the fields from the client and from the server. `#` is the correlation id. Other letters are those of
# `struct`, or of `FIELD_WRITERS` and `FIELD_READERS`.
COMMANDS = {
    "DeclarePublisher": (1, "#Bss", "#c"),
    "Publish": (2, "Be", None),
    "Confirm": (3, None, "Bn"),
    "PublishError": (4, None, "Bf"),
    "QuerySequence": (5, "#ss", "#cQ"),
    "DeletePublisher": (6, "#B", "#c"),
    "Subscribe": (7, "#BsoHp", "#c"),
    "Deliver": (8, None, "Bk"),
    "Credit": (9, "BH", "cB"),
    "StoreOffset": (10, "ssQ", None),
    "QueryOffset": (11, "#ss", "#cQ"),
    "Unsubscribe": (12, "#B", "#c"),
    "Create": (13, "#sp", "#c"),
    "Delete": (14, "#s", "#c"),
    "Metadata": (15, "#l", "#m"),
    "MetadataUpdate": (16, None, "cs"),
    "PeerProperties": (17, "#p", "#cp"),
    "SaslHandshake": (18, "#", "#cl"),
    "SaslAuthenticate": (19, "#sy", "#c"),
    "Tune": (20, "II", "II"),
    "Open": (21, "#s", "#cp"),
    "Close": (22, "#Hs", "#c"),
    "Heartbeat": (23, "", ""),
    "Route": (24, "#ss", "#cl"),
    "Partitions": (25, "#s", "#cl"),
    "ConsumerUpdate": (26, "#Ho", "#BB"),
    "Versions": (27, "#v", "#cv"),
    "Stats": (28, "#s", "#ct"),
    "CreateSuperStream": (29, "#sllp", "#c"),
    "DeleteSuperStream": (30, "#s", "#c"),
    "ResolveOffset": (31, "#sop", "#cHQ"),
}
NAMES = {key: name for name, (key, _, _) in COMMANDS.items()}


def sized(kind, word):
    data = word.encode() if isinstance(word, str) else word
    return struct.pack(f">{kind}", -1) if word == "null" else struct.pack(f">{kind}", len(data)) + data


def text(word):
    return sized("h", word)


def array(items):
    return struct.pack(">i", len(items)) + b"".join(items)


def listed(word):
    return word.split(",") if word else []


def message(body):
    return body.removeprefix("raw/").encode() if body.startswith("raw/") else b"\0\x53\x75\xb0" + sized("i", body)


def entry(word):
    number, *value, body = word.split(":")
    head = struct.pack(">Q", int(number)) + b"".join(map(text, value))
    if not (batch := re.fullmatch(r"(\w+)\[(.*)](?:;count=(\d+))?(?:;size=(\d+))?", body)):
        return head + sized("i", message(body))
    codec, bodies, count, size = batch[1], listed(batch[2]), batch[3], batch[4]
    plain = b"".join(sized("i", message(body)) for body in bodies)
    first = 0x80 | int(CODECS.get(codec, codec)) << 4
    return (head + struct.pack(">BHI", first, int(count or len(bodies)), int(size or len(plain)))
            + sized("i", gzip.compress(plain) if codec == "gzip" else plain))


def offset(word):
    if word in OFFSET_TYPES:
        return struct.pack(">H", OFFSET_TYPES.index(word))
    return struct.pack(">Hq", 5, int(word[1:])) if word.startswith("@") else struct.pack(">HQ", 4, int(word))


def rest(words):
    taken, words[:] = words[:], []
    return taken


FIELD_WRITERS = {
    "s": lambda words: text(words.pop(0)),
    "y": lambda words: sized("i", words.pop(0).replace("|", "\0")),
    "l": lambda words: array([text(word) for word in listed(words.pop(0))]),
    "o": lambda words: offset(words.pop(0)),
    "p": lambda words: array([b"".join(map(text, word.split("=", 1))) for word in rest(words)]),
    "e": lambda words: array([entry(word) for word in rest(words)]),
    "v": lambda words: array([struct.pack(">HHH", *map(int, re.split("[:-]", word))) for word in rest(words)]),
}


def encode(words, correlation):
    name, *words = words
    if name == "Size":
        return struct.pack(">I", int(words[0]))
    if name == "Bytes":
        return sized("I", bytes.fromhex("".join(words)))
    key, fields, _ = COMMANDS[name.removesuffix("2").removesuffix("Answer")]
    is_response = name in ("ConsumerUpdate", "CloseAnswer")
    data = struct.pack(">HH", key | RESPONSE * is_response, 2 if name.endswith("2") else 1)
    for field in "#H" if name == "CloseAnswer" else fields:
        if field in FIELD_WRITERS:
            data += FIELD_WRITERS[field](words)
        elif field == "#":
            data += struct.pack(">I", correlation)
        else:
            data += struct.pack(f">{field}", int(words.pop(0).replace("ok", "1"), 0))
    return sized("I", data)


class Fields:
    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, count):
        self.at += count
        if self.at > len(self.data):
            raise ValueError(f"a frame ends too early: {self.data[:60].hex()}")
        return self.data[self.at - count:self.at]

    def number(self, kind):
        return struct.unpack(f">{kind}", self.take(struct.calcsize(f">{kind}")))[0]

    def text(self):
        return self.take(max(0, self.number("h"))).decode()

    def code(self):
        return "ok" if (code := self.number("H")) == 1 else f"0x{code:02x}"

    def each(self, read):
        return [read() for _ in range(self.number("i"))]

    def body(self):
        data = self.take(self.number("I"))
        body = data[8:] if data.startswith(b"\0\x53\x75\xb0") else b"raw/" + data
        body = body.decode(errors="backslashreplace")
        return f"{{{len(body)}*{body[0]}}}" if len(body) > 99 and len(set(body)) == 1 else body

    def metadata(self):
        brokers = dict(self.each(lambda: (self.number("H"), f"{self.text()}:{self.number('I')}")))

        def stream():
            name, code, leader = self.text(), self.code(), self.number("H")
            return ",".join([f"{name}={code}", brokers.get(leader, str(leader)),
                             *self.each(lambda: brokers[self.number("H")])])

        return sorted(self.each(stream))

    def chunk(self):
        header = struct.unpack(">BBHIqQQIIIB3x", self.take(48))
        magic, kind, entries, records, _, _, first, checksum, length, _, _ = header
        if (magic, kind, checksum, length) != (0x50, 0, zlib.crc32(self.data[self.at:]), len(self.data) - self.at):
            raise ValueError(f"a wrong chunk: {header}")
        words, position = [], first
        for _ in range(entries):
            count = 1
            if self.data[self.at] & 0x80:
                codec, count, _ = self.number("B") >> 4 & 7, self.number("H"), self.number("I")
                self.take(self.number("I"))
                words.append(f"{position}:batch(codec={codec},count={count})")
            else:
                words.append(f"{position}:{self.body()}")
            position += count
        if position != first + records:
            raise ValueError(f"a chunk has {position - first} records: {header}")
        return words


FIELD_READERS = {
    "c": lambda fields: [fields.code()],
    "s": lambda fields: [fields.text()],
    "l": lambda fields: fields.each(fields.text),
    "n": lambda fields: fields.each(lambda: str(fields.number("Q"))),
    "f": lambda fields: fields.each(lambda: f"{fields.number('Q')}={fields.code()}"),
    "p": lambda fields: sorted(fields.each(lambda: f"{fields.text()}={fields.text()}")),
    "t": lambda fields: sorted(fields.each(lambda: f"{fields.text()}={fields.number('q')}")),
    "v": lambda fields: fields.each(lambda: "{}:{}-{}".format(*(fields.number("H") for _ in range(3)))),
    "m": Fields.metadata,
    "k": Fields.chunk,
}


def decode(data):
    """The words and the correlation id of a frame without its size."""
    fields = Fields(data)
    key, version = fields.number("H"), fields.number("H")
    name, correlation = NAMES[key & ~RESPONSE], None
    words, layout = [name], COMMANDS[name][2]
    if (name, version) == ("Deliver", 2):
        words, layout = ["Deliver2"], "BQk"
    elif name == "Close":
        words, layout = (["Close"], "#c") if key & RESPONSE else (["CloseRequest"], "#cs")
    for field in layout:
        if field == "#":
            correlation = fields.number("I")
        # An error may lack the remaining fields.
        elif fields.at < len(data):
            words += FIELD_READERS[field](fields) if field in FIELD_READERS else [str(fields.number(field))]
    if fields.at < len(data):
        words.append(f"and {data[fields.at:].hex()}")
    return words, correlation
