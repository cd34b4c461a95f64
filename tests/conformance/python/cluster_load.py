"""pika's part of a cluster's load: a queue with confirms, whose consumer acknowledges in transactions.

The harness's `cluster/load.rs` describes the dialogue.
"""

import contextlib
import datetime
import itertools
import random
import sys
import threading
import time

import pika
from scenario import run

TIMEOUT_S = 3
BATCH = 2

draining = threading.Event()


class Flow:
    """The publisher and the consumer of one queue."""

    def __init__(self, s, way):
        self.queue = f"pika-{way}"
        self.records = s.args["records"]
        self.pause_s = int(s.args["pause_ms"]) / 1000
        self.next = 1
        credentials = pika.PlainCredentials("ann", "sesame")
        self.addresses = [
            pika.ConnectionParameters(host, credentials=credentials, heartbeat=1, stack_timeout=TIMEOUT_S)
            for host in s.args[way].split(",")
        ]

    def start(self, role, work):
        thread = threading.Thread(target=self.repeat, args=(f"{self.records}/{self.queue}.{role}", work), daemon=True)
        thread.start()
        return thread

    def repeat(self, path, work):
        with open(path, "a", buffering=1) as record, open(f"{path}.errors", "a", buffering=1) as errors:
            while True:
                try:
                    with self.connect() as connection:
                        channel = connection.channel()
                        channel.queue_declare(self.queue, durable=True)
                        work(channel, record)
                    return
                except Exception as failure:
                    errors.write(f"{datetime.datetime.now(datetime.timezone.utc).isoformat()} {failure!r}\n")
                    time.sleep(self.pause_s)

    @contextlib.contextmanager
    def connect(self):
        connection = pika.BlockingConnection(random.sample(self.addresses, len(self.addresses)))
        try:
            yield connection
        finally:
            with contextlib.suppress(pika.exceptions.AMQPError):
                connection.close()

    def publish(self, channel, record):
        channel.confirm_delivery()
        record.write(f"s {self.next}\n")
        while True:
            time.sleep(self.pause_s)
            number, self.next = self.next, self.next + 1
            channel.basic_publish("", self.queue, f"{number:<100}", pika.BasicProperties(delivery_mode=2))
            record.write(f"c {number}\n")
            if draining.is_set():
                return

    def consume(self, channel, record):
        channel.tx_select()
        channel.basic_qos(prefetch_count=4 * BATCH)
        deliveries = channel.consume(self.queue, exclusive=True, inactivity_timeout=0.3)
        while True:
            numbers = []
            for method, _, body in itertools.islice(deliveries, BATCH):
                if method is None:
                    break
                numbers.append(int(body))
                record.write(f"d {numbers[-1]} {int(method.redelivered)}\n")
                channel.basic_ack(method.delivery_tag)
            channel.tx_commit()
            record.write("".join(f"a {number}\n" for number in numbers))


def load(s):
    flows = [Flow(s, way) for way in s.args["ways"].split(",")]
    publishers = [flow.start("published", flow.publish) for flow in flows]
    for flow in flows:
        flow.start("consumed", flow.consume)
    if not sys.stdin.readline():
        return
    draining.set()
    for publisher in publishers:
        publisher.join()
    print("READY", flush=True)
    sys.stdin.readline()


run(load)
