"""The soak's clients in Python: pika, paho, stomp.py and rstream.

The harness's `cluster/soak/clients.rs` describes the dialogue. A publisher or consumer is a function that works on one
connection. After a failure it is called again, with a random node.
"""

import asyncio
import contextlib
import logging
import os
import queue
import random
import sys
import threading
import time
import types

import paho.mqtt.client as paho
import pika
import rstream
from rstream import OffsetType, exceptions, schema
from rstream.client import Client
from scenario import run
from stomp_peer import Peer
from timeouts import ANSWER_S

rstream.constants.DEFAULT_REQUEST_TIMEOUT = ANSWER_S
rstream.connection.CONNECT_TIMEOUT = ANSWER_S

LOGIN = ("ann", "sesame")
POLL_S = 0.1
RETRY_S = 0.3
ID_BYTES = 8
NOISE = random.randbytes(1 << 20)

logging.disable()


class Flow:
    def __init__(self, name, size, lifetime_ms):
        self.name, self.size, self.lifetime_ms = name, size, lifetime_ms
        self.confirmed = self.offset = 0
        self.ordered = threading.Semaphore(0)
        self.is_sending = False
        self.present = threading.Event()

    def say(self, event, detail=""):
        os.write(1, f"{event} {self.name} {detail}\n".encode())

    def body(self, number):
        start = number % 1000
        return number.to_bytes(ID_BYTES, "big") + NOISE[start:start + self.size - ID_BYTES]

    def bodies(self):
        """A body counts as confirmed when the publisher asks for the next one."""
        while True:
            self.is_sending = self.is_sending or self.ordered.acquire()
            yield self.body(self.confirmed + 1)
            self.confirmed, self.is_sending = self.confirmed + 1, False
            self.say("confirmed", self.confirmed)

    def receive(self, body):
        number = int.from_bytes(body[:ID_BYTES], "big")
        self.say("received" if body == self.body(number) else "damaged", number)

    def repeat(self, role, hosts, wait):
        while wait():
            try:
                role(self, random.choice(hosts))
            except Exception as failure:
                self.say("failed", f"{role.__name__}: {failure!r:.300}")
                time.sleep(RETRY_S)


@contextlib.contextmanager
def amqp_channel(host):
    parameters = pika.ConnectionParameters(host, credentials=pika.PlainCredentials(*LOGIN))
    with pika.BlockingConnection(parameters) as connection:
        yield connection.channel()


def amqp_publish(flow, host, suffix="", arguments=None):
    with amqp_channel(host) as channel:
        channel.queue_declare(flow.name + suffix, durable=True, arguments=arguments)
        channel.confirm_delivery()
        for body in flow.bodies():
            channel.basic_publish("", flow.name + suffix, body, pika.BasicProperties(delivery_mode=2))


def amqp_publish_expiring(flow, host):
    amqp_publish(flow, host, arguments={"x-message-ttl": flow.lifetime_ms})


def amqp_publish_dead_letters(flow, host):
    target = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": flow.name}
    amqp_publish(flow, host, "-waiting", {"x-message-ttl": flow.lifetime_ms, **target})


def amqp_consume(flow, host):
    with amqp_channel(host) as channel:
        channel.queue_declare(flow.name, durable=True)
        channel.basic_qos(prefetch_count=20)
        flow.say("subscribed")
        for method, _, body in channel.consume(flow.name, inactivity_timeout=POLL_S):
            if method:
                flow.receive(body)
                channel.basic_ack(method.delivery_tag)
            if not flow.present.is_set():
                return


@contextlib.contextmanager
def stomp_peer(host):
    peer = Peer(types.SimpleNamespace(host=host, args={}))
    try:
        yield peer
        peer.close()
    finally:
        peer.drop()


def stomp_publish(flow, host):
    with stomp_peer(host) as peer:
        for body in flow.bodies():
            peer.send(f"/queue/{flow.name}", body, {"persistent": "true"})


def stomp_consume(flow, host):
    with stomp_peer(host) as peer:
        peer.subscribe(f"/queue/{flow.name}", {"ack": "client-individual"})
        flow.say("subscribed")
        while flow.present.is_set():
            with contextlib.suppress(queue.Empty):
                frame = peer.receive(POLL_S)
                flow.receive(frame.body)
                peer.write("ACK", peer.naming(frame))


