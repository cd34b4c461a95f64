"""A pika client of a cluster that was built as RabbitMQ's guides say.

Its arguments are hosts; it uses the first that works. It executes one line at a time, and prints READY after each:
`publish` confirms some messages, `spread` checks that new connections reach all nodes, `check` consumes everything.
"""

import base64
import contextlib
import json
import sys
import time
import urllib.request
from collections.abc import Callable

import pika

QUEUE = "ha.orders"
USER, PASSWORD = "app", "PASSWORD"
BATCH = 20
TIMEOUT_S = 5
FAILURES = (pika.exceptions.AMQPError, pika.adapters.utils.connection_workflow.AMQPConnectorException, OSError)


class Client:
    """Connects again after each failure."""

    def __init__(self, hosts: list[str]) -> None:
        credentials = pika.PlainCredentials(USER, PASSWORD)
        self.hosts = [
            pika.ConnectionParameters(host, credentials=credentials, heartbeat=TIMEOUT_S, socket_timeout=TIMEOUT_S)
            for host in hosts
        ]
        self.channel = self.connect()
        self.sent = 0
        self.confirmed: set[int] = set()
        self.received: set[int] = set()

    def connect(self) -> pika.adapters.blocking_connection.BlockingChannel:
        while True:
            with contextlib.suppress(*FAILURES):
                channel = pika.BlockingConnection(self.hosts).channel()
                channel.confirm_delivery()
                channel.queue_declare(QUEUE, durable=True)
                return channel
            time.sleep(0.1)

    def repeat(self, step: Callable[[], bool]) -> None:
        """Repeats a step until it returns True."""
        while True:
            try:
                if step():
                    return
            except FAILURES:
                self.channel = self.connect()

    def publish(self) -> bool:
        self.sent += 1
        self.channel.basic_publish("", QUEUE, str(self.sent), pika.BasicProperties(delivery_mode=2))
        self.confirmed.add(self.sent)
        return len(self.confirmed) % BATCH == 0

    def receive(self) -> bool:
        method, _, body = self.channel.basic_get(QUEUE)
        if method is not None:
            self.received.add(int(body))
            self.channel.basic_ack(method.delivery_tag)
        return method is None

    def spread(self) -> bool:
        channels = [self.connect() for _ in range(6)]
        request = urllib.request.Request(f"http://{self.hosts[0].host}:15672/api/connections")
        request.add_header("Authorization", "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode())
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_S) as answer:
            nodes = {connection["node"] for connection in json.load(answer)}
        for channel in channels:
            channel.connection.close()
        return nodes == {"rabbit@node1", "rabbit@node2", "rabbit@node3"}


def main() -> None:
    client = Client(sys.argv[1:])
    steps = {"publish": client.publish, "spread": client.spread, "check": client.receive}
    for line in sys.stdin:
        client.repeat(steps[line.strip()])
        if line.strip() == "check":
            assert client.confirmed, "nothing was published"
            assert client.confirmed <= client.received, f"lost: {sorted(client.confirmed - client.received)}"
        print("READY")


main()
