"""MQTT's packets as lists of words, such as `PUBLISH a/b hello qos=1 retain id=7 content-type=text`.

The encoder checks nothing. `%00` in a word is that byte, and `<500>` is a text of that length.
"""

import io
import re
from urllib.parse import quote, unquote_to_bytes

KINDS = ("RESERVED CONNECT CONNACK PUBLISH PUBACK PUBREC PUBREL PUBCOMP SUBSCRIBE SUBACK UNSUBSCRIBE UNSUBACK PINGREQ "
         "PINGRESP DISCONNECT AUTH").split()
LEVELS = {"3.1": 3, "3.1.1": 4, "5": 5}

# The identifier and the type of each property. A number is the size of an integer.
PROPERTIES = {
    "format": (1, 1), "expiry": (2, 4), "content-type": (3, "text"), "response-topic": (8, "text"),
    "correlation": (9, "text"), "subscription": (11, "variable"), "session-expiry": (17, 4),
    "assigned-id": (18, "text"), "server-keep-alive": (19, 2), "auth-method": (21, "text"), "auth-data": (22, "text"),
    "problem-information": (23, 1), "delay": (24, 4), "wants-response-information": (25, 1),
    "response-information": (26, "text"), "server-reference": (28, "text"), "reason": (31, "text"),
    "receive-maximum": (33, 2), "alias-maximum": (34, 2), "alias": (35, 2), "maximum-qos": (36, 1),
    "retain-available": (37, 1), "property": (38, "pair"), "maximum-size": (39, 4), "wildcards-available": (40, 1),
    "identifiers-available": (41, 1), "shared-available": (42, 1),
}
NAMES = {number: (name, kind) for name, (number, kind) in PROPERTIES.items()}
SUBSCRIPTION_OPTIONS = {"no-local": 4, "as-published": 8, "retained-if-new": 16, "no-retained": 32}


def raw(word):
    return unquote_to_bytes(re.sub(r"<(\d+)>", lambda size: "x" * int(size[1]), word))


def shown(data):
    return re.sub(r"x{100,}", lambda run: f"<{len(run[0])}>", quote(data, safe="/$+#*:"))


def text(word):
    data = raw(word)
    return len(data).to_bytes(2, "big") + data


