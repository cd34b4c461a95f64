"""Queues with priorities, as classic queues of RabbitMQ 4.3."""

import pika

from scenario import run


def declare(channel, priority_max, **arguments):
    table = {"x-" + key.replace("_", "-"): value for key, value in arguments.items()}
    table["x-max-priority"] = priority_max
    return channel.queue_declare("", exclusive=True, arguments=table).method.queue


def publish(channel, queue, *messages, **properties):
    """Messages are named by priority and number, such as `2a`; those that begin with `-` have no priority."""
    for name in messages:
        priority = None if name[0] == "-" else int(name[0])
        channel.basic_publish("", queue, name.encode(), pika.BasicProperties(priority=priority, **properties))


def names(s, channel, queue, count):
    return " ".join(body.decode() for body in s.bodies(channel, queue, count))


def confirming(s):
    channel = s.open().channel()
    channel.confirm_delivery()
    return channel


def order(s):
    channel = confirming(s)
    queue = declare(channel, 5)
    publish(channel, queue, "1a", "5a", "-a", "9a", "0a", "1b", "5b", "3a")
    s.equal("5a 9a 5b 3a 1a 1b -a 0a", names(s, channel, queue, 8), "the highest first")
    queue = declare(channel, 0)
    publish(channel, queue, "0a", "1a", "5a", "-a", "1b")
    s.equal("1a 5a 1b 0a -a", names(s, channel, queue, 5), "a highest priority of 0 counts as 1")
    queue = declare(channel, 255)
    for priority in (0, 255, 7, 254):
        channel.basic_publish("", queue, str(priority).encode(), pika.BasicProperties(priority=priority))
    s.equal("255 254 7 0", names(s, channel, queue, 4), "255 priorities")
    channel.connection.close()
    s.ok("order")


def consumers(s):
    """A consumer gets later messages of a higher priority before the waiting ones."""
    channel = confirming(s)
    queue = declare(channel, 3)
    publish(channel, queue, "1a", "1b", "1c")
    channel.basic_qos(prefetch_count=1)
    received = []

    def deliver(of, method, properties, body):
        if not received:
            publish(channel, queue, "3a", "2a")
        received.append((body.decode(), properties.priority))
        of.basic_ack(method.delivery_tag)

    channel.basic_consume(queue, deliver)
    s.until("five messages", lambda: channel.connection.process_data_events(0.05) or len(received) == 5)
    s.equal([("1a", 1), ("3a", 3), ("2a", 2), ("1b", 1), ("1c", 1)], received, "deliveries")
    channel.connection.close()
    s.ok("consumers")


def waiting(s):
    """A consumer that has room gets messages in the order of their arrival."""
    channel = s.open().channel()
    for number in range(10):
        queue, received = s.name(f"waiting-{number}"), []
        channel.queue_declare(queue, durable=True, arguments={"x-max-priority": 9})
        channel.basic_consume(queue, lambda of, method, properties, body: received.append(body), auto_ack=True)
        publish(channel, queue, "1a", "9a", "5a", delivery_mode=2)
        s.until("three messages", lambda: channel.connection.process_data_events(0.01) or len(received) == 3)
        s.equal([b"1a", b"9a", b"5a"], received, "deliveries")
        channel.queue_delete(queue)
    channel.connection.close()
    s.ok("waiting consumers")


def requeued(s):
    """A requeued message returns to its place."""
    channel = confirming(s)
    queue = declare(channel, 3)
    publish(channel, queue, "1a", "1b", "2a")
    for _ in range(3):
        s.get(channel, queue)
    publish(channel, queue, "2b", "1c")
    channel.basic_nack(0, multiple=True, requeue=True)
    s.until("the requeued messages", lambda: s.ready(channel, queue) == 5)
    s.equal("2a 2b 1a 1b 1c", names(s, channel, queue, 5), "order")
    publish(channel, queue, *["1a", "3a", "2a"] * 10)
    s.equal(30, channel.queue_purge(queue).method.message_count, "purged")
    s.empty(channel, queue)
    channel.connection.close()
    s.ok("requeued messages")


def limits(s):
    """A full queue drops its head, which has the highest priority."""
    channel = confirming(s)
    queue = declare(channel, 3, max_length=2)
    publish(channel, queue, "1a", "3a", "2a", "1b")
    s.equal("1a 1b", names(s, channel, queue, 2), "x-max-length")
    queue = declare(channel, 3, max_length_bytes=4)
    publish(channel, queue, "1a", "3a", "2a")
    s.equal("2a 1a", names(s, channel, queue, 2), "x-max-length-bytes")
    channel.connection.close()
    s.ok("limits")


def dead_letters(s):
    """Dead letters keep their priority. An expired message can wait behind a live one."""
    channel = confirming(s)
    dead = declare(channel, 3)
    queue = declare(channel, 3, dead_letter_exchange="", dead_letter_routing_key=dead)
    publish(channel, queue, "1a", "3a", "2a", expiration="50")
    s.until("expiry", lambda: s.ready(channel, dead) == 3)
    s.equal("3a 2a 1a", names(s, channel, dead, 3), "expired")
    publish(channel, queue, "3b")
    publish(channel, queue, "1b", expiration="50")
    s.equal(b"3b", s.get(channel, queue, auto_ack=True)[2], "the live one")
    s.until("expiry", lambda: s.ready(channel, dead) == 1)
    s.empty(channel, queue)
    channel.connection.close()
    s.ok("dead letters")


def arguments(s):
    connection = s.open()
    name = s.name("priorities")
    thing = f"for queue '{name}' in vhost '/'"

    def fails(text, **table):
        table = {"x-" + key.replace("_", "-"): value for key, value in table.items()}
        s.closes_channel(connection, 406, f"PRECONDITION_FAILED - {text}",
                         lambda channel: channel.queue_declare(name, arguments=table))

    fails(f"invalid arg 'x-max-priority' {thing}: {{value_negative,-1}}", max_priority=-1)
    fails(f"invalid arg 'x-max-priority' {thing}: {{max_value_exceeded,256}}", max_priority=256)
    fails(f"invalid arg 'x-max-priority' {thing}: \"expected integer, got longstr\"", max_priority="1")
    # Since RabbitMQ 4.3, only quorum queues have a consumer timeout.
    fails(f"invalid arg 'x-consumer-timeout' {thing} of queue type rabbit_classic_queue", consumer_timeout=70000)
    channel = connection.channel()
    channel.queue_declare(name, arguments={"x-max-priority": 3})
    fails(f"inequivalent arg 'x-max-priority' {thing}: received '2' but current is '3'", max_priority=2)
    fails(f"inequivalent arg 'x-max-priority' {thing}: received none but current is the value '3' of type 'signedint'")
    channel.queue_delete(name)
    connection.close()
    s.ok("arguments")


run(order, consumers, waiting, requeued, limits, dead_letters, arguments)
