"""What Troika does not serve yet is refused in the protocol's own words, never accepted and dropped."""

from scenario import run


def arguments(s):
    connection = s.open()
    queue = s.name("refused")
    s.closes_channel(
        connection, 406,
        f"PRECONDITION_FAILED - invalid arg 'x-queue-type' for queue '{queue}' in vhost '/': "
        "\"unsupported queue type 'tape'\"",
        lambda c: c.queue_declare(queue, durable=True, arguments={"x-queue-type": "tape"}))
    # Nothing was declared on the way, and an argument that RabbitMQ does not know is no obstacle.
    s.closes_channel(connection, 404, f"NOT_FOUND - no queue '{queue}' in vhost '/'",
                     lambda c: c.queue_declare(queue, passive=True))
    channel = connection.channel()
    channel.queue_declare(queue, arguments={"x-of-ours": "kept"})
    channel.queue_delete(queue)
    connection.close()


run(arguments)
