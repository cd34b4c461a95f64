"""A policy orders the messages of each key, whatever protocol has sent them."""

import json

import pika

from mqtt_steps import Device
from scenario import run
from stomp_peer import Peer

KEYS, ROUNDS = 6, 4


def ordered_queue(s, base, key):
    channel, queue = s.open().channel(), s.name(base)
    channel.confirm_delivery()
    channel.queue_declare(queue, durable=True)
    channel.queue_bind(queue, "amq.topic", f"{queue}.#")
    s.rabbitmqctl("set_policy", queue, f"^{queue}$", json.dumps({"message-group-by": key}))
    return channel, queue


class Worker:
    """A consumer that fails at its first message. `judge` has what all workers hold and have done."""

    def __init__(self, s, queue, judge):
        self.s, self.judge, self.held, self.settled = s, judge, [], 0
        self.connection = s.open()
        self.channel = self.connection.channel()
        self.channel.basic_qos(prefetch_count=3)
        self.channel.basic_consume(queue, self.receive)

    def receive(self, _, method, __, body):
        key, number = map(int, body.split())
        self.s.check(key not in self.judge["held"], f"key {key} is held twice")
        self.s.equal(self.judge["done"][key], number, f"the next message of key {key}")
        self.judge["held"].add(key)
        self.held.append((key, method.delivery_tag))

    def work(self):
        self.connection.process_data_events(0)
        if self.held:
            key, tag = self.held.pop(0)
            self.judge["held"].remove(key)
            if self.settled:
                self.judge["done"][key] += 1
                self.channel.basic_ack(tag)
            else:
                self.channel.basic_nack(tag)
            self.settled += 1

    def leave(self):
        self.judge["held"] -= {key for key, _ in self.held}
        self.channel.close()
        self.connection.close()


def work(s, workers, judge, messages):
    def is_done():
        for worker in workers:
            worker.work()
        return sum(judge["done"]) >= messages and all(worker.settled > 1 for worker in workers)

    s.until(f"{messages} messages, and work for each worker", is_done, lambda: sum(judge["done"]))


def header(s):
    """The key is a number, bytes, or a text."""
    channel, queue = ordered_queue(s, "by-customer", "header:customer")
    peer, device = Peer(s), Device(s, "by-customer")

    def amqp(body, key):
        channel.basic_publish("", queue, body, pika.BasicProperties(headers={"customer": key}, delivery_mode=2))

    senders = [
        amqp,
        lambda body, key: peer.send(f"/queue/{queue}", body.encode(), {"customer": str(key), "persistent": "true"}),
        lambda body, key: device.publish(f"{queue}/x", body, UserProperty=("customer", str(key))),
        lambda body, key: amqp(body, str(key).encode()),
    ]
    count = ROUNDS * len(senders)
    for key in range(KEYS):
        for number in range(count):
            senders[number % len(senders)](f"{key} {number}", key)
    peer.close()
    device.leave()
    judge = {"held": set(), "done": [0] * KEYS}
    workers = [Worker(s, queue, judge) for _ in range(2)]
    work(s, workers, judge, 10)
    workers.append(Worker(s, queue, judge))
    work(s, workers, judge, 25)
    s.ok("keys keep their order through nacks, and a late worker gets work")
    workers.pop(0).leave()
    work(s, workers, judge, 40)
    for worker in workers:
        worker.leave()
    s.kill_server()
    work(s, [Worker(s, queue, judge) for _ in range(2)], judge, KEYS * count)
    s.equal([count] * KEYS, judge["done"], "the messages of each key")
    s.ok("keys keep their order when a worker leaves, and after a kill")


def routing_key(s):
    """An MQTT topic is a routing key. A subscriber that does not acknowledge keeps its keys."""
    channel, queue = ordered_queue(s, "by-topic", "routing-key")
    device = Device(s, "by-topic")
    device.publish(f"{queue}/a", "a1")
    channel.basic_publish("amq.topic", f"{queue}.a", "a2")
    device.publish(f"{queue}/b", "b1")
    first, _, body = s.get(channel, queue)
    s.equal([b"a1", b"b1"], [body, *s.bodies(channel, queue, 1)], "what can be fetched while a1 is held")
    channel.basic_ack(first.delivery_tag)
    s.equal(b"a2", channel.basic_get(queue, auto_ack=True)[2], "right after the acknowledgement")
    peers = [Peer(s), Peer(s)]
    for peer in peers:
        peer.subscribe(f"/queue/{queue}")
    for number in range(3):
        for key in "cd":
            device.publish(f"{queue}/{key}", f"{key}{number}")
    s.equal([["c0", "c1", "c2"], ["d0", "d1", "d2"]], sorted(peer.bodies(3) for peer in peers), "by subscriber")
    s.ok("the routing key orders gets and STOMP subscribers")


def streams(s):
    stream = s.name("by-key-stream")
    s.open().channel().queue_declare(stream, durable=True, arguments={"x-queue-type": "stream"})
    warning = f'no effect of message-group-by on stream "{stream}": only classic and quorum queues have message groups'
    s.rabbitmqctl("set_policy", stream, f"^{stream}$", '{"message-group-by": "routing-key"}', warning=warning)
    s.ok("a policy names the stream that it cannot order")


run(header, routing_key, streams)
