"""stomp.py in RabbitMQ's dialect, with pika as the other side. It passes unchanged against RabbitMQ with its plugin
`rabbitmq_stomp`: `stomp_rabbitmq.py stomp=61613 amqp=5672 run=1`."""

import pika
from scenario import run
from stomp_peer import Peer
from timeouts import ANSWER_S


def exchanges(s):
    channel, peer, name = s.open().channel(), Peer(s, vhost="/"), s.name("stomp.logs")
    s.check(peer.connected["server"].startswith("RabbitMQ/"), "dialect")
    channel.exchange_declare(name, "topic")
    queue = channel.queue_declare("", exclusive=True).method.queue
    channel.queue_bind(queue, name, "out.#")
    headers = {"content-type": "image/png", "amqp-message-id": "m", "app-id": "app", "correlation-id": "c",
               "timestamp": "1700000000", "expiration": "600000", "persistent": "true", "colour": "grün"}
    peer.send(f"/exchange/{name}/out.a%2Fb", b"\0\xff", headers)
    method, sent, body = s.get(channel, queue, auto_ack=True)
    s.equal((name, "out.a/b", b"\0\xff"), (method.exchange, method.routing_key, body), "to AMQP")
    found = (sent.content_type, sent.message_id, sent.app_id, sent.correlation_id, sent.timestamp, sent.delivery_mode)
    s.equal(("image/png", "m", "app", "c", 1700000000, 2), found, "properties")
    # RabbitMQ passes these on, too.
    sent.headers = {key: value for key, value in sent.headers.items() if key not in ("content-length", "receipt")}
    s.equal(({"colour": "grün"}, "600000"), (sent.headers, sent.expiration), "headers")
    peer.subscribe(f"/exchange/{name}/in.*")
    channel.basic_publish(name, "in.x", body, sent)
    frame = peer.receive()
    s.equal((f"/exchange/{name}/in.x", body), (frame.headers["destination"], frame.body), "from AMQP")
    s.equal(headers, {name: frame.headers.get(name) for name in headers}, "the same headers")
    peer.close()
    s.ok("exchanges")


def replies(s):
    channel, peer, name = s.open().channel(), Peer(s, vhost="/"), s.name("stomp.requests")
    channel.queue_declare(name, durable=True)
    peer.send(f"/amq/queue/{name}", "ask", {"reply-to": "/temp-queue/r"})
    channel.basic_publish("", s.get(channel, name, auto_ack=True)[1].reply_to, b"answer")
    frame = peer.receive()
    s.equal(("/temp-queue/r", b"answer"), (frame.headers["subscription"], frame.body), "a reply from AMQP")
    peer.subscribe(f"/amq/queue/{name}", {"ack": "client", "prefetch-count": "1"})
    own = channel.queue_declare("", exclusive=True).method.queue
    channel.basic_publish("", name, b"ask", pika.BasicProperties(reply_to=own))
    peer.request("NACK", peer.naming(peer.receive()))
    frame = peer.receive()
    s.equal("true", frame.headers["redelivered"], "a NACK returns the message")
    peer.send(frame.headers["reply-to"], "answer")
    s.equal([b"answer"], s.bodies(channel, own, 1), "a reply to AMQP")
    peer.close()
    s.ok("replies")


def durable_topic(s):
    channel, key = s.open().channel(), s.name("stomp.alerts")
    durable = {"durable": "true", "auto-delete": "false"}
    peer = Peer(s, vhost="/")
    peer.subscribe(f"/topic/{key}.#", durable)
    peer.close()
    channel.confirm_delivery()
    channel.basic_publish("amq.topic", f"{key}.a.b", b"kept", mandatory=True)
    peer = Peer(s, vhost="/")
    peer.subscribe(f"/topic/{key}.#", durable)
    s.equal(["kept"], peer.bodies(1), "a durable subscription")
    peer.request("UNSUBSCRIBE", {"id": f"/topic/{key}.#", **durable})
    peer.write("SEND", {"destination": f"/exchange/{key}/k"})
    s.check(key in peer.answer("ERROR").body.decode(), "the error names the missing exchange")
    s.equal(None, peer.answers.get(timeout=ANSWER_S), "an error closes the connection")
    s.ok("durable topic")


def plain_name(s):
    channel, peer, name = s.open().channel(), Peer(s, vhost="/"), s.name("stomp.plain")
    peer.send(name, "kept")
    s.equal([b"kept"], s.bodies(channel, name, 1), "the queue is declared")
    peer.close()
    s.ok("a name without a prefix")


run(exchanges, replies, durable_topic, plain_name)
