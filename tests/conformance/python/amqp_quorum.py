"""Quorum queues, as in RabbitMQ 4.3: counted returns, the delivery limit, dead letters, timeouts."""

import pika

from scenario import run

MESSAGES = 200


def declare(s, channel, base, **arguments):
    name = s.name(base)
    table = {"x-" + key.replace("_", "-"): value for key, value in arguments.items()}
    table["x-queue-type"] = "quorum"
    channel.queue_declare(name, durable=True, arguments=table)
    return name


def confirming(s, **options):
    channel = s.open(**options).channel()
    channel.confirm_delivery()
    return channel


def counts(properties):
    headers = properties.headers or {}
    return headers.get("x-acquired-count", 0), headers.get("x-delivery-count", 0)


def poison(s):
    """A message that breaks every consumer is dead-lettered after the delivery limit."""
    channel = confirming(s)
    dead = declare(s, channel, "quorum-dead")
    queue = declare(s, channel, "quorum-jobs", delivery_limit=3, dead_letter_exchange="",
                    dead_letter_routing_key=dead)
    channel.basic_publish("", queue, b"poison")
    for attempt in range(4):
        consumer = s.open()
        method, properties, body = s.get(consumer.channel(), queue)
        s.equal((b"poison", attempt > 0), (body, method.redelivered), f"delivery {attempt}")
        s.equal((attempt, attempt), counts(properties), f"counts of delivery {attempt}")
        consumer.close()
    _, properties, _ = s.get(channel, dead, auto_ack=True)
    s.equal("delivery_limit", properties.headers["x-first-death-reason"], "reason")
    s.empty(channel, queue)
    for name in (queue, dead):
        channel.queue_delete(name)
    channel.connection.close()
    s.ok("delivery limit")


def survival(s):
    """Messages and the numbers of their returns survive a kill."""
    channel = confirming(s)
    queue = declare(s, channel, "quorum-counted")
    for number in range(MESSAGES):
        channel.basic_publish("", queue, str(number).encode())
    held = [s.get(channel, queue)[0].delivery_tag for _ in range(MESSAGES)]
    for tag in held:
        # Odd tags fail.
        if tag % 2:
            channel.basic_reject(tag)
        else:
            channel.basic_nack(tag)
    s.until("the returned messages", lambda: s.ready(channel, queue) == MESSAGES)
    channel.close()
    channel.connection.close()
    s.kill_server()
    channel = confirming(s)
    found = {}
    for _ in range(MESSAGES):
        method, properties, body = s.get(channel, queue, auto_ack=True)
        found[int(body)] = (method.redelivered, *counts(properties))
    expected = {number: (True, 1, 1 - number % 2) for number in range(MESSAGES)}
    s.equal(expected, found, "counts")
    channel.queue_delete(queue)
    channel.connection.close()
    s.ok("survival")


def dead_letters(s):
    """Each rejected message reaches its target once."""
    channel = confirming(s)
    dead = declare(s, channel, "quorum-target")
    queue = declare(s, channel, "quorum-source", dead_letter_exchange="", dead_letter_routing_key=dead,
                    dead_letter_strategy="at-least-once", overflow="reject-publish")
    for number in range(MESSAGES):
        channel.basic_publish("", queue, str(number).encode())
    for _ in range(MESSAGES):
        channel.basic_nack(s.get(channel, queue)[0].delivery_tag, requeue=False)
    s.until("the dead letters", lambda: s.ready(channel, dead) == MESSAGES)
    s.kill_server()
    channel = confirming(s)
    # Nobody confirms a rejection, so the kill can undo the last ones.
    for _ in range(s.ready(channel, queue)):
        channel.basic_nack(s.get(channel, queue)[0].delivery_tag, requeue=False)
    s.until("the dead letters after the kill", lambda: s.ready(channel, dead) == MESSAGES)
    expected = [str(number).encode() for number in range(MESSAGES)]
    s.equal(expected, s.bodies(channel, dead, MESSAGES), "dead letters")
    for name in (queue, dead):
        channel.queue_delete(name)
    channel.connection.close()
    s.ok("dead letters")


def timeouts(s):
    """A consumer that does not acknowledge in time is cancelled, and another gets its message."""
    channel = confirming(s)
    queue = declare(s, channel, "quorum-slow", consumer_timeout=1000)
    cancelled, received = [], []
    slow = s.open().channel()
    slow.add_on_cancel_callback(cancelled.append)
    slow.basic_consume(queue, lambda _, method, __, body: received.append(body))
    channel.basic_publish("", queue, b"late")
    s.until("the cancellation", lambda: slow.connection.process_data_events(0.05) or cancelled)
    s.equal([b"late"], received, "deliveries")
    method, properties, body = s.get(channel, queue, auto_ack=True)
    s.equal((b"late", True, (1, 0)), (body, method.redelivered, counts(properties)), "the next delivery")
    slow.connection.close()
    channel.queue_delete(queue)
    channel.connection.close()
    s.ok("timeouts")


def delayed_retries(s):
    """Messages that wait for a retry count for the length limit. RabbitMQ takes one more than that."""
    channel = confirming(s)
    queue = declare(s, channel, "quorum-retries", delayed_retry_type="all", delayed_retry_min=600_000,
                    max_length=2, overflow="reject-publish")
    try:
        for _ in range(20):
            channel.basic_publish("", queue, b"again")
            channel.basic_nack(s.get(channel, queue)[0].delivery_tag)
            s.ready(channel, queue)
        raise AssertionError("the queue takes any number of messages")
    except pika.exceptions.NackError:
        s.ok("delayed retries")
    channel.queue_delete(queue)
    channel.connection.close()


def expiry(s):
    """A queue does not expire while a client holds one of its messages."""
    channel = confirming(s)
    held = declare(s, channel, "quorum-held", expires=5000)
    channel.basic_publish("", held, b"held")
    method, _, _ = s.get(channel, held)
    unused = declare(s, channel, "quorum-unused", expires=5000)

    def exists(queue):
        # A passive declaration would count as a use.
        try:
            channel.basic_publish("", queue, b"probe", mandatory=True)
            return True
        except (pika.exceptions.UnroutableError, pika.exceptions.NackError):
            return False

    s.until("the end of the unused queue", lambda: not exists(unused))
    s.check(exists(held), "the queue has expired with a held message")
    channel.basic_ack(method.delivery_tag)
    s.until("the end of the other queue", lambda: not exists(held))
    channel.connection.close()
    s.ok("expiry")


def refusals(s):
    connection = s.open()
    name = s.name("quorum-refused")
    thing = f"queue '{name}' in vhost '/'"
    quorum = {"x-queue-type": "quorum"}
    for flags, text in (
        ({}, f"invalid property 'non-durable' for {thing}"),
        ({"durable": True, "exclusive": True}, f"invalid property 'exclusive-owner' for {thing}"),
        ({"durable": True, "auto_delete": True}, f"invalid property 'auto-delete' for {thing}"),
    ):
        s.closes_channel(connection, 406, f"PRECONDITION_FAILED - {text}",
                         lambda channel, flags=flags: channel.queue_declare(name, arguments=quorum, **flags))
    connection.channel().queue_declare(name, durable=True, arguments=quorum)
    s.closes_connection(
        540, f"NOT_IMPLEMENTED - cannot delete {thing}. queue.delete operations with if-empty flag set are not "
        "supported by quorum queues", lambda other: other.channel().queue_delete(name, if_empty=True))
    connection.channel().queue_delete(name)
    connection.close()
    s.ok("refusals")


run(poison, survival, dead_letters, timeouts, delayed_retries, expiry, refusals)
