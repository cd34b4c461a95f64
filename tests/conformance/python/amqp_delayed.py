"""Delayed messages: on time, in order, routed with the bindings of that moment, and all there after SIGKILL.
RabbitMQ needs its plugin for this scenario."""

import time

import pika

from scenario import run

COUNT = 200


def delayed(ms, **properties):
    return pika.BasicProperties(headers={"x-delay": ms}, **properties)


def declare(s, channel, name, kind):
    channel.exchange_declare(name, "x-delayed-message", durable=True, arguments={"x-delayed-type": kind})


def on_time(s):
    connection = s.open()
    channel = connection.channel()
    name = s.name("later")
    declare(s, channel, name, "topic")
    q = channel.queue_declare("", exclusive=True).method.queue
    channel.queue_bind(q, name, "a.#")
    # In one transaction, so that all delays begin together.
    channel.tx_select()
    for ms in [3_600_000, 900, 300, 600]:
        channel.basic_publish(name, "a.b", str(ms).encode(), delayed(ms))
    channel.basic_publish(name, "a.b", b"at once")
    start = time.monotonic()
    channel.tx_commit()
    s.equal(b"at once", s.get(channel, q, auto_ack=True)[2], "only messages with a delay are held")
    for ms in [300, 600, 900]:
        method, properties, body = s.get(channel, q, auto_ack=True)
        s.equal((str(ms).encode(), name, "a.b"), (body, method.exchange, method.routing_key), "order of the delays")
        s.equal(-ms, properties.headers["x-delay"], "the header of a released message")
        s.check(time.monotonic() - start >= ms / 1000, f"after {ms} ms")
    s.empty(channel, q)
    channel.exchange_delete(name)
    connection.close()
    s.ok("on time")


def bound_after_kill(s, name, q, delay_ms):
    """Publishes, kills the server and binds the queue. Returns the connection, and whether no message was due yet."""
    channel = s.open().channel()
    channel.confirm_delivery()
    declare(s, channel, name, "direct")
    start = time.monotonic()
    for number in range(COUNT):
        mode = 1 + number % 2
        channel.basic_publish(name, "k", str(number).encode(), delayed(delay_ms + number, delivery_mode=mode))
    s.kill_server()
    connection = s.open()
    channel = connection.channel()
    channel.queue_declare(q, durable=True)
    channel.queue_bind(q, name, "k")
    return connection, time.monotonic() - start < delay_ms / 1000


def killed(s):
    """Confirmed messages survive, persistent or not, and reach a queue that is bound later."""
    # A message that is due before the binding exists goes nowhere, so a slow machine needs a longer delay.
    for delay_ms in [4000, 16000, 64000]:
        name, q = s.name(f"killed{delay_ms}"), s.name(f"after{delay_ms}")
        connection, is_early = bound_after_kill(s, name, q, delay_ms)
        channel = connection.channel()
        if is_early:
            break
        channel.queue_delete(q)
        channel.exchange_delete(name)
    s.check(is_early, f"the queue is bound within {delay_ms} ms")
    s.until("all messages are released", lambda: s.ready(channel, q) == COUNT)
    s.equal([str(number).encode() for number in range(COUNT)], s.bodies(channel, q, COUNT), "released messages")
    channel.queue_delete(q)
    channel.exchange_delete(name)
    connection.close()
    s.ok("killed")


def full_queue(s):
    """A message waits for room, also over SIGKILL. Other queues get it on time, and once."""
    connection = s.open()
    channel = connection.channel()
    channel.confirm_delivery()
    name, full, free = s.name("crowded"), s.name("full"), s.name("free")
    declare(s, channel, name, "fanout")
    channel.queue_declare(full, durable=True, arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
    channel.queue_declare(free, durable=True)
    for q in [full, free]:
        channel.queue_bind(q, name)
    channel.basic_publish("", full, b"first", pika.BasicProperties(delivery_mode=2))
    channel.basic_publish(name, "k", b"in sixty days", delayed(60 * 24 * 3600 * 1000))
    for body in [b"second", b"third"]:
        channel.basic_publish(name, "k", body, delayed(100, delivery_mode=2))
    s.until("the other queue has them", lambda: s.ready(channel, free) == 2)
    s.kill_server()
    connection = s.open()
    channel = connection.channel()
    s.equal([b"first", b"second", b"third"], s.bodies(channel, full, 3), "the full queue")
    s.equal([b"second", b"third"], s.bodies(channel, free, 2), "the other queue")
    for q in [full, free]:
        channel.queue_delete(q)
    channel.exchange_delete(name)
    connection.close()
    s.ok("full queue")


run(on_time, killed, full_queue)
