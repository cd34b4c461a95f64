"""De-duplication: a publisher that saw no confirm sends its messages again after SIGKILL, and each is there once.
RabbitMQ needs its plugin `rabbitmq_message_deduplication` for this scenario, and does not pass `killed`."""

import threading

import pika

from scenario import run

COUNT = 1500
ROUNDS = 3


def unique(key, **properties):
    return pika.BasicProperties(headers={"x-deduplication-header": key}, delivery_mode=2, **properties)


def queued(s):
    """A key leaves with its message, so that a job can be queued again when it is done."""
    connection = s.open()
    channel = connection.channel()
    channel.confirm_delivery()
    q = s.name("jobs")
    channel.queue_declare(q, durable=True, arguments={"x-message-deduplication": True})
    for body in [b"1", b"2"]:
        channel.basic_publish("", q, body, unique("job"), mandatory=True)
    method, _, body = s.get(channel, q)
    s.equal((b"1", 0), (body, method.message_count), "the first message, and no other")
    channel.basic_publish("", q, b"3", unique("job"))
    channel.basic_ack(method.delivery_tag)
    channel.basic_publish("", q, b"4", unique("job"))
    s.equal([b"4"], s.bodies(channel, q, 1), "a duplicate is dropped until the job is acknowledged")
    channel.queue_delete(q)
    connection.close()
    s.ok("queued")


def routed(s):
    """An exchange forgets a key after its time, or when there are too many newer ones."""
    connection = s.open()
    channel = connection.channel()
    channel.confirm_delivery()
    name = s.name("once")
    arguments = {"x-cache-size": 2, "x-cache-ttl": 60_000}
    channel.exchange_declare(name, "x-message-deduplication", durable=True, arguments=arguments)
    queues = [channel.queue_declare("", exclusive=True).method.queue for _ in range(2)]
    for q in queues:
        channel.queue_bind(q, name, "ignored")
    for key in ["a", "a", "b", "a", "c", "a"]:
        channel.basic_publish(name, "", key.encode(), unique(key))
    for q in queues:
        s.equal([b"a", b"b", b"c", b"a"], s.bodies(channel, q, 4), "messages without the duplicates")
    channel.exchange_delete(name)
    connection.close()
    s.ok("routed")


def publish_until_killed(s, queue, exchange, key):
    """Publishes without waiting for confirms. The server is killed in the middle."""
    channel = s.open().channel()
    killer = threading.Thread(target=s.kill_server)
    try:
        for number in range(COUNT):
            if number == COUNT // 2:
                s.until("messages are stored before the kill", lambda: s.ready(channel, queue))
                killer.start()
            channel.basic_publish(exchange, key, str(number).encode(), unique(number))
        channel.connection.process_data_events(time_limit=10)
    except (pika.exceptions.AMQPError, OSError):
        pass
    killer.join()


def publish_all(s, exchange, key):
    s.publish_confirmed(exchange, [(key, str(number).encode(), unique(number)) for number in range(COUNT)])


def killed(s):
    everything = sorted(str(number).encode() for number in range(COUNT))
    for round in range(ROUNDS):
        connection = s.open()
        channel = connection.channel()
        q, name = s.name(f"killed{round}"), s.name(f"source{round}")
        window = {"x-cache-size": COUNT} if round > 0 else {}
        by_exchange = round == 2
        if by_exchange:
            channel.exchange_declare(name, "x-message-deduplication", durable=True, arguments=window)
            channel.queue_declare(q, durable=True)
            channel.queue_bind(q, name, "")
        else:
            channel.queue_declare(q, durable=True, arguments={"x-message-deduplication": True, **window})
        connection.close()
        target = (name, "") if by_exchange else ("", q)
        publish_until_killed(s, q, *target)
        connection = s.open()
        channel = connection.channel()
        stored = s.ready(channel, q)
        s.check(0 < stored, "messages were stored before the kill")
        publish_all(s, *target)
        found = sorted(body for _, _, body in s.consumed(channel, q, COUNT))
        s.equal(everything, found, f"each message once, {stored} of them before the kill")
        if window:
            publish_all(s, *target)
            s.kill_server()
            connection = s.open()
            channel = connection.channel()
            publish_all(s, *target)
            s.empty(channel, q)
        channel.queue_delete(q)
        channel.exchange_delete(name)
        connection.close()
        s.ok(f"killed, {stored} of {COUNT} stored before")


run(queued, routed, killed)
