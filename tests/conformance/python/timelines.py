"""Messages go from clients of one protocol to those of another, and the HTTP API tells their timelines."""

import asyncio
import base64
import json
import urllib.parse
import urllib.request

import pika
import rstream

from mqtt_steps import Device
from rocketmq_lease_clients import PopConsumer, done
from scenario import run
from stomp_peer import Peer
from timeouts import ANSWER_S

rstream.constants.DEFAULT_REQUEST_TIMEOUT = ANSWER_S
rstream.connection.CONNECT_TIMEOUT = ANSWER_S


def api(s, method, path, body=None):
    headers = {"Authorization": "Basic " + base64.b64encode(b"guest:guest").decode()}
    url = f"http://{s.host}:{s.args['management']}/api{path}"
    request = urllib.request.Request(url, body and json.dumps(body).encode(), headers, method=method)
    with urllib.request.urlopen(request, timeout=ANSWER_S) as answer:
        return json.loads(answer.read() or "null")


def outline(step):
    words = [step["step"], *(place["name"] for place in step["places"]), step.get("reason"), step.get("group")]
    client = step.get("client")
    return " ".join(filter(None, [*words, client and f"({client['protocol']})"]))


def tells(s, name, expected):
    """Waits until the only timeline of a message has these steps and is complete. Returns it."""
    found = []

    def steps():
        return [[outline(step) for step in timeline["steps"]] + timeline["gaps"] for timeline in found]

    def holds():
        found[:] = api(s, "GET", "/troika/timelines?id=" + urllib.parse.quote(name))["timelines"]
        return steps() == [expected.split(", ")]

    try:
        s.until(f"the timeline of {name}", holds)
    except AssertionError as late:
        raise AssertionError(f"{late}: {steps()}") from None
    s.ok(expected)
    return found[0]


def choose(s):
    policy = {"pattern": r"^tl|^amq\.topic$", "definition": {"timeline": True}}
    api(s, "PUT", "/policies/%2F/timelines", policy)


def from_mqtt_over_a_dead_letter_to_stomp(s):
    trace = "0af7651916cd43dd8448eb211c80319c"
    with s.open() as connection:
        channel = connection.channel()
        channel.queue_declare("dead", durable=True)
        dead_letters = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
        channel.queue_declare("tl-readings", durable=True, arguments=dead_letters)
        channel.queue_bind("tl-readings", "amq.topic", "sensor.*")
        device = Device(s, "sensor-7")
        device.publish("sensor/7", "21", UserProperty=[("traceparent", f"00-{trace}-b7ad6b7169203331-01")])
        device.publish("lost/7", "22")
        device.leave()
        channel.basic_reject(s.get(channel, "tl-readings")[0].delivery_tag, requeue=False)
    for acknowledges in (False, True):
        peer = Peer(s)
        peer.subscribe("/queue/dead", {"ack": "client-individual"})
        frame = peer.receive()
        if acknowledges:
            peer.request("ACK", peer.naming(frame))
        peer.drop()
    timeline = tells(s, trace, "published (MQTT), routed tl-readings, stored tl-readings, "
                     "delivered tl-readings (AMQP), rejected tl-readings (AMQP), dead_lettered tl-readings, "
                     "routed dead, stored dead, delivered dead (STOMP), connection_lost dead (STOMP), "
                     "redelivered dead (STOMP), acknowledged dead (STOMP)")
    s.check("sensor-7" in timeline["steps"][0]["client"]["name"], "the name of the device")
    # The id that a JMS client sees.
    s.equal(timeline, api(s, "GET", "/troika/timelines?id=" + frame.headers["message-id"])["timelines"][0], "by id")
    tells(s, "lost.7", "published (MQTT), unroutable no_match")


def from_stomp_with_a_delay(s):
    peer = Peer(s)
    peer.send("/topic/unheard", "a", {"correlation-id": "unheard-1"})
    tells(s, "unheard-1", "published (STOMP), unroutable no_match")
    with s.open() as connection:
        channel = connection.channel()
        channel.queue_declare("tl-later", durable=True)
        peer.send("/queue/tl-later", "b", {"correlation-id": "later-1", "AMQ_SCHEDULED_DELAY": "100"})
        s.get(channel, "tl-later", auto_ack=True)
    peer.close()
    tells(s, "later-1", "published (STOMP), delayed, stored, due, routed tl-later, stored tl-later, "
          "delivered tl-later (AMQP), acknowledged tl-later (AMQP)")


