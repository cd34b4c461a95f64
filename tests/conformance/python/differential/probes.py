"""The least of each protocol that shows whether a login works, and what it may do.

A probe gets a connection, a login or `None`, and the options of its step. It answers `allowed`, `refused` if the login
fails, or `denied` if the request in `do=VERB:NAME` fails. With `show=WHAT`, it answers with that value instead of
`allowed`. A connection that ends before the login is complete counts as `refused`.
"""

import base64
import hmac
import http.client
import json
import re
import struct
import time
import uuid
from collections.abc import Callable

from link import Link, Options, basic

Login = tuple[str, str] | None
ALLOWED, REFUSED, DENIED = "allowed", "refused", "denied"


def sized(data: str | bytes, width: int) -> bytes:
    data = data.encode() if isinstance(data, str) else data
    return len(data).to_bytes(width) + data


def request(options: Options, default: str = "") -> tuple[str, str]:
    verb, _, name = options.get("do", default).partition(":")
    return verb, name


def sasl(login: Login, options: Options) -> tuple[str, bytes]:
    """The mechanism, which the option of that name can choose, and its response."""
    mechanism = options.get("mechanism", "PLAIN" if login else "ANONYMOUS")
    if login and mechanism == "AMQPLAIN":
        fields = zip(["LOGIN", "PASSWORD"], login, strict=True)
        return mechanism, b"".join(sized(name, 1) + b"S" + sized(value, 4) for name, value in fields)
    return mechanism, "\0".join(["", *login]).encode() if login else b""


def amqp(link: Link, login: Login, options: Options) -> str:
    """Takes `vhost`, and `do=declare:QUEUE`, `find:QUEUE`, `get:QUEUE` or `publish:EXCHANGE`."""
    def send(kind: int, channel: int, payload: bytes) -> None:
        link.send(struct.pack(">BH", kind, channel) + sized(payload, 4) + b"\xce")

    def method(channel: int, number: tuple[int, int], fields: bytes = b"") -> None:
        send(1, channel, struct.pack(">HH", *number) + fields)

    def answer() -> tuple[tuple[int, ...], bytes]:
        kind, _, size = struct.unpack(">BHI", link.read(7))
        if kind != 1:
            raise ConnectionError("this is no method")
        payload = link.read(size + 1)
        if payload[:4] == struct.pack(">HH", 10, 50):
            raise ConnectionError("the server closes the connection")
        return struct.unpack(">HH", payload[:4]), payload[4:-1]

    link.send(b"AMQP\0\0\x09\x01")
    answer()
    mechanism, response = sasl(login, options)
    wishes = sized("capabilities", 1) + b"F" + sized(sized("authentication_failure_close", 1) + b"t\1", 4)
    method(0, (10, 11), sized(wishes, 4) + sized(mechanism, 1) + sized(response, 4) + sized("en_US", 1))
    method(0, (10, 31), answer()[1][:6] + bytes(2))
    method(0, (10, 40), sized(options.get("vhost", "/"), 1) + bytes(2))
    answer()
    verb, name = request(options)
    if not verb:
        return ALLOWED
    method(1, (20, 10), b"\0")
    answer()
    named = bytes(2) + sized(name, 1)
    if verb == "publish":
        method(1, (85, 10), b"\0")
        answer()
        method(1, (60, 40), named + sized(options.get("key", ""), 1) + b"\0")
        send(2, 1, struct.pack(">HHQH", 60, 0, 0, 0))
    elif verb == "get":
        method(1, (60, 70), named + b"\1")
    else:
        method(1, (50, 10), named + {"find": b"\1", "declare": b"\2"}[verb] + bytes(4))
    number, fields = answer()
    code = int.from_bytes(fields[:2])
    return {403: DENIED, 404: "not found"}.get(code, f"error {code}") if number == (20, 40) else ALLOWED


