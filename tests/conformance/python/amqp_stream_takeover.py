"""Consumers of a stream with `x-single-active-consumer` take turns. RabbitMQ refuses that argument for streams."""

from scenario import run

MESSAGES = 40
PREFETCH = 10
# Each consumer but the last acknowledges so many, and then ends with unacknowledged messages.
ACKNOWLEDGED = 7


class Reader:
    def __init__(self, s, queue, connection=None):
        self.found, self.channel = [], (connection or s.open()).channel()
        self.channel.basic_qos(prefetch_count=PREFETCH)
        self.tag = self.channel.basic_consume(queue, self.deliver, arguments={"x-stream-offset": "first"})

    def deliver(self, channel, method, properties, body):
        self.found.append(properties.headers["x-stream-offset"])
        if len(self.found) <= ACKNOWLEDGED:
            channel.basic_ack(method.delivery_tag)

    def has(self, count):
        self.channel.connection.process_data_events(0.02)
        return len(self.found) >= count


def takeover(s):
    channel, queue = s.open().channel(), s.name("stream-turns")
    channel.confirm_delivery()
    channel.queue_declare(queue, durable=True, arguments={"x-queue-type": "stream", "x-single-active-consumer": True})
    ends = [
        lambda reader: reader.channel.basic_cancel(reader.tag),
        lambda reader: reader.channel.close(),
        lambda reader: reader.channel.connection.close(),
        lambda reader: None,
    ]
    # The broker must not mix up the second and the third, which share a connection.
    shared = s.open()
    readers = [Reader(s, queue, connection) for connection in (None, shared, shared, None)]
    for number in range(MESSAGES):
        channel.basic_publish("", queue, b"%d" % number)
    for turn, (reader, end) in enumerate(zip(readers, ends)):
        count, first = ACKNOWLEDGED + PREFETCH, turn * ACKNOWLEDGED
        s.until(f"the messages of consumer {turn}", lambda: reader.has(count))
        s.equal(list(range(first, first + count)), reader.found, f"the offsets of consumer {turn}")
        s.check(not any(other.has(1) for other in readers[turn + 1:]), "a waiting consumer gets messages")
        end(reader)
    channel.queue_delete(queue)
    s.ok("takeover")


run(takeover)
