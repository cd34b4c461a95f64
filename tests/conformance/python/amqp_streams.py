"""Streams, as RabbitMQ 4.3 has them for AMQP 0-9-1: every consumer reads all messages from an offset of its own."""

import pika

from scenario import run

MESSAGES = 20_000
READERS = 40
# Each consumer acknowledges this often.
PREFETCH = 100
PERSISTENT = pika.BasicProperties(delivery_mode=2)


def declare(s, channel, name, **arguments):
    table = {"x-" + key.replace("_", "-"): value for key, value in arguments.items()}
    name = s.name(name)
    channel.queue_delete(name)
    channel.queue_declare(name, durable=True, arguments=table | {"x-queue-type": "stream"})
    return name


def publish(channel, queue, numbers, size=0, **properties):
    """Publishes in a transaction: pika waits for each confirm."""
    channel.tx_select()
    for number in numbers:
        body = str(number).encode().ljust(size, b".")
        channel.basic_publish("", queue, body, pika.BasicProperties(delivery_mode=2, **properties))
        if number % 1000 == 999:
            channel.tx_commit()
    channel.tx_commit()


class Reader:
    """A consumer that records the offsets and the numbers of its messages."""

    def __init__(self, connection, queue, offset, prefetch=PREFETCH, **arguments):
        self.found = []
        channel = connection.channel()
        channel.basic_qos(prefetch_count=prefetch)
        table = {"x-stream-" + key.replace("_", "-"): value for key, value in arguments.items()}
        self.tag = channel.basic_consume(queue, self.deliver, arguments=table | {"x-stream-offset": offset})
        self.channel, self.prefetch = channel, prefetch

    def deliver(self, channel, method, properties, body):
        self.found.append((properties.headers["x-stream-offset"], int(body.rstrip(b"."))))
        if len(self.found) % (self.prefetch // 2 or 1) == 0:
            channel.basic_ack(method.delivery_tag, multiple=True)


def read(s, connection, readers, count):
    """Waits until each reader has `count` messages, and no more."""
    s.until(f"{count} messages for each consumer", lambda: (
        connection.process_data_events(0.05) or all(len(reader.found) >= count for reader in readers)),
        lambda: [min(len(reader.found), count) for reader in readers])
    connection.process_data_events(0.2)
    for reader in readers:
        s.equal(count, len(reader.found), "the number of messages")


def offsets(s):
    """Consumers begin anywhere, also in messages that are not in memory any more."""
    connection = s.open()
    channel = connection.channel()
    queue = declare(s, channel, "story")
    publish(channel, queue, range(MESSAGES), size=500)
    readers = [Reader(connection, queue, offset) for offset in (0, MESSAGES // 2, "first")]
    for reader, begin in zip(readers, (0, MESSAGES // 2, 0)):
        read(s, connection, [reader], MESSAGES - begin)
        s.equal([(number, number) for number in range(begin, MESSAGES)], reader.found, "offsets and messages")
    late = Reader(connection, queue, "next")
    publish(channel, queue, [MESSAGES])
    read(s, connection, [late], 1)
    s.equal([(MESSAGES, MESSAGES)], late.found, "only new messages")
    connection.close()
    s.ok("offsets")


def many_readers(s):
    """All consumers get all messages, whether they were there before or come later."""
    connection = s.open()
    channel = connection.channel()
    queue = declare(s, channel, "news")
    publish(channel, queue, range(200))
    readers = [Reader(connection, queue, "first", prefetch=20 + number) for number in range(READERS)]
    publish(channel, queue, range(200, 400))
    read(s, connection, readers, 400)
    for reader in readers:
        s.equal([(number, number) for number in range(400)], reader.found, "offsets and messages")
    connection.close()
    s.ok("many readers")


def filtered(s):
    connection = s.open()
    channel = connection.channel()
    queue = declare(s, channel, "colours")
    for number, colour in enumerate(("red", "blue", "green")):
        publish(channel, queue, range(number * 10, number * 10 + 10), headers={"x-stream-filter-value": colour})
    reader = Reader(connection, queue, "first", filter=["blue"])
    read(s, connection, [reader], 10)
    s.equal(list(range(10, 20)), [number for _, number in reader.found], "blue messages")
    connection.close()
    s.ok("filter")


def retention(s):
    """The oldest messages are removed when the stream is too long."""
    connection = s.open()
    channel = connection.channel()
    queue = declare(s, channel, "short", max_length_bytes=2_000_000, stream_max_segment_size_bytes=500_000)
    publish(channel, queue, range(10_000), size=1000)

    def first():
        reader = Reader(connection, queue, "first", prefetch=1)
        s.until("a message", lambda: connection.process_data_events(0.05) or reader.found)
        reader.channel.close()
        return reader.found[0]

    s.until("old messages are removed", lambda: first()[0] > 5000)
    offset, number = first()
    # RabbitMQ uses some offsets itself, one for each segment.
    s.check(0 <= offset - number < 100, f"message {number} has offset {offset}")
    s.check(offset < 9000, "the newest messages stay")
    connection.close()
    s.ok("retention")


def crash(s):
    """Confirmed messages survive a kill, whatever their delivery mode, and keep their offsets."""
    connection = s.open()
    channel = connection.channel()
    queue = declare(s, channel, "kept")
    channel.confirm_delivery()
    for number in range(300):
        channel.basic_publish("", queue, str(number).encode(), PERSISTENT if number % 2 else None)
    s.kill_server()
    connection = s.open()
    reader = Reader(connection, queue, "first")
    read(s, connection, [reader], 300)
    s.equal([(number, number) for number in range(300)], reader.found, "offsets and messages")
    connection.close()
    s.ok("crash")


run(offsets, many_readers, filtered, retention, crash)