def amqp10(link: Link, login: Login, options: Options) -> str:
    """`mechanism=none` skips SASL."""
    def send(kind: int, code: int, *fields: bytes) -> None:
        body = bytes([0, 0x53, code, 0xC0]) + sized(bytes([len(fields)]) + b"".join(fields), 1)
        link.send(struct.pack(">IBBH", len(body) + 8, 2, kind, 0) + body)

    def expect(code: int) -> bytes:
        while len(frame := link.read(int.from_bytes(link.read(4)) - 4)) == 4:
            pass
        if frame[6] != code:
            raise ConnectionError("another frame")
        return frame[7:]

    def greet(header: bytes) -> None:
        link.send(header)
        if link.read(8) != header:
            raise ConnectionError("another protocol")

    mechanism, response = sasl(login, options)
    if mechanism != "none":
        greet(b"AMQP\3\1\0\0")
        expect(0x40)
        send(1, 0x41, b"\xa3" + sized(mechanism, 1), b"\xa0" + sized(response, 1))
        outcome = expect(0x44)
        if outcome[4 if outcome[0] == 0xC0 else 10] != 0:
            return REFUSED
    greet(b"AMQP\0\1\0\0")
    send(0, 0x10, b"\xa1" + sized(uuid.uuid4().hex, 1))
    expect(0x10)
    send(0, 0x11, b"\x40", b"\x43", b"\x52\x64", b"\x52\x64")
    expect(0x11)
    return ALLOWED


def stomp(link: Link, login: Login, options: Options) -> str:
    """Takes `vhost`, `connect=no`, and `do=send:TO`, `subscribe:TO`, or `echo:TO` with a header in `show`."""
    def ask(command: str, headers: Options) -> tuple[str, Options]:
        link.send("".join([command, "\n", *(f"{name}:{value}\n" for name, value in headers.items()), "\n\0"]).encode())
        command, *lines = link.read_until(b"\0").decode().lstrip("\n").split("\n\n")[0].split("\n")
        return command, dict(line.partition(":")[::2] for line in lines)

    if options.get("connect") != "no":
        headers = {"accept-version": "1.2"} | ({"host": options["vhost"]} if "vhost" in options else {})
        if ask("CONNECT", headers | ({"login": login[0], "passcode": login[1]} if login else {}))[0] != "CONNECTED":
            return REFUSED
    verb, name = request(options)
    if not verb:
        return ALLOWED
    name = name.replace("*", uuid.uuid4().hex)
    try:
        answer = ask("SUBSCRIBE" if verb == "subscribe" else "SEND", {"destination": name, "id": "1", "receipt": "1"})
        if verb == "echo" and answer[0] != "ERROR":
            return ask("SUBSCRIBE", {"destination": name, "id": "1"})[1].get(options["show"], "missing")
    except ConnectionError:
        return DENIED
    return DENIED if answer[0] == "ERROR" else ALLOWED


def mqtt(link: Link, login: Login, options: Options) -> str:
    """Version 3.1.1. Takes the client's `id`, and `do=publish:TOPIC` or `subscribe:TOPIC`."""
    def ask(kind: int, body: bytes) -> bytes:
        link.send(bytes([kind]) + sized(body, 1))
        return link.read(link.read(2)[1])

    fields = [options.get("id", uuid.uuid4().hex[:20]), *(login or [])]
    head = sized("MQTT", 2) + bytes([4, 0xC2 if login else 2, 0, 0])
    if ask(0x10, head + b"".join(sized(field, 2) for field in fields)) != b"\0\0":
        return REFUSED
    verb, name = request(options)
    try:
        if verb == "publish":
            ask(0x32, sized(name, 2) + b"\0\1")
        elif verb and ask(0x82, b"\0\1" + sized(name, 2) + b"\0")[-1] == 0x80:
            return DENIED
    except ConnectionError:
        return "disconnected"
    return ALLOWED


