"""Kills the server while a client sends to one kind of destination, and then looks for every confirmed message.

A message has its client's default properties, unless the destination keeps only persistent ones. Only one client
sends at a time: a sync for another one would hide a missing sync.
"""

import contextlib
import itertools
import logging
import threading

import pika
import stomp
from mqtt_steps import Device
from scenario import run
from stomp_peer import Peer

CONFIRMS_BEFORE_KILL = 20
QUORUM = {"x-queue-type": "quorum"}
STREAM = {"x-queue-type": "stream"}

logging.disable()


def queue_with(arguments):
    """A destination declares the queue `name`, and returns the exchange that leads to it with `name` as the key."""
    def declare(channel, name):
        channel.queue_declare(name, durable=True, arguments=arguments)
        channel.queue_bind(name, "amq.topic", name)
        return "amq.topic"
    return declare


def beside_other_queues(channel, name):
    for other, is_durable in ((f"{name}-volatile", False), (f"{name}-classic", True)):
        channel.queue_declare(other, durable=is_durable)
        channel.queue_bind(other, "amq.topic", name)
    return queue_with(QUORUM)(channel, name)


def behind_dead_letters(channel, name):
    channel.queue_declare(name, durable=True, arguments=QUORUM)
    expiring = {"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": name}
    channel.queue_declare(f"{name}-first", durable=True, arguments={**QUORUM, **expiring})
    channel.queue_bind(f"{name}-first", "amq.topic", name)
    return "amq.topic"


def behind_alternate_exchange(channel, name):
    channel.exchange_declare(name, durable=True, arguments={"alternate-exchange": queue_with(QUORUM)(channel, name)})
    return name


def behind_delayed_exchange(channel, name):
    channel.exchange_declare(name, "x-delayed-message", durable=True, arguments={"x-delayed-type": "direct"})
    channel.queue_declare(name, durable=True, arguments=QUORUM)
    channel.queue_bind(name, name, name)
    return name


def pika_confirms(**properties):
    """A client yields the numbers of its confirmed messages until its connection ends."""
    def send(s, exchange, key):
        channel = s.open().channel()
        channel.confirm_delivery()
        for number in itertools.count():
            channel.basic_publish(exchange, key, str(number), pika.BasicProperties(**properties))
            yield number
    return send


def pika_commits(s, exchange, key):
    channel = s.open().channel()
    channel.tx_select()
    for number in itertools.count():
        channel.basic_publish(exchange, key, str(number))
        channel.tx_commit()
        yield number


def stomp_receipts(destination):
    def send(s, exchange, key):
        peer = Peer(s)
        for number in itertools.count():
            peer.send(destination.format(exchange=exchange, key=key), str(number))
            yield number
    return send


def paho_pubacks(s, _, key):
    device = Device(s, key, "3.1.1")
    yield from itertools.takewhile(lambda number: device.publish(key, str(number)) == 0, itertools.count())


ROUNDS = {
    "pika-quorum": (pika_confirms(), queue_with(QUORUM)),
    "pika-stream": (pika_confirms(), queue_with(STREAM)),
    "pika-classic": (pika_confirms(delivery_mode=2), queue_with({})),
    "pika-several-queues": (pika_confirms(), beside_other_queues),
    "pika-dead-letters": (pika_confirms(), behind_dead_letters),
    "pika-alternate": (pika_confirms(), behind_alternate_exchange),
    "pika-delayed": (pika_confirms(headers={"x-delay": 1}), behind_delayed_exchange),
    "pika-commit-quorum": (pika_commits, queue_with(QUORUM)),
    "stomp-quorum": (stomp_receipts("/queue/{key}"), queue_with(QUORUM)),
    "stomp-exchange-quorum": (stomp_receipts("/exchange/{exchange}/{key}"), queue_with(QUORUM)),
    "stomp-stream": (stomp_receipts("/amq/queue/{key}"), queue_with(STREAM)),
    "paho-quorum": (paho_pubacks, queue_with(QUORUM)),
    "paho-stream": (paho_pubacks, queue_with(STREAM)),
    "paho-classic": (paho_pubacks, queue_with({})),
}


def confirmed_until_kill(s, numbers):
    confirmed = set()

    def send():
        with contextlib.suppress(OSError, pika.exceptions.AMQPConnectionError, stomp.exception.StompException):
            for number in numbers:
                confirmed.add(number)

    sender = threading.Thread(target=send, daemon=True)
    sender.start()
    s.until("confirms", lambda: len(confirmed) >= CONFIRMS_BEFORE_KILL or not sender.is_alive())
    s.check(sender.is_alive(), "the client has ended before the kill")
    s.kill_server()
    sender.join()
    return confirmed


def await_all(s, queue, confirmed, arguments):
    """Dead letters and delayed messages can still be on their way, in any order."""
    missing = set(confirmed)

    def received(channel, method, _, body):
        missing.discard(int(body))
        channel.basic_ack(method.delivery_tag)

    with s.open() as connection:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=1000)
        channel.basic_consume(queue, received, arguments=arguments)
        s.until(f"every confirmed message of {queue}", lambda: connection.process_data_events(0) or not missing,
                lambda: len(missing))


def rounds(s):
    for label, (client, declare) in ROUNDS.items():
        name = s.name(label)
        with s.open() as connection:
            exchange = declare(connection.channel(), name)
        confirmed = confirmed_until_kill(s, client(s, exchange, name))
        await_all(s, name, confirmed, {"x-stream-offset": "first"} if label.endswith("stream") else None)
        s.ok(f"{label}: all {len(confirmed)} confirmed messages")


run(rounds)
