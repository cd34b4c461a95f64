"""The big things that one client does. Each scene gets a new broker, and each `watch` is a row of the table."""

import contextlib
import selectors
import shutil
import ssl
import struct
import time
from concurrent.futures import ThreadPoolExecutor

from clients import Amqp, Stomp, api, dial, import_queues, message, method, short, until

SCENES = {}
# RabbitMQ has no delayed exchange, and no selectors for queues.
ONLY_TROIKA = ["delayed", "selector"]


def scene(function):
    SCENES[function.__name__] = function


def filled(name, count, size=100, arguments=None, **more):
    client = Amqp()
    client.declare(name, arguments)
    client.publish(message(name, b"x" * size, **more), count)
    return client


@scene
def idle(stage):
    with stage.watch("nothing"):
        time.sleep(2)


@scene
def backlog(stage):
    count, held = (stage.scaled(1_000_000), stage.scaled(200_000))
    with stage.watch(f"fill a queue with {count:,} messages"):
        client = filled("deep", count)
    consumer = Amqp()
    with stage.watch(f"a consumer takes {held:,} without acknowledging"):
        for _ in range(4):
            consumer.consume("deep", acks=True, prefetch=min(65535, held // 4))
        consumer.receive(4 * min(65535, held // 4))
    with stage.watch("it disconnects"):
        consumer.drop()
        until(lambda: client.length("deep") == count)
    with stage.watch(f"purge {count:,}"):
        client.purge("deep")
    client = filled("deep", count)
    with stage.watch(f"delete a queue of {count:,}"):
        client.delete("deep")


@scene
def expiry(stage):
    count = stage.scaled(1_000_000)
    Amqp().declare("dead")
    client = Amqp()
    client.declare("ttl", {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
    client.publish(message("ttl", b"the head holds the others back"))
    client.publish(message("ttl", bytes(100), expiration=1000), count)
    time.sleep(1)
    with stage.watch(f"{client.length('ttl') - 1:,} expire at once into a dead-letter queue"):
        client.send(method(60, 70, b"\x00\x00" + short("ttl") + b"\x01"))
        until(lambda: client.length("dead") >= count)
    with stage.watch("a policy cuts that queue to 10"):
        api("PUT", "/api/policies/%2F/cut", {"pattern": "^dead$", "definition": {"max-length": 10}})
        until(lambda: client.length("dead") <= 10)
    api("DELETE", "/api/policies/%2F/cut")
    client.delete("dead")
    client.delete("ttl")


@scene
def delayed(stage):
    count, client = (stage.scaled(1000) * 1000, Amqp())
    client.exchange("later", "x-delayed-message", {"x-delayed-type": "fanout"})
    client.bind(client.declare("due"), "later")
    due = time.time() + 3 + count / 40_000
    for _ in range(count // 1000):
        client.publish(
            message("", bytes(100), "later", headers={"x-delay": max(1, int((due - time.time()) * 1000))}), 1000
        )
    time.sleep(max(0, due - time.time() - 2))
    with stage.watch(f"{count - client.length('due'):,} delayed messages are due at once"):
        until(lambda: client.length("due") >= count)
    client.delete("due")


@scene
def selector(stage):
    client, reader = (filled("sifted", stage.scaled(1_000_000), headers={"colour": "red"}), Stomp())
    client.publish(message("sifted", b"x", headers={"colour": "blue"}))
    with stage.watch(f"a selector finds the last of {stage.scaled(1_000_000):,}"):
        reader.send("SUBSCRIBE", {"id": 1, "destination": "/queue/sifted", "selector": "colour = 'blue'"})
        reader.expect("MESSAGE")
    reader.socket.close()
    client.delete("sifted")


@scene
def large(stage):
    client = Amqp()
    client.consume(client.declare("large"))
    for megabytes in (15, 100):
        frames = message("large", bytes(megabytes << 20))
        with stage.watch(f"3 messages of {megabytes} MB, sent and received"):
            for _ in range(3):
                client.publish(frames)
                client.receive(client.sent)
    client.delete("large")


@scene
def text(stage):
    client, sender = (Amqp(), Stomp())
    client.declare("text")
    body = "Grüße, 世界 😀 and some plain words. ".encode() * 2_200_000
    with stage.watch(f"{len(body) >> 20} MB of STOMP text, sent"):
        sender.send("SEND", {"destination": "/queue/text", "persistent": "true", "receipt": 1}, body)
        sender.expect("RECEIPT")
    with stage.watch("received with AMQP"):
        client.consume("text")
        client.receive(1)
    sender.socket.close()
    client.delete("text")


@scene
def again(stage):
    client, consumer, frames = (Amqp(), Amqp(), message("first", bytes(30 << 20)))
    client.declare("second")
    client.declare("first", {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "second"})
    client.ask(90, 10)
    with stage.watch("2 messages of 30 MB in a transaction"):
        client.send(frames)
        client.send(frames)
        client.ask(90, 20)
    consumer.publish(message("first", bytes(100 << 20)))
    with stage.watch("these and one of 100 MB are rejected, and received as dead letters"):
        consumer.consume("first", acks=True)
        consumer.receive(3)
        consumer.send(method(60, 120, struct.pack(">QB", 3, 1)))
        consumer.consume("second")
        consumer.receive(6)
    client.delete("first")
    client.delete("second")


@scene
def cold(stage):
    count = stage.scaled(500_000)
    client = filled("cold", count, 2000)
    if stage.broker.is_troika:
        with stage.watch(f"backup with {count // 500} MB waiting"):
            stage.broker.run("backup", "copy")
        shutil.rmtree(stage.broker.folder / "copy")
    stage.broker.evict()
    with stage.watch(f"read {count // 500} MB that are not in the page cache"):
        client.consume("cold", acks=True, prefetch=1000)
        client.receive(count, ack_every=200)
    client.delete("cold")


def traffic(megabytes, beside=None):
    client = Amqp()
    client.consume(client.declare("fast"))
    for _ in range(megabytes):
        client.publish(message("fast", bytes(1 << 16)), 16)
        client.receive(client.sent)
        if beside:
            beside()
    client.delete("fast")


@scene
def compaction(stage):
    slow = filled("slow", 1)
    with stage.watch("1.6 GB pass a slow queue (compaction)"):
        traffic(1600, lambda: slow.publish(message("slow", bytes(1000)), 10))
        time.sleep(2)
    slow.delete("slow")


@scene
def handshakes(stage):
    context, count, waiting = (ssl._create_unverified_context(), stage.scaled(5000), selectors.DefaultSelector())
    hello = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), hello).do_handshake()
    hello, begun = (hello.read(), 0)
    with stage.watch(f"{count:,} TLS hellos are answered (RSA 2048), 500 at once"):
        while begun < count or waiting.get_map():
            while begun < count and len(waiting.get_map()) < 500:
                link, begun = (dial(5671, 60), begun + 1)
                link.sendall(hello)
                waiting.register(link, selectors.EVENT_READ)
            for key, _ in waiting.select():
                waiting.unregister(key.fileobj)
                key.fileobj.close()


@scene
def clients(stage):
    count, sender = (stage.scaled(10_000), Amqp())
    sender.exchange("all", "fanout")

    def subscriber(_):
        client = Amqp()
        queue = client.declare("", flags=4)
        client.bind(queue, "all")
        client.consume(queue)
        return client

    with stage.watch(f"{count:,} clients connect, each with a queue"), ThreadPoolExecutor(16) as pool:
        crowd = list(pool.map(subscriber, range(count)))
    with stage.watch("20 messages to all of them"):
        sender.publish(message("", bytes(100), "all", False), 20)
        for client in crowd:
            client.receive(20)
    with stage.watch("all drop"):
        for client in crowd:
            client.drop()
        time.sleep(3)


@scene
def fanout(stage):
    count, client = (stage.scaled(10_000), Amqp())
    import_queues([f"q{n}" for n in range(count)], "amq.fanout")
    for burst in (1, 500):
        with stage.watch(f"{burst} persistent to {count:,} durable queues"):
            client.publish(message("", bytes(100), "amq.fanout"), burst)


@scene
def queues(stage):
    count = stage.scaled(50_000)
    with stage.watch(f"import {count:,} queues"):
        import_queues([f"q{n}" for n in range(count)])
    with stage.watch("nothing, with these queues"):
        time.sleep(5)
    with stage.watch("a policy for all of them"):
        api("PUT", "/api/policies/%2F/all", {"pattern": "^q", "definition": {"max-length": 100000}})
        time.sleep(2)
    with stage.watch("the console's overview and first page of queues"):
        api("GET", "/api/overview")
        api("GET", "/api/queues?page=1&page_size=100&sort=messages")
    with stage.watch("300 MB pass another queue (checkpoints)"):
        traffic(300)
    with stage.watch("Prometheus: /metrics and /metrics/per-object"):
        api("GET", "/metrics", port=15692)
        api("GET", "/metrics/per-object", port=15692)