def mqtt_loop(client, is_done):
    while not is_done():
        if code := client.loop(POLL_S):
            raise ConnectionError(paho.error_string(code))


@contextlib.contextmanager
def mqtt_client(flow, host, **options):
    client = paho.Client(paho.CallbackAPIVersion.VERSION2, **options)
    client.connect_timeout = ANSWER_S
    client.on_message = lambda _client, _data, message: flow.receive(message.payload)
    client.connect(host, keepalive=10 * ANSWER_S)
    try:
        mqtt_loop(client, client.is_connected)
        yield client
    finally:
        client.disconnect()


def mqtt_publish(flow, host):
    with mqtt_client(flow, host) as client:
        for body in flow.bodies():
            mqtt_loop(client, client.publish(flow.name, body, qos=1, retain=True).is_published)


def mqtt_consume(flow, host):
    with mqtt_client(flow, host, client_id=flow.name, clean_session=False) as client:
        client.on_subscribe = lambda *_: flow.say("subscribed")
        client.subscribe(flow.name, qos=1)
        mqtt_loop(client, lambda: not flow.present.is_set())


async def stream_session(flow, host, work, is_wanted):
    client = Client(host, 5552, frame_max=1 << 20, heartbeat=10 * ANSWER_S)

    async def open_and_work():
        await client.authenticate("/", *LOGIN)
        with contextlib.suppress(exceptions.StreamAlreadyExists):
            await client.create_stream(flow.name, {"max-age": f"{flow.lifetime_ms // 1000}s"})
        await work(client)

    try:
        await client.start()
        task = asyncio.ensure_future(open_and_work())
        # The client ends no wait when its connection is lost.
        while is_wanted():
            if (await asyncio.wait([task], timeout=POLL_S))[0]:
                return task.result()
            if not client.is_connection_alive():
                raise ConnectionError("the connection is closed")
    finally:
        with contextlib.suppress(Exception):
            await asyncio.wait_for(client.close(), 1)


def stream_publish(flow, host):
    async def publish(client):
        answers = asyncio.Queue()
        for kind in (schema.PublishConfirm, schema.PublishError):
            client.add_handler(kind, answers.put_nowait)
        await client.declare_publisher(flow.name, flow.name, 0)
        for body in flow.bodies():
            await client.send_publish_frame(schema.Publish(0, [schema.Message(flow.confirmed + 1, None, body)]))
            if isinstance(answer := await answers.get(), schema.PublishError):
                raise ConnectionError(answer)

    asyncio.run(stream_session(flow, host, publish, lambda: True))


def stream_consume(flow, host):
    async def consume(client):
        arrived = asyncio.Queue()
        client.add_handler(schema.Deliver, arrived.put_nowait, "0")
        await client.run_queue_listener_task(0, arrived.put_nowait)
        await client.subscribe(flow.name, 0, schema.OffsetSpec.from_params(OffsetType.OFFSET, flow.offset))
        flow.say("subscribed")
        while True:
            chunk = await arrived.get()
            for offset, body in enumerate(chunk.get_messages(), chunk.chunk_first_offset):
                flow.receive(body)
                flow.offset = offset + 1
            await client.credit(0, 1)

    asyncio.run(stream_session(flow, host, consume, flow.present.is_set))


KINDS = {
    "amqp": (amqp_publish, amqp_consume),
    "amqp-expiring": (amqp_publish_expiring, None),
    "amqp-dead-letters": (amqp_publish_dead_letters, amqp_consume),
    "stomp": (stomp_publish, stomp_consume),
    "mqtt": (mqtt_publish, mqtt_consume),
    "stream": (stream_publish, stream_consume),
}


def obey(s):
    flows, hosts = {}, s.args["hosts"].split(",")
    for line in sys.stdin:
        match line.split():
            case ["flow", name, kind, size, lifetime_ms]:
                flow = flows[name] = Flow(name, int(size), int(lifetime_ms))
                for role, wait in zip(KINDS[kind], (lambda: True, flow.present.wait), strict=True):
                    threading.Thread(target=flow.repeat, args=(role, hosts, wait), daemon=True).start()
            case ["send", name, count]:
                flows[name].ordered.release(int(count))
            case ["come", name]:
                flows[name].present.set()
            case ["leave", name]:
                flows[name].present.clear()
            case _:
                raise ValueError(line)


run(obey)