def variable(number):
    return bytes([number]) if number < 128 else bytes([number % 128 + 128]) + variable(number // 128)


def properties(words, prefix=""):
    out = b""
    for name, _, value in (word.removeprefix(prefix).partition("=") for word in words if word.startswith(prefix)):
        if name in PROPERTIES:
            number, kind = PROPERTIES[name]
            out += bytes([number])
            if kind == "variable":
                out += variable(int(value))
            elif kind == "pair":
                out += b"".join(map(text, value.split(":")))
            else:
                out += text(value) if kind == "text" else int(value).to_bytes(kind, "big")
    return variable(len(out)) + out


def connect(words, fields, version):
    will, kept = "will" in fields, "kept" in fields
    flags = (2 * (not kept and "resume" not in fields) + 4 * will + 8 * int(fields.get("will-qos", 0))
             + 32 * ("will-retain" in fields) + 64 * ("password" in fields) + 128 * ("user" in fields))
    out = text(fields.get("protocol", "MQIsdp" if version == "3.1" else "MQTT"))
    out += bytes([int(fields.get("level", LEVELS[version])), int(fields.get("flags", str(flags)), 0)])
    out += int(fields.get("keep-alive", 0)).to_bytes(2, "big")
    if version == "5":
        out += properties(words + ["session-expiry=600"] * kept)
    out += text(fields["client"])
    if will:
        out += properties(words, "will-") * (version == "5") + text(fields["will"]) + text("gone")
    return out + b"".join(text(fields[name]) for name in ("user", "password") if name in fields)


def subscription(word):
    """`a/b,1,no-local` has the QoS and the options."""
    topic_filter, qos, *options = word.split(",")
    return text(topic_filter) + bytes([int(qos) + sum(SUBSCRIPTION_OPTIONS[option] for option in options)])


def encode(words, version):
    """`header=` replaces the first byte, and `bytes 30ff` is sent as it is."""
    kind, *words = words
    if kind == "bytes":
        return bytes.fromhex("".join(words))
    fields = {name: value for name, _, value in (word.partition("=") for word in words)}
    plain = [word for word in words if "=" not in word]
    identifier = int(fields.get("id", 1)).to_bytes(2, "big")
    more = properties(words) * (version == "5")
    code = bytes([int(fields.get("code", "0"), 0)]) + more if version == "5" else b""
    # The shortest forms of an acknowledgement.
    code = code.rstrip(b"\0") if len(more) == 1 else code
    flags, body = 2 * (kind in ("PUBREL", "SUBSCRIBE", "UNSUBSCRIBE")), b""
    if kind == "CONNECT":
        body = connect(words, fields, version)
    elif kind == "PUBLISH":
        qos = int(fields.get("qos", 0))
        flags = 8 * ("dup" in fields) + 2 * qos + ("retain" in fields)
        body = text(plain[0]) + identifier * (qos > 0) + more + raw(plain[1])
    elif kind == "SUBSCRIBE":
        body = identifier + more + b"".join(map(subscription, plain))
    elif kind == "UNSUBSCRIBE":
        body = identifier + more + b"".join(map(text, plain))
    elif kind.startswith("PUB"):
        body = identifier + code
    elif kind in ("DISCONNECT", "AUTH"):
        body = code
    first = int(fields["header"], 0) if "header" in fields else 16 * KINDS.index(kind) + flags
    return bytes([first]) + variable(len(body)) + body


class Reader(io.BytesIO):
    def number(self, size):
        data = self.read(size)
        if len(data) < size:
            raise EOFError
        return int.from_bytes(data, "big")

    def variable(self):
        low = self.number(1)
        return low if low < 128 else low - 128 + 128 * self.variable()

    def text(self):
        return shown(self.read(self.number(2)))

    def pair(self):
        return f"{self.text()}:{self.text()}"

    def has_more(self):
        return self.tell() < len(self.getbuffer())

    def properties(self):
        part, words = Reader(self.read(self.variable()) if self.has_more() else b""), []
        while part.has_more():
            name, kind = NAMES[part.number(1)]
            words.append(f"{name}={part.number(kind) if isinstance(kind, int) else getattr(part, kind)()}")
        return words

    def code(self):
        code = self.number(1) if self.has_more() else 0
        return [f"code={shown_code(code)}"] * (code > 0)


def shown_code(code):
    return str(code) if code < 10 else f"0x{code:X}"


def decode(data, version):
    """Returns the words of the first packet and its size, or None if it is incomplete."""
    head = Reader(data)
    try:
        first, size = head.number(1), head.variable()
    except EOFError:
        return None
    if head.tell() + size > len(data):
        return None
    kind, body = KINDS[first // 16], Reader(head.read(size))
    more = body.properties if version == "5" else list
    if kind == "PUBLISH":
        qos, topic = first // 2 % 4, body.text()
        words = [f"qos={qos}", f"id={body.number(2)}"] if qos else []
        words += ["retain"] * (first % 2) + ["dup"] * (first // 8 % 2) + more()
        words = [topic, shown(body.read()), *words]
    elif kind == "CONNACK":
        words = ["present"] * body.number(1) + body.code() + more()
    elif kind.endswith("SUBACK"):
        words = [f"id={body.number(2)}", *more()]
        words = [shown_code(code) for code in body.read()] + words
    else:
        words = ([f"id={body.number(2)}"] if kind.startswith("PUB") else []) + body.code() + more()
    if kind != "PUBLISH" and first % 16 != 2 * (kind == "PUBREL"):
        words.append(f"header={first}")
    return [kind, *words, *["trailing-bytes"] * body.has_more()], head.tell()
