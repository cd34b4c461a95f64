"""kombu, unmodified: declared entities, a consumer that runs until stopped, queue options, and the simple queue."""

import socket

from kombu import Connection, Consumer, Exchange, Producer, Queue
from kombu.mixins import ConsumerMixin

from scenario import run
from timeouts import ANSWER_S


def connect(s, **options):
    return Connection(f"amqp://guest:guest@{s.host}:{s.port}//", connect_timeout=ANSWER_S, transport_options=options)


class Worker(ConsumerMixin):
    """Collects messages; rejects those that ask for it."""

    def __init__(self, connection, queues, count):
        self.connection = connection
        self.queues = queues
        self.count = count
        self.seen = []

    def get_consumers(self, consumer, channel):
        return [consumer(self.queues, callbacks=[self.on_message], accept=["json", "pickle"], prefetch_count=5)]

    def on_message(self, body, message):
        self.seen.append((message.delivery_info["routing_key"], body))
        if body.get("poison"):
            message.reject()
        else:
            message.ack()
        self.should_stop = len(self.seen) == self.count


def worker(s):
    media = Exchange(s.name("kombu.media"), "direct", durable=True)
    failed = Queue(s.name("kombu.failed"))
    arguments = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": failed.name}
    video = Queue(s.name("kombu.video"), media, routing_key="video", queue_arguments=arguments)
    image = Queue(s.name("kombu.image"), media, routing_key="image", max_length=100, message_ttl=60, expires=600)
    with connect(s, confirm_publish=True) as connection:
        with connection.channel() as channel:
            failed(channel).declare()
            producer = Producer(channel, exchange=media, serializer="json", compression="zlib")
            producer.publish({"n": 1}, routing_key="video", declare=[video, image], retry=True)
            producer.publish({"n": 2, "poison": True}, routing_key="video")
            producer.publish({"n": 3}, routing_key="image", priority=5, expiration=30)
            working = Worker(connection.clone(), [video, image], 3)
            working.run()
            expected = [("video", {"n": 1}), ("video", {"n": 2, "poison": True}), ("image", {"n": 3})]
            s.equal(expected, sorted(working.seen, key=lambda seen: seen[1]["n"]), "messages")
            with connection.SimpleQueue(failed) as simple:
                message = simple.get(timeout=ANSWER_S)
                s.equal({"n": 2, "poison": True}, message.payload, "the rejected message")
                message.ack()
            for queue in (video, image, failed):
                queue(channel).delete()
            media(channel).delete()
    s.ok("entities, consumer, dead letter")


def fanout(s):
    """Two consumers with own queues, on one connection that polls."""
    news = Exchange(s.name("kombu.news"), "fanout", durable=False, auto_delete=True)
    with connect(s) as connection:
        seen = []
        queues = [Queue("", news, exclusive=True, auto_delete=True) for _ in range(2)]
        consumers = [Consumer(connection, [queue], callbacks=[lambda body, message: seen.append(body)], no_ack=True)
                     for queue in queues]
        for consumer in consumers:
            consumer.consume()
        connection.Producer().publish("hello", exchange=news)
        while len(seen) < 2:
            connection.drain_events(timeout=ANSWER_S)
        s.equal(["hello", "hello"], seen, "both consumers")
        try:
            connection.drain_events(timeout=0.2)
            raise AssertionError("a third message")
        except socket.timeout:
            pass
    s.ok("fanout")


if __name__ == "__main__":
    run(worker, fanout)
