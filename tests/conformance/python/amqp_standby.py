"""pika with a list of addresses goes on at the server that took over; nothing that was confirmed is lost."""

import pika

from scenario import run

BEFORE = 500
AFTER = 100


def both(s):
    """The parameters of both servers; pika takes the first one that answers."""
    ports = [s.port, int(s.args["standby_amqp"])]
    return [pika.ConnectionParameters(s.host, port) for port in ports]


def publish(channel, queue, numbers):
    for number in numbers:
        persistent = pika.BasicProperties(delivery_mode=2)
        channel.basic_publish("", queue, str(number).encode(), persistent)


def goes_on(s):
    queue = s.name("standby")
    connection = pika.BlockingConnection(both(s))
    channel = connection.channel()
    channel.queue_declare(queue, durable=True)
    channel.confirm_delivery()
    publish(channel, queue, range(BEFORE))
    held, _, _ = s.get(channel, queue)
    s.equal(False, held.redelivered, "the first delivery")

    s.kill_server()

    try:
        channel.basic_publish("", queue, b"lost")
        raise AssertionError("a broken connection confirms")
    except pika.exceptions.AMQPConnectionError:
        s.ok("the connection breaks")
    connection = pika.BlockingConnection(both(s))
    channel = connection.channel()
    channel.confirm_delivery()
    publish(channel, queue, range(BEFORE, BEFORE + AFTER))
    s.ok("the producer goes on")
    expected = [str(number).encode() for number in range(BEFORE + AFTER)]
    s.equal(expected, s.bodies(channel, queue, BEFORE + AFTER), "confirmed messages, in order")
    connection.close()
    s.ok("the consumer goes on")


run(goes_on)
