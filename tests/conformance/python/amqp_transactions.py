"""Transactions, and requests with direct replies."""

import pika

from scenario import run

REPLIES = "amq.rabbitmq.reply-to"
PERSISTENT = pika.BasicProperties(delivery_mode=2)


def transactions(s):
    connection = s.open()
    channel, queue = connection.channel(), s.name("tx")
    channel.queue_declare(queue, durable=True)
    channel.tx_select()
    for body in (b"1", b"2"):
        channel.basic_publish("", queue, body, PERSISTENT)
    s.equal(0, s.ready(channel, queue), "messages before the commit")
    channel.tx_commit()
    first, _, _ = channel.basic_get(queue)
    channel.basic_ack(first.delivery_tag)
    channel.basic_publish("", queue, b"lost", PERSISTENT)
    channel.tx_rollback()
    # The tag is valid again, and the message was not redelivered.
    s.equal(1, s.ready(channel, queue), "messages after the rollback")
    channel.basic_ack(first.delivery_tag)
    channel.tx_commit()
    connection.close()
    connection = s.open()
    channel = connection.channel()
    s.equal([b"2"], s.bodies(channel, queue, 1), "messages after the commits")
    channel.queue_delete(queue)
    connection.close()
    s.ok("a commit, a rollback and another commit")


def errors(s):
    connection = s.open()
    failed = "PRECONDITION_FAILED - "
    s.closes_channel(connection, 406, failed + "channel is not transactional", lambda c: c.tx_commit())
    s.closes_channel(connection, 406, failed + "channel is not transactional", lambda c: c.tx_rollback())

    def both(first, second):
        return lambda c: (getattr(c, first)(), getattr(c, second)())

    s.closes_channel(connection, 406, failed + "cannot switch from tx to confirm mode",
                     both("tx_select", "confirm_delivery"))
    s.closes_channel(connection, 406, failed + "cannot switch from confirm to tx mode",
                     both("confirm_delivery", "tx_select"))

    def overfull(channel):
        options = {"x-max-length": 1, "x-overflow": "reject-publish"}
        queue = channel.queue_declare("", exclusive=True, arguments=options).method.queue
        channel.tx_select()
        for _ in range(3):
            channel.basic_publish("", queue, b"")
        channel.tx_commit()

    s.closes_channel(connection, 406, failed + "partial tx completion", overfull)
    connection.close()


def requests(s):
    connection, other = s.open(), s.open()
    server, client = connection.channel(), connection.channel()
    queue = server.queue_declare("", exclusive=True).method.queue
    replies = []
    client.basic_consume(REPLIES, lambda _, method, properties, body: replies.append((method, body)), auto_ack=True)
    for number in range(3):
        client.basic_publish("", queue, b"%d" % number, pika.BasicProperties(reply_to=REPLIES))
    for _ in range(3):
        _, properties, body = s.get(server, queue, auto_ack=True)
        # The requester still waits.
        waits = server.queue_declare(properties.reply_to, passive=True).method
        s.equal((0, 1), (waits.message_count, waits.consumer_count), "the reply queue")
        server.basic_publish("", properties.reply_to, b"re: " + body)
    s.until("three replies", lambda: connection.process_data_events(0.1) or len(replies) == 3)
    s.equal([b"re: 0", b"re: 1", b"re: 2"], [body for _, body in replies], "replies")
    s.check(not any(method.redelivered for method, _ in replies), "a reply is marked as redelivered")
    s.closes_channel(other, 403, "ACCESS_REFUSED - cannot bind or unbind to a volatile (direct reply-to) queue",
                     lambda c: c.queue_bind(properties.reply_to, "amq.direct", "k"))
    client.close()
    s.closes_channel(other, 404, f"NOT_FOUND - no queue '{properties.reply_to}' in vhost '/'",
                     lambda c: c.queue_declare(properties.reply_to, passive=True))
    s.closes_channel(other, 406, "PRECONDITION_FAILED - fast reply consumer does not exist",
                     lambda c: c.basic_publish("", "", b"", pika.BasicProperties(reply_to=REPLIES)))
    s.closes_channel(other, 406, "PRECONDITION_FAILED - reply consumer cannot acknowledge",
                     lambda c: c.basic_consume(REPLIES, print))
    other.close()
    connection.close()
    s.ok("three requests with direct replies")


run(transactions, errors, requests)
