"""The exchange types of RabbitMQ's plugins: how they distribute messages, their arguments and their refusals."""

import datetime

import pika

from scenario import run

TEXTS = [f"key-{number}" for number in range(300)]


def open_channel(s):
    connection = s.open()
    channel = connection.channel()
    channel.confirm_delivery()
    return connection, channel


def queue(channel, name=""):
    return channel.queue_declare(name, exclusive=True).method.queue


def drained(channel, name):
    """The bodies in a queue. All publishes are confirmed, so nothing is on its way."""
    bodies = []
    while True:
        method, _, body = channel.basic_get(name, auto_ack=True)
        if method is None:
            return bodies
        bodies.append(body.decode())


def consumed(s, channel, name):
    """The same for many."""
    return [body.decode() for _, _, body in s.consumed(channel, name, s.ready(channel, name))]


def publish_texts(s, exchange, header=None):
    messages = []
    for text in TEXTS:
        headers = {header: text} if header else None
        key = "same" if header else text
        messages.append((key, text.encode(), pika.BasicProperties(headers=headers)))
    s.publish_confirmed(exchange, messages, mandatory=True)


def one_queue_per_message(s):
    """Each message reaches one queue. A hash chooses the same queue again, chance does not."""
    connection, channel = open_channel(s)
    for kind, arguments, header, is_stable in [
        ("x-consistent-hash", None, None, True),
        ("x-consistent-hash", {"hash-header": "h"}, "h", True),
        ("x-modulus-hash", None, None, True),
        ("x-random", None, None, False),
        ("x-local-random", None, None, False),
    ]:
        name = s.name("one")
        channel.exchange_declare(name, kind, arguments=arguments)
        queues = [queue(channel) for _ in range(3)]
        for q in queues:
            channel.queue_bind(q, name, "" if kind == "x-local-random" else "5")
        publish_texts(s, name, header)
        first = [consumed(s, channel, q) for q in queues]
        publish_texts(s, name, header)
        second = [consumed(s, channel, q) for q in queues]
        s.equal(sorted(TEXTS), sorted(sum(first, [])), f"{kind}: each message reaches one queue")
        s.check(all(len(bodies) > 50 for bodies in first), f"{kind}: all queues get messages")
        s.equal(is_stable, first == second, f"{kind}: the second time, messages reach the same queues")
        channel.exchange_delete(name)
        s.ok(f"{kind} {arguments}")
    connection.close()


def weights(s):
    """A queue with nine times the weight gets about nine times the messages; a second binding does not count."""
    connection, channel = open_channel(s)
    name = s.name("weights")
    channel.exchange_declare(name, "x-consistent-hash")
    light, heavy = queue(channel, s.name("light")), queue(channel, s.name("heavy"))
    channel.queue_bind(light, name, "10")
    channel.queue_bind(heavy, name, "90")
    channel.queue_bind(light, name, "1000")
    publish_texts(s, name)
    share = len(consumed(s, channel, light)) / len(TEXTS)
    s.check(0.04 < share < 0.18, f"the light queue got {share:.0%}")
    channel.exchange_delete(name)
    connection.close()
    s.ok("weights")


def same_again(s):
    """If the exchange and its queues are deleted and declared again, each key keeps its queue."""
    connection, channel = open_channel(s)
    name, found = s.name("again"), []
    for _ in range(2):
        channel.exchange_declare(name, "x-consistent-hash")
        queues = [queue(channel, f"{name}-{number}") for number in range(3)]
        for q in queues:
            channel.queue_bind(q, name, "1")
        publish_texts(s, name)
        found.append([consumed(s, channel, q) for q in queues])
        for q in queues:
            channel.queue_delete(q)
        channel.exchange_delete(name)
    s.equal(found[0], found[1], "the keys of the queues")
    connection.close()
    s.ok("the same queues again")


def history(s):
    """New bindings get the latest messages; a message without another destination is returned all the same."""
    connection, channel = open_channel(s)
    name = s.name("recent")
    channel.exchange_declare(name, "x-recent-history", arguments={"x-recent-history-length": 3})
    for number in range(5):
        try:
            channel.basic_publish(name, f"k{number}", str(number).encode(), mandatory=True)
            raise AssertionError("the message is not returned")
        except pika.exceptions.UnroutableError:
            pass
    skipped = pika.BasicProperties(headers={"x-recent-history-no-store": True})
    channel.basic_publish(name, "k", b"skipped", skipped)
    q = queue(channel)
    for key, expected in [("a", ["2", "3", "4"]), ("a", []), ("b", ["2", "3", "4"])]:
        channel.queue_bind(q, name, key)
        s.equal(expected, drained(channel, q), f"after a binding with key {key!r}")
    channel.basic_publish(name, "k", b"5")
    s.equal(["5"], drained(channel, q), "a new message")
    channel.exchange_delete(name)
    connection.close()
    s.ok("history")


