"""An operator changes existing queues and exchanges by policies of `rabbitmqctl`.

Against RabbitMQ, the argument `troikactl` is the path of its own tool.
"""

import json

import pika

from scenario import run


def prepare(s, base, **options):
    """A channel with confirms, and a declared queue."""
    channel, queue = s.open().channel(), s.name(base)
    channel.confirm_delivery()
    channel.queue_declare(queue, **options)
    return channel, queue


def set_policy(s, name, pattern, definition, *options, command="set_policy", warning=None):
    s.rabbitmqctl(command, s.name(name), f"^{pattern}$", json.dumps(definition), *options, warning=warning)


def publish(channel, queue, *bodies):
    for body in bodies:
        channel.basic_publish("", queue, body)


def refuses(s, channel, queue, body):
    try:
        publish(channel, queue, body)
        raise AssertionError(f"queue {queue!r} takes {body!r}")
    except pika.exceptions.NackError:
        s.ok(f"{queue} refuses {body}")


def expiry(s):
    """Messages expire, and become dead letters, until the policy is cleared."""
    channel, queue = prepare(s, "policy-ttl")
    dead = channel.queue_declare(s.name("policy-dead")).method.queue
    definition = {"message-ttl": 200, "dead-letter-exchange": "", "dead-letter-routing-key": dead}
    set_policy(s, "ttl", queue, definition, "--apply-to", "queues")
    publish(channel, queue, b"late")
    _, properties, body = s.get(channel, dead, auto_ack=True)
    death = properties.headers["x-death"][0]
    s.equal((b"late", queue, "expired"), (body, death["queue"], death["reason"]), "the dead letter")
    s.rabbitmqctl("clear_policy", s.name("ttl"))
    publish(channel, queue, b"stays")
    method, _, _ = s.get(channel, queue)
    channel.basic_reject(method.delivery_tag, requeue=False)
    s.equal((0, 0), (s.ready(channel, queue), s.ready(channel, dead)), "without a policy")
    for name in (queue, dead):
        channel.queue_delete(name)
    s.ok("message-ttl and dead letters")


def length(s):
    channel, queue = prepare(s, "policy-length", durable=True)
    publish(channel, queue, b"1", b"2", b"3", b"4")
    set_policy(s, "short", queue, {"max-length": 2})
    s.until("the queue drops its oldest messages", lambda: s.ready(channel, queue) == 2)
    publish(channel, queue, b"5")
    s.equal([b"4", b"5"], s.bodies(channel, queue, 2), "the newest messages")
    set_policy(s, "short", queue, {"max-length": 1, "overflow": "reject-publish"})
    publish(channel, queue, b"6")
    refuses(s, channel, queue, b"7")
    s.rabbitmqctl("clear_policy", s.name("short"))
    publish(channel, queue, b"8")
    s.equal([b"6", b"8"], s.bodies(channel, queue, 2), "without a policy")
    channel.queue_delete(queue)
    s.ok("max-length and overflow")


def operator(s):
    """Of a user's and an operator's policy, the lower limit applies."""
    channel, queue = prepare(s, "policy-operator")
    refusing = {"overflow": "reject-publish"}
    set_policy(s, "wide", queue, {"max-length": 3, **refusing})
    set_policy(s, "narrow", queue, {"max-length": 1}, command="set_operator_policy")
    publish(channel, queue, b"1")
    refuses(s, channel, queue, b"2")
    s.rabbitmqctl("clear_operator_policy", s.name("narrow"))
    publish(channel, queue, b"3")
    warning = f'policy "{s.name("higher")}" replaces policy "{s.name("wide")}" for queue "{queue}"'
    warning += "; this sets max-length"
    set_policy(s, "higher", queue, {"max-length": 2, **refusing}, "--priority", "1", warning=warning)
    refuses(s, channel, queue, b"4")
    for name in ("wide", "higher"):
        s.rabbitmqctl("clear_policy", s.name(name))
    channel.queue_delete(queue)
    s.ok("operator policies and priorities")