def in_a_stream(s):
    async def publish_and_read():
        options = {"host": s.host, "port": int(s.args["stream"]), "username": "guest", "password": "guest"}
        bodies = asyncio.Queue()
        async with rstream.Producer(**options) as producer, rstream.Consumer(**options) as consumer:
            await producer.create_stream("tl-log")
            await consumer.subscribe("tl-log", lambda body, _: bodies.put_nowait(body))
            ids = [rstream.Properties(message_id=f"entry-{number}") for number in range(3)]
            await producer.send_batch("tl-log", [rstream.AMQPMessage(body=b"x", properties=one) for one in ids])
            for _ in ids:
                await asyncio.wait_for(bodies.get(), ANSWER_S)

    asyncio.run(publish_and_read())
    tells(s, "entry-1", "published (Stream), routed tl-log, stored tl-log, delivered tl-log (Stream)")


def in_a_topic_of_rocketmq(s):
    done(s, 17, topic="tl-orders", defaultTopic="TBW102", readQueueNums=1, writeQueueNums=1, perm=6,
         topicFilterType="SINGLE_TAG", order="false")
    for group in ("billing", "shipping"):
        done(s, 200, {"groupName": group})
    done(s, 15, consumerGroup="shipping", topic="tl-orders", queueId=0, commitOffset=0)
    sent, _ = done(s, 310, b"x", a="p", b="tl-orders", c="TBW102", d=1, e=0, f=0, g=1, h=0, i="KEYS\1order-7 eu\2")
    consumer = PopConsumer(s, "tl-orders", "billing", False)
    consumer.ack(consumer.receive(ANSWER_S)[0])
    steps = ("published (RocketMQ), routed tl-orders, stored tl-orders, delivered tl-orders (RocketMQ), "
             "consumed tl-orders billing")
    timeline = tells(s, "order-7", steps)
    groups = {one["group"]: one["consumed"] for one in timeline["groups"]}
    s.equal({"billing": True, "shipping": False}, groups, "the groups")
    done(s, 36, group="shipping", offset=int(sent["msgId"][-16:], 16), delayLevel=-1, originMsgId=sent["msgId"],
         originTopic="tl-orders", unitMode="false", maxReconsumeTimes=16)
    steps += ", retried (RocketMQ), routed %DLQ%shipping, stored %DLQ%shipping"
    tells(s, sent["msgId"], steps)
    done(s, 310, b"x", a="p", b="tl-orders", c="TBW102", d=1, e=0, f=0, g=1, h=0, i="KEYS\1order-8\2")
    done(s, 15, consumerGroup="shipping", topic="tl-orders", queueId=0, commitOffset=2)
    timeline = tells(s, "order-7", steps + ", passed tl-orders sent_back shipping")
    groups = {one["group"]: one["consumed"] for one in timeline["groups"] if one["topic"] == "tl-orders"}
    s.equal({"billing": True, "shipping": False}, groups, "the groups after one has failed")
    tells(s, "order-8", "published (RocketMQ), routed tl-orders, stored tl-orders, passed tl-orders skipped shipping")


def refused(s):
    with s.open() as connection:
        channel = connection.channel()
        channel.queue_declare("tl-full", durable=True, arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
        channel.basic_publish("", "tl-full", b"", pika.BasicProperties(message_id="surplus"))
        channel.basic_publish("", "tl-none", b"", pika.BasicProperties(message_id="astray"))
    tells(s, "surplus", 'published (AMQP), refused tl-full queue "tl-full" is full')
    tells(s, "astray", "published (AMQP), unroutable no_queue")


run(choose, from_mqtt_over_a_dead_letter_to_stomp, from_stomp_with_a_delay, in_a_stream, in_a_topic_of_rocketmq,
    refused)
