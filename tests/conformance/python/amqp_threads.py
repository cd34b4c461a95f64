"""The newer connection class of `pika`, used by several threads. Its log must hold no warning."""

import logging
import queue
import threading

import pika

from scenario import run
from timeouts import ANSWER_S


class Collector(logging.Handler):
    def __init__(self):
        super().__init__(logging.WARNING)
        self.lines = []

    def emit(self, record):
        self.lines.append(record.getMessage())


COLLECTOR = Collector()
logging.getLogger("pika").addHandler(COLLECTOR)


def silent(s):
    s.equal([], COLLECTOR.lines, "what the client warns of")


def publish_and_consume(s):
    threads, each = 4, 250
    name = s.name("threads")
    seen, confirms = queue.SimpleQueue(), queue.SimpleQueue()

    def consume(channel, method, properties, body):
        channel.basic_ack(method.delivery_tag)
        seen.put(body)

    with pika.Connection(s.parameters()) as connection:
        receiver = connection.channel()
        receiver.queue_declare(name, durable=True)
        receiver.basic_qos(prefetch_count=10)
        tag = receiver.basic_consume(name, consume)

        def publish(thread):
            channel = connection.channel()
            channel.confirm_delivery(confirms.put)
            for n in range(each):
                channel.basic_publish("", name, b"%d/%d" % (thread, n), pika.BasicProperties(delivery_mode=2))

        workers = [threading.Thread(target=publish, args=(thread,)) for thread in range(threads)]
        for worker in workers:
            worker.start()
        found = sorted(seen.get(timeout=ANSWER_S) for _ in range(threads * each))
        for worker in workers:
            worker.join()
        s.equal(sorted(b"%d/%d" % (t, n) for t in range(threads) for n in range(each)), found, "bodies")
        receiver.basic_cancel(tag)
        s.equal(0, receiver.queue_delete(name).method.message_count, "left over")
    s.check(not confirms.empty(), "publishes are confirmed")
    silent(s)
    s.ok("four threads publish over one connection, and one consumes")


def close_behind_publishes(s):
    for _ in range(5):
        connection = pika.Connection(s.parameters())
        channel = connection.channel()
        name = channel.queue_declare("", exclusive=True).method.queue
        for _ in range(2000):
            channel.basic_publish("", name, b"x" * 100)
        connection.close()
    with s.open() as connection:
        connection.channel().queue_declare("", exclusive=True)
    silent(s)
    s.ok("a close behind publishes")


run(publish_and_consume, close_behind_publishes)
