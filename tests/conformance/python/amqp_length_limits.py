"""Length limits of queues: x-max-length, x-max-length-bytes and x-overflow, as in RabbitMQ 4.3."""

import pika

from scenario import run

REFUSING = ("reject-publish", "reject-publish-dlx")


def declare(channel, **arguments):
    """A queue with these arguments, such as `max_length=2`."""
    table = {"x-" + key.replace("_", "-"): value for key, value in arguments.items()}
    return channel.queue_declare("", exclusive=True, arguments=table).method.queue


def confirming(s):
    channel = s.open().channel()
    channel.confirm_delivery()
    return channel


def publish(channel, queue, *bodies, exchange="", **properties):
    """Whether each message was confirmed."""
    answers = []
    for body in bodies:
        try:
            channel.basic_publish(exchange, queue, body, pika.BasicProperties(**properties), mandatory=True)
            answers.append(True)
        except pika.exceptions.NackError:
            answers.append(False)
    return answers


def drop_head(s):
    channel = confirming(s)
    queue = declare(channel, max_length=2)
    s.equal([True] * 4, publish(channel, queue, b"0", b"1", b"2", b"3"), "confirms")
    s.equal(2, s.ready(channel, queue), "length")
    s.equal([b"2", b"3"], s.bodies(channel, queue, 2), "the newest stay")
    queue = declare(channel, max_length=0)
    s.equal([True], publish(channel, queue, b"0"), "a limit of zero")
    s.empty(channel, queue)
    channel.connection.close()
    s.ok("drop-head")


def body_bytes(s):
    channel = confirming(s)
    queue = declare(channel, max_length_bytes=10)
    publish(channel, queue, b"0000", b"1111", b"2222", headers={"large": "x" * 100})
    s.equal([b"1111", b"2222"], s.bodies(channel, queue, 2), "only bodies count")
    publish(channel, queue, b"0", b"1", b"2", b"3", b"x" * 8)
    s.equal([b"2", b"3", b"x" * 8], s.bodies(channel, queue, 3), "a large one displaces several")
    publish(channel, queue, b"", b"", b"x" * 11)
    s.empty(channel, queue)
    publish(channel, queue, *[b""] * 20)
    s.equal(20, s.ready(channel, queue), "empty messages fit")
    queue = declare(channel, max_length_bytes=10, overflow="reject-publish")
    answers = publish(channel, queue, b"x" * 6, b"x" * 5, b"x" * 4, b"", b"x")
    s.equal([True, False, True, True, False], answers, "the size decides")
    queue = declare(channel, max_length=3, max_length_bytes=10)
    publish(channel, queue, b"0000", b"1111", b"2222")
    s.equal([b"1111", b"2222"], s.bodies(channel, queue, 2), "both limits: size")
    publish(channel, queue, b"0", b"1", b"2", b"3")
    s.equal([b"1", b"2", b"3"], s.bodies(channel, queue, 3), "both limits: length")
    channel.connection.close()
    s.ok("x-max-length-bytes")


def reject_publish(s):
    channel = confirming(s)
    for overflow in REFUSING:
        queue = declare(channel, max_length=2, overflow=overflow)
        s.equal([True, True, False, False], publish(channel, queue, b"0", b"1", b"2", b"3"), overflow)
        s.equal([b"0", b"1"], s.bodies(channel, queue, 2), "the oldest stay")
        s.equal([True], publish(channel, queue, b"4"), "room again")
        queue = declare(channel, max_length=0, overflow=overflow)
        s.equal([False], publish(channel, queue, b"0"), "a limit of zero")
    silent = s.open().channel()
    queue = declare(silent, max_length=1, overflow="reject-publish")
    for body in (b"0", b"1"):
        silent.basic_publish("", queue, body, mandatory=True)
    s.equal([b"0"], s.bodies(silent, queue, 1), "without confirms, the message is dropped")
    silent.connection.close()
    channel.connection.close()
    s.ok("reject-publish")


def consumers_first(s):
    """A burst for a consumer that takes everything is neither dropped nor refused."""
    for overflow in ("drop-head", "reject-publish"):
        channel = s.open().channel()
        queue = declare(channel, max_length=1, overflow=overflow)
        received = []
        channel.basic_consume(queue, lambda c, m, p, body: received.append(body), auto_ack=True)
        for number in range(300):
            channel.basic_publish("", queue, str(number).encode())
        s.until(f"300 messages, {overflow}",
                lambda: channel.connection.process_data_events(0.05) or len(received) == 300)
        channel.connection.close()
    # What is left after a consumer has received as many as it may hold.
    for overflow, left in (("drop-head", [b"7", b"8", b"9"]), ("reject-publish", [b"5", b"6", b"7"])):
        for limit in ("max_length", "max_length_bytes"):
            channel = s.open().channel()
            queue = declare(channel, overflow=overflow, **{limit: 3})
            channel.basic_qos(prefetch_count=5)
            received = []
            channel.basic_consume(queue, lambda c, m, p, body: received.append(body))
            for number in range(10):
                channel.basic_publish("", queue, str(number).encode())
            s.equal(left, s.bodies(channel, queue, 3), f"{limit}, {overflow}")
            s.until("the first five", lambda: channel.connection.process_data_events(0.05) or len(received) == 5)
            channel.connection.close()
    s.ok("consumers first")


