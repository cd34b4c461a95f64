"""The rows of `widths.py` for RocketMQ's remoting protocol."""

import json
import socket
import struct
import time

from client import Fields
from nodes import Nodes, fresh, groups, numbers, row

CREATE_TOPIC, LOCK_QUEUES, PULL, QUERY, SEND = 17, 41, 11, 12, 310
# Success, no new message, and no message that matches.
FINE = (0, 19, 20)


def request(code: int, body: bytes = b"", **fields: str | int) -> bytes:
    texts = {key: str(it) for key, it in fields.items()}
    header = {"code": code, "extFields": texts, "flag": 0, "language": "JAVA", "opaque": next(numbers), "version": 407}
    encoded = json.dumps(header).encode()
    return struct.pack(">II", 4 + len(encoded) + len(body), len(encoded)) + encoded + body


def send(topic: str, properties: Fields) -> bytes:
    text = "".join(f"{key}\1{it}\2" for key, it in {"UNIQ_KEY": f"{next(numbers):032X}", **properties}.items())
    return request(SEND, bytes(1024), a="p", b=topic, c="TBW102", d=4, e=0, f=0, g=int(time.time() * 1000), h=0, i=text)


class Remoting:
    def __init__(self, nodes: Nodes) -> None:
        self.socket = nodes.stack.enter_context(socket.create_connection(("127.0.0.1", 10911)))
        self.input = nodes.stack.enter_context(self.socket.makefile("rb"))

    def answer(self) -> dict[str, str]:
        total, length = struct.unpack(">II", self.input.read(8))
        header = json.loads(self.input.read(total - 4)[:length & 0xFFFFFF])
        if not header["flag"] & 1:
            return self.answer()
        if header["code"] not in FINE:
            raise ConnectionError(header)
        return dict(header.get("extFields") or {})

    def call(self, code: int, body: bytes = b"", **fields: str | int) -> dict[str, str]:
        self.socket.sendall(request(code, body, **fields))
        return self.answer()

    def topic(self, properties: list[Fields], queues: int = 1) -> str:
        """A new topic, with a message for each set of properties in its first queue."""
        self.call(
            CREATE_TOPIC, topic=(name := fresh()), defaultTopic="TBW102", readQueueNums=queues, writeQueueNums=queues,
            perm=6, topicFilterType="SINGLE_TAG", topicSysFlag=0, order="false",
        )
        for part in groups([send(name, it) for it in properties]):
            self.socket.sendall(b"".join(part))
            for _ in part:
                self.answer()
        return name

    def pull_all(self, topic: str, count: int, expression: str = "*", kind: str = "TAG") -> None:
        offset = 0
        while offset < count:
            answer = self.call(
                PULL, consumerGroup="g", topic=topic, queueId=0, queueOffset=offset, maxMsgNums=32, sysFlag=4,
                commitOffset=0, suspendTimeoutMillis=0, subscription=expression, subVersion=0, expressionType=kind,
            )
            offset = int(answer["nextBeginOffset"])


@row(1000)
def remoting(nodes: Nodes, n: int) -> None:
    """n messages are sent, and pulled"""
    client = Remoting(nodes)
    with nodes.costs(n):
        client.pull_all(client.topic([{}] * n), n)


@row(1000, "remoting")
def sql(nodes: Nodes, n: int) -> None:
    """a message that an SQL92 filter looks at, in a topic of n; one in 100 matches"""
    client = Remoting(nodes)
    name = client.topic([{"region": f"r{i % 100}", "price": i} for i in range(n)])
    with nodes.costs(n):
        client.pull_all(name, n, "region = 'r7' AND price > 3", "SQL92")


@row(10)
def orderly(nodes: Nodes, n: int) -> None:
    """an orderly consumer renews its locks on n queues"""
    client = Remoting(nodes)
    name = client.topic([], n)
    queues = [{"topic": name, "brokerName": "broker-a", "queueId": i} for i in range(n)]
    locks = json.dumps({"consumerGroup": "g", "clientId": "c", "mqSet": queues}).encode()
    with nodes.costs(200):
        for _ in range(200):
            client.call(LOCK_QUEUES, locks)


@row(2000)
def query_key(nodes: Nodes, n: int) -> None:
    """one of n recent messages is found by its key"""
    client = Remoting(nodes)
    name = client.topic([{"KEYS": f"k{i}"} for i in range(n)])
    time.sleep(1)
    with nodes.costs(20):
        for i in range(20):
            client.call(QUERY, topic=name, key=f"k{i * 97 % n}", maxNum=32, beginTimestamp=0, endTimestamp=1 << 62)