def stream(link: Link, login: Login, options: Options) -> str:
    """`show=address` answers with the host and the port that the server advertises."""
    def answer() -> bytes:
        if (size := int.from_bytes(link.read(4))) > 1 << 16:
            raise ConnectionError("this is no frame")
        return link.read(size)

    def ask(key: int, fields: bytes) -> bytes:
        link.send(sized(struct.pack(">HHI", key, 1, 1) + fields, 4))
        if (frame := answer())[8:10] != b"\0\1":
            raise ConnectionError("an error code")
        return frame[10:]

    mechanism, response = sasl(login, options)
    ask(17, bytes(4))
    ask(18, b"")
    ask(19, sized(mechanism, 2) + sized(response, 4))
    link.send(sized(answer()[:8] + bytes(4), 4))
    rest, texts = ask(21, sized(options.get("vhost", "/"), 2))[4:], []
    while rest:
        end = 2 + int.from_bytes(rest[:2])
        texts.append(rest[2:end].decode())
        rest = rest[end:]
    found = dict(zip(texts[::2], texts[1::2], strict=True))
    return f"{found['advertised_host']}:{found['advertised_port']}" if "show" in options else ALLOWED


def openwire(link: Link, login: Login, options: Options) -> str:
    """Version 12, with the loose encoding and without a cache."""
    def text(value: str | None) -> bytes:
        return b"\0" if value is None else b"\1" + sized(value, 2)

    def command() -> int:
        if (size := int.from_bytes(link.read(4))) > 1 << 16:
            raise ConnectionError("this is no command")
        return link.read(size)[0]

    link.send(sized(b"\1ActiveMQ" + (12).to_bytes(4) + b"\1" + sized(bytes(4), 4), 4))
    command()
    (user, password), name = login or (None, None), uuid.uuid4().hex
    fields = b"\1\x78" + text(f"ID:{name}") + text(name) + text(password) + text(user) + bytes(7)
    link.send(sized(b"\3" + struct.pack(">I?", 1, True) + fields, 4))
    response, exception_response, connection_error = 30, 31, 16
    while (kind := command()) not in (response, exception_response, connection_error):
        pass
    return ALLOWED if kind == response else REFUSED


def web(link: Link, login: Login, options: Options) -> str:
    """Answers with the status. Takes `path`, `method`, `body` and `header=NAME:VALUE`. `show` names fields of the
    JSON answer, which may be a list, or one header with a colon after it."""
    headers = {"Content-Type": "application/json", "Origin": f"http://{link.host}:{link.port}"}
    headers |= {"Authorization": basic(":".join(login))} if login else {}
    headers |= [options["header"].partition(":")[::2]] if "header" in options else []
    connection = http.client.HTTPConnection(link.host, link.port)
    connection.sock = link.socket
    try:
        path = options.get("path", "/api/whoami")
        connection.request(options.get("method", "GET"), path, options.get("body"), headers)
        answer = connection.getresponse()
        text = answer.read()
    except http.client.HTTPException as error:
        raise ConnectionError("this is no HTTP") from error
    shown = options.get("show", "")
    if shown.endswith(":"):
        return f"{answer.status} {answer.getheader(shown[:-1], 'missing')}"
    if answer.status != 200 or not shown:
        return str(answer.status)
    rows = found if isinstance(found := json.loads(text), list) else [found]
    values = [[row.get(name) for name in shown.split(",")] for row in rows]
    words = ["/".join("+".join(sorted(it)) if isinstance(it, list) else str(it) for it in row) for row in values]
    return " ".join(["200", *sorted(words)])


def jolokia(link: Link, login: Login, options: Options) -> str:
    """Jolokia refuses by its status in JSON, and the web server by that of HTTP."""
    found = web(link, login, {"path": "/api/jolokia/version", "show": "status"} | options)
    return {"200 200": ALLOWED, "200 403": DENIED, "403": DENIED, "401": REFUSED}.get(found, found)