def selectors(s):
    connection, channel = open_channel(s)
    name = s.name("jms")
    channel.exchange_declare(name, "x-jms-topic", arguments={"rjms_version": "3.0"})
    red = "{'and',{'=',{ident,<<\"colour\">>},<<\"red\">>},{'>',{ident,<<\"size\">>},5}}."
    other = "{'<>',{ident,<<\"colour\">>},<<\"red\">>}."
    queues = [queue(channel), queue(channel)]
    for q, selector in zip(queues, [red, other]):
        channel.queue_bind(q, name, "ignored", {"rjms_erlang_selector": selector})
    for body, headers in [
        (b"large red", {"colour": "red", "size": 9}),
        (b"small red", {"colour": "red", "size": 1}),
        (b"blue", {"colour": "blue"}),
        (b"plain", {"size": 9}),
    ]:
        channel.basic_publish(name, "any", body, pika.BasicProperties(headers=headers))
    s.equal([["large red"], ["blue"]], [drained(channel, q) for q in queues], "selected messages")
    channel.exchange_delete(name)
    connection.close()
    s.ok("selectors")


def header_values(s):
    """Tables, arrays and timestamps in bindings to a headers exchange."""
    connection, channel = open_channel(s)
    time = datetime.datetime(2020, 1, 1)
    seconds = 1577836800
    values = [[1, "a"], [1], {"a": 1, "b": "x"}, {"b": "x", "a": 1}, time, seconds, seconds * 1000, b"a", "a"]
    queues = []
    for value in values:
        queues.append(queue(channel))
        channel.queue_bind(queues[-1], "amq.headers", "", {"x-match": "all", "h": value})
    reached = []
    for value in values:
        channel.basic_publish("amq.headers", "", b"m", pika.BasicProperties(headers={"h": value}))
        reached.append([place for place, q in enumerate(queues) if drained(channel, q)])
    # A timestamp counts as seconds in a binding, and as milliseconds in a message.
    s.equal([[0], [1], [2], [3], [6], [4, 5], [6], [7, 8], [7, 8]], reached, "matching bindings")
    connection.close()
    s.ok("header values")


def refusals(s):
    connection, channel = open_channel(s)
    hashed, local, jms = s.name("hashed"), s.name("local"), s.name("selected")
    channel.exchange_declare(hashed, "x-consistent-hash")
    channel.exchange_declare(local, "x-local-random")
    channel.exchange_declare(jms, "x-jms-topic")
    # Only the arguments of a new exchange are checked.
    channel.exchange_declare(hashed, "x-consistent-hash", arguments={"hash-property": "no"})
    q = queue(channel)
    failed = "PRECONDITION_FAILED - "

    def declares(kind, arguments):
        return lambda ch: ch.exchange_declare(s.name("new"), kind, arguments=arguments)

    def binds(exchange, key, arguments=None):
        return lambda ch: ch.queue_bind(q, exchange, key, arguments)

    def selects(selector):
        return binds(jms, "", {"rjms_erlang_selector": selector})

    both = {"hash-header": "a", "hash-property": "message_id"}
    for text, action in [
        ("hash-header and hash-property are mutually exclusive", declares("x-consistent-hash", both)),
        ("Unsupported property: app_id", declares("x-consistent-hash", {"hash-property": "app_id"})),
        ("The binding key must be an integer: <<\"x\">>", binds(hashed, "x")),
        ("The binding key must be an integer: <<>>", binds(hashed, "")),
        ("The binding key must be greater than 0", binds(hashed, "0")),
        ("The binding key must not exceed 10000", binds(hashed, "10001")),
        ("Non empty binding 'k' key not permitted", binds(local, "k")),
        ("Destination not found", lambda ch: ch.exchange_bind("amq.fanout", local, "")),
        ("invalid JMS selector: trailing_characters", selects("true. 1")),
        ("invalid JMS selector: max_depth_exceeded", selects("[" * 18)),
        (
            f"inequivalent arg 'type' for exchange '{local}' in vhost '/': received ''x-random'' but current is "
            "''x-local-random''",
            lambda ch: ch.exchange_declare(local, "x-random"),
        ),
    ]:
        s.closes_channel(connection, 406, failed + text, action)
    for name in [hashed, local, jms]:
        channel.exchange_delete(name)
    connection.close()


run(one_queue_per_message, weights, same_again, history, selectors, header_values, refusals)
