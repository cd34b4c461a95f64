"""The events that `amq.rabbitmq.event` gets when an AMQP client works."""

from scenario import run


def expected(queue, exchange):
    """Keys, and the headers that do not differ between runs and brokers."""
    binding = {
        "source_name": exchange, "source_kind": "exchange", "destination_name": queue, "destination_kind": "queue",
        "routing_key": "k", "arguments": ["{<<\"a\">>,signedint,1}"], "vhost": "/",
    }
    flags = {"durable": True, "auto_delete": False, "vhost": "/"}
    consumer = {"consumer_tag": "mine", "queue": queue, "vhost": "/"}
    return [
        ("user.authentication.success", {"name": "guest", "auth_mechanism": "PLAIN", "peer_host": "{127,0,0,1}"}),
        ("connection.created", {"user": "guest", "vhost": "/", "protocol": "{0,9,1}", "user_provided_name": queue}),
        ("channel.created", {"number": 1, "user": "guest", "vhost": "/"}),
        ("queue.created", {"name": queue, "exclusive": False, "type": "rabbit_classic_queue", **flags}),
        ("exchange.created", {"name": exchange, "type": "topic", "internal": False, "arguments": [], **flags}),
        ("binding.created", binding),
        ("consumer.created", {"ack_required": True, "prefetch_count": 0, **consumer}),
        ("consumer.deleted", consumer),
        ("binding.deleted", binding),
        ("queue.deleted", {"name": queue, "type": "rabbit_classic_queue", "vhost": "/"}),
        ("exchange.deleted", {"name": exchange, "vhost": "/"}),
        ("channel.closed", {"consumer_count": 0}),
        ("connection.closed", {"user_provided_name": queue}),
    ]


def events(s):
    connection = s.open()
    channel = connection.channel()
    log = channel.queue_declare("", exclusive=True).method.queue
    queue, exchange = s.name("observed"), s.name("observed-x")
    wanted = expected(queue, exchange)
    for key in {key for key, _ in wanted}:
        channel.queue_bind(log, "amq.rabbitmq.event", key)
    client = s.open(client_properties={"connection_name": queue})
    work = client.channel()
    work.queue_declare(queue, durable=True)
    work.exchange_declare(exchange, "topic", durable=True)
    work.queue_bind(queue, exchange, "k", {"a": 1})
    work.basic_consume(queue, lambda *_: None, consumer_tag="mine")
    work.basic_cancel("mine")
    work.queue_delete(queue)
    work.exchange_delete(exchange)
    work.close()
    client.close()
    for key, headers in wanted:
        # Other clients of the same broker cause events, too.
        while True:
            method, properties, body = s.get(channel, log, auto_ack=True)
            found = {name: properties.headers.get(name) for name in headers}
            if (method.routing_key, found) == (key, headers):
                break
            is_ours = queue in str(properties.headers)
            s.check(not is_ours, f"expected {key} {headers}, found {method.routing_key} {found}")
        s.equal((b"", 2), (body, properties.delivery_mode), key)
        s.check(properties.headers["timestamp_in_ms"] // 1000 == properties.timestamp, "both timestamps")
        s.ok(key)
    connection.close()


run(events)
