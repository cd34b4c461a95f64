"""A pika client whose queue is replayed in a cluster. It executes one line at a time, and prints READY after each.

`originals QUEUE COUNT HOST...` sends and consumes messages. `copies REPLAY` expects them again, in order and marked.
An election may interrupt any step, so it is repeated until it succeeds.
"""

import contextlib
import sys
import time
from collections.abc import Callable, Iterator

import pika
from pika.adapters.blocking_connection import BlockingChannel

FAILURES = (pika.exceptions.AMQPError, pika.adapters.utils.connection_workflow.AMQPConnectorException, OSError)


class Client:
    """Remembers the messages in the order of their first arrival."""

    def __init__(self, queue: str, count: int, hosts: list[str]) -> None:
        credentials = pika.PlainCredentials("ann", "sesame")
        self.hosts = [pika.ConnectionParameters(host, credentials=credentials, socket_timeout=5) for host in hosts]
        self.queue = queue
        self.count = count
        self.sent = 0
        self.replay = 0
        self.received: dict[bytes, None] = {}

    def repeat(self, step: Callable[[BlockingChannel], None]) -> None:
        while True:
            with contextlib.suppress(*FAILURES), pika.BlockingConnection(self.hosts) as connection:
                step(connection.channel())
                return
            time.sleep(0.1)

    def waiting(self, channel: BlockingChannel) -> Iterator[tuple[int, pika.BasicProperties, bytes]]:
        while (got := channel.basic_get(self.queue))[0] is not None:
            yield got[0].delivery_tag, got[1], got[2]

    def originals(self, channel: BlockingChannel) -> None:
        channel.confirm_delivery()
        channel.queue_declare(self.queue, durable=True)
        while self.sent < self.count:
            properties = pika.BasicProperties(delivery_mode=2, expiration="600000", headers={"number": self.sent})
            channel.basic_publish("", self.queue, str(self.sent), properties)
            self.sent += 1
        for tag, properties, body in self.waiting(channel):
            assert "TROIKA_REPLAY" not in properties.headers, properties
            self.received[body] = None
            channel.basic_ack(tag)

    def copies(self, channel: BlockingChannel) -> None:
        copies: dict[bytes, None] = {}
        for _, properties, body in self.waiting(channel):
            assert properties.headers == {"number": int(body), "TROIKA_REPLAY": self.replay}, properties
            assert properties.expiration is None, properties
            copies[body] = None
        assert list(copies) == list(self.received), list(copies)


def main() -> None:
    _, queue, count, *hosts = sys.stdin.readline().split()
    client = Client(queue, int(count), hosts)
    client.repeat(client.originals)
    print("READY")
    client.replay = int(sys.stdin.readline().split()[1])
    client.repeat(client.copies)
    print("READY")
    sys.stdin.read()


main()