def requeued(s):
    """Unacknowledged messages do not count. Requeued ones do, and are the first to be dropped."""
    channel = confirming(s)
    for overflow, left in (("drop-head", [b"3", b"4"]), ("reject-publish", [b"0", b"1", b"2", b"3"])):
        dead = declare(channel)
        queue = declare(channel, max_length=2, overflow=overflow,
                        dead_letter_exchange="", dead_letter_routing_key=dead)
        publish(channel, queue, b"0", b"1")
        held = [s.get(channel, queue)[0].delivery_tag for _ in range(2)]
        publish(channel, queue, b"2", b"3", b"4")
        s.equal(2, s.ready(channel, queue), "ready")
        channel.basic_nack(held[-1], multiple=True, requeue=True)
        s.until("the requeued messages", lambda: s.ready(channel, queue) == len(left))
        s.equal(left, s.bodies(channel, queue, len(left)), f"requeued, {overflow}")
        dropped = [b"2", b"0", b"1"] if overflow == "drop-head" else []
        s.equal(dropped, s.bodies(channel, dead, len(dropped)), f"dead letters, {overflow}")
    channel.connection.close()
    s.ok("requeued messages")


def dead_letters(s):
    channel = confirming(s)
    for overflow, body in (("drop-head", b"0"), ("reject-publish-dlx", b"1")):
        dead = declare(channel)
        queue = declare(channel, max_length=1, overflow=overflow,
                        dead_letter_exchange="", dead_letter_routing_key=dead)
        publish(channel, queue, b"0", b"1", headers={"mine": 1}, expiration="60000")
        method, properties, found = s.get(channel, dead, auto_ack=True)
        s.equal((body, None), (found, properties.expiration), "dead letter")
        headers = properties.headers
        death = headers.pop("x-death")
        s.equal({"mine": 1,
                 "x-first-death-exchange": "", "x-first-death-queue": queue, "x-first-death-reason": "maxlen",
                 "x-last-death-exchange": "", "x-last-death-queue": queue, "x-last-death-reason": "maxlen"},
                headers, "headers")
        s.equal([{"count": 1, "reason": "maxlen", "queue": queue, "exchange": "", "routing-keys": [queue],
                  "original-expiration": "60000"}],
                [{key: value for key, value in one.items() if key != "time"} for one in death], "x-death")
        s.empty(channel, dead)
    # Dead letters that a full queue refuses are dropped, or dead-lettered again.
    for overflow, left, again in (("drop-head", b"2", [b"0", b"1"]), ("reject-publish", b"0", []),
                                  ("reject-publish-dlx", b"0", [b"1", b"2"])):
        last = declare(channel)
        full = declare(channel, max_length=1, overflow=overflow,
                       dead_letter_exchange="", dead_letter_routing_key=last)
        queue = declare(channel, message_ttl=50, dead_letter_exchange="", dead_letter_routing_key=full)
        publish(channel, queue, b"0", b"1", b"2")
        s.until("expiry", lambda: s.ready(channel, queue) == 0)
        s.until("dead letters", lambda: s.ready(channel, last) == len(again))
        s.equal([left], s.bodies(channel, full, 1), f"dead letters into a full queue, {overflow}")
        s.equal(again, s.bodies(channel, last, len(again)), f"dead letters out of it, {overflow}")
    channel.connection.close()
    s.ok("dead letters")


def several_queues(s):
    """If one of several queues refuses a message, the others keep it and the publisher gets a nack."""
    channel = confirming(s)
    exchange = s.name("limited")
    channel.exchange_declare(exchange, "fanout", auto_delete=True)
    limited, other = declare(channel, max_length=1, overflow="reject-publish"), declare(channel)
    for queue in (limited, other):
        channel.queue_bind(queue, exchange)
    s.equal([True, False], publish(channel, "", b"0", b"1", exchange=exchange), "confirms")
    s.equal([b"0"], s.bodies(channel, limited, 1), "limited")
    s.equal([b"0", b"1"], s.bodies(channel, other, 2), "unlimited")
    channel.connection.close()
    s.ok("several queues")


def arguments(s):
    connection = s.open()
    name = s.name("limits")
    thing = f"for queue '{name}' in vhost '/'"

    def fails(text, **table):
        table = {"x-" + key.replace("_", "-"): value for key, value in table.items()}
        s.closes_channel(connection, 406, f"PRECONDITION_FAILED - {text}",
                         lambda channel: channel.queue_declare(name, arguments=table))

    for key in ("max-length", "max-length-bytes"):
        argument = key.replace("-", "_")
        fails(f"invalid arg 'x-{key}' {thing}: {{value_negative,-1}}", **{argument: -1})
        fails(f"invalid arg 'x-{key}' {thing}: \"expected integer, got longstr\"", **{argument: "1"})
    fails(f"invalid arg 'x-overflow' {thing}: invalid_overflow", overflow="z")
    fails(f"invalid arg 'x-overflow' {thing}: {{unacceptable_type,signedint}}", overflow=1)
    known = {"x-max-length": 5, "x-overflow": "drop-head"}
    channel = connection.channel()
    channel.queue_declare(name, arguments=known)
    channel.queue_declare(name, arguments=known)
    fails(f"inequivalent arg 'x-max-length' {thing}: received none but current is the value '5' of type 'signedint'")
    fails(f"inequivalent arg 'x-max-length' {thing}: received '6' but current is '5'",
          max_length=6, overflow="drop-head")
    fails(f"inequivalent arg 'x-max-length-bytes' {thing}: received the value '4' of type 'signedint' "
          "but current is none", max_length=5, max_length_bytes=4, overflow="drop-head")
    fails(f"inequivalent arg 'x-overflow' {thing}: received 'reject-publish' but current is 'drop-head'",
          max_length=5, overflow="reject-publish")
    fails(f"inequivalent arg 'x-overflow' {thing}: received none but current is the value 'drop-head' "
          "of type 'longstr'", max_length=5)
    channel.queue_delete(name)
    connection.close()
    s.ok("arguments")


run(drop_head, body_bytes, reject_publish, consumers_first, requeued, dead_letters, several_queues, arguments)