def remoting(link: Link, login: Login, options: Options) -> str:
    """Takes `do=send:TOPIC` or `pull:TOPIC`, or else a `code` with `fields` in JSON and a `body`.
    RocketMQ has one code for a wrong login and a missing right, so both are `refused`."""
    verb, name = request(options, "send:orders")
    code, fields = {
        "send": (310, {"a": "shop", "b": name, "c": "TBW102", "d": 1, "e": 0, "f": 0, "g": 1, "h": 0, "i": ""}),
        "pull": (11, {"consumerGroup": options.get("group", "billing"), "topic": name, "queueId": 0, "queueOffset": 0,
                      "maxMsgNums": 1, "sysFlag": 4, "commitOffset": 0, "suspendTimeoutMillis": 0, "subscription": "*",
                      "subVersion": 0, "expressionType": "TAG"}),
    }[verb]
    if "code" in options:
        code, fields = int(options["code"]), json.loads(options.get("fields", "{}"))
    body = options.get("body", "x" if code == 310 else "").encode()
    texts = {key: str(value) for key, value in fields.items()}
    if login:
        texts["AccessKey"] = login[0]
        signed = "".join(texts[key] for key in sorted(texts)).encode() + body
        texts["Signature"] = base64.b64encode(hmac.digest(login[1].encode(), signed, "sha1")).decode()
    header = {"code": code, "extFields": texts, "flag": 0, "language": "JAVA", "opaque": 1, "version": 407}
    link.send(sized(sized(json.dumps(header), 4) + body, 4))
    if (size := int.from_bytes(link.read(4))) > 1 << 20:
        raise ConnectionError("this is no frame")
    frame = link.read(size)
    end = 4 + int.from_bytes(frame[1:4])
    answer = json.loads(frame[4:end])
    if "show" in options and answer["code"] == 0:
        return " ".join(re.findall(r'\b0"?:"([^"]+)"', frame[end:].decode()))
    # Version 4 refuses with its code for any error.
    if "AclException" in answer.get("remark", ""):
        return REFUSED
    known = {0: ALLOWED, 19: ALLOWED, 16: REFUSED, 17: "no such topic", 26: "no such group"}
    return known.get(answer["code"], f"error {answer['code']}")


def grpc(link: Link, login: Login, options: Options) -> str:
    """Asks for the route of a topic, which need not exist."""
    def field(number: int, data: str | bytes) -> bytes:
        return bytes([number << 3 | 2]) + sized(data, 1)

    def frame(kind: int, flags: int, stream_id: int, data: bytes) -> bytes:
        return len(data).to_bytes(3) + struct.pack(">BBI", kind, flags, stream_id) + data

    address = field(1, link.host) + bytes([16, link.port & 127 | 128, link.port >> 7])
    query = field(1, field(2, options.get("topic", "orders"))) + field(2, b"\x08\x01" + field(2, address))
    now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    headers = {":method": "POST", ":scheme": "http", ":path": "/apache.rocketmq.v2.MessagingService/QueryRoute",
               ":authority": link.host, "content-type": "application/grpc", "te": "trailers",
               "x-mq-client-id": "probe", "x-mq-language": "JAVA", "x-mq-date-time": now}
    if login:
        signature = hmac.digest(login[1].encode(), now.encode(), "sha1").hex().upper()
        headers["authorization"] = (f"MQv2-HMAC-SHA1 Credential={login[0]}, SignedHeaders=x-mq-date-time, "
                                    f"Signature={signature}")
    block = b"".join(b"\0" + sized(name, 1) + sized(value, 1) for name, value in headers.items())
    link.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, b"") + frame(1, 4, 1, block)
              + frame(0, 1, 1, b"\0" + sized(query, 4)))
    while True:
        size, kind, flags = int.from_bytes(link.read(3)), *link.read(6)[:2]
        data = link.read(size)
        if kind == 0 and data:
            status = data[data.index(8, 7) + 1:][:3]
            code = sum((byte & 127) << 7 * at for at, byte in enumerate(status))
            return {20000: ALLOWED, 40402: ALLOWED, 40100: REFUSED, 40300: REFUSED}.get(code, f"error {code}")
        if kind in (3, 7) or kind == 1 and flags & 1:
            return REFUSED


# With the usual port of each.
PROBES: dict[str, tuple[Callable[[Link, Login, Options], str], int]] = {
    "amqp": (amqp, 5672),
    "amqp10": (amqp10, 5672),
    "stomp": (stomp, 61613),
    "mqtt": (mqtt, 1883),
    "stream": (stream, 5552),
    "openwire": (openwire, 61616),
    "http": (web, 15672),
    "jolokia": (jolokia, 8161),
    "remoting": (remoting, 10911),
    "grpc": (grpc, 8081),
}