def alternate(s):
    channel, queue = prepare(s, "policy-spare")
    exchange = s.name("policy-exchange")
    channel.exchange_declare(exchange, "direct")
    channel.queue_bind(queue, "amq.fanout")
    set_policy(s, "spare", exchange, {"alternate-exchange": "amq.fanout"}, "--apply-to", "exchanges")
    channel.basic_publish(exchange, "nobody", b"caught", mandatory=True)
    s.equal([b"caught"], s.bodies(channel, queue, 1), "by the alternate exchange")
    s.rabbitmqctl("clear_policy", s.name("spare"))
    try:
        channel.basic_publish(exchange, "nobody", b"lost", mandatory=True)
        raise AssertionError("the message is routed without a policy")
    except pika.exceptions.UnroutableError:
        s.ok("alternate-exchange")
    channel.queue_delete(queue)
    channel.exchange_delete(exchange)


def patterns(s):
    """Patterns are those of PCRE, whose classes have ASCII characters only."""
    vhost = s.name("policy-patterns")
    s.rabbitmqctl("add_vhost", vhost)
    s.rabbitmqctl("set_permissions", "-p", vhost, "guest", ".*", ".*", ".*")
    s.rabbitmqctl("set_policy", "-p", vhost, "p", r"^\Qa.b\E\h\w\d$", json.dumps({"max-length": 1}))
    expected = {"a.b x1": "p", "a-b x1": "", "a.b \u0436" "1": "", "a.b x\u0661": ""}
    channel = s.open(virtual_host=vhost).channel()
    for queue in expected:
        channel.queue_declare(queue, durable=True)
    listed = json.loads(s.rabbitmqctl("list_queues", "-p", vhost, "name", "policy", "--formatter", "json"))
    s.equal(expected, {queue["name"]: queue["policy"] for queue in listed}, "the policies of the queues")
    s.rabbitmqctl("delete_vhost", vhost)


def predeclared(s):
    """A policy for all names also changes the predeclared exchanges of a virtual host, and survives a kill."""
    vhost = s.name("policy-all")
    s.rabbitmqctl("add_vhost", vhost)
    s.rabbitmqctl("set_permissions", "-p", vhost, "guest", ".*", ".*", ".*")
    s.rabbitmqctl("set_policy", "-p", vhost, "all", ".*", json.dumps({"alternate-exchange": "amq.fanout"}))
    channel = s.open(virtual_host=vhost).channel()
    channel.queue_declare("spare", durable=True)
    channel.queue_bind("spare", "amq.fanout")
    s.kill_server()
    channel = s.open(virtual_host=vhost).channel()
    channel.confirm_delivery()
    channel.basic_publish("amq.direct", "nobody", b"caught", mandatory=True)
    s.equal([b"caught"], s.bodies(channel, "spare", 1), "by the alternate exchange, after a kill")
    s.rabbitmqctl("delete_vhost", vhost)


def replies(s):
    """Neither policies nor the limit of queues concern direct replies."""
    vhost, reply_to = s.name("policy-replies"), "amq.rabbitmq.reply-to"
    s.rabbitmqctl("add_vhost", vhost)
    s.rabbitmqctl("set_permissions", "-p", vhost, "guest", ".*", ".*", ".*")
    definition = json.dumps({"max-length": 0, "overflow": "reject-publish"})
    s.rabbitmqctl("set_policy", "-p", vhost, "none", "^amq", definition)
    s.rabbitmqctl("set_vhost_limits", "-p", vhost, json.dumps({"max-queues": 1}))
    connection, received = s.open(virtual_host=vhost), []
    first, second = connection.channel(), connection.channel()
    first.basic_consume(reply_to, lambda *_: None, auto_ack=True)
    first.queue_declare("requests", durable=True)
    second.basic_consume(reply_to, lambda *delivery: received.append(delivery[3]), auto_ack=True)
    second.basic_publish("", "requests", b"ping", pika.BasicProperties(reply_to=reply_to))
    address = s.get(first, "requests", auto_ack=True)[1].reply_to
    first.basic_publish("", address, b"pong")
    s.until("the reply", lambda: connection.process_data_events(0.05) or received)
    s.equal([b"pong"], received, "replies")
    s.rabbitmqctl("delete_vhost", vhost)


run(expiry, length, operator, alternate, patterns, predeclared, replies)
