"""An operator pauses queues, a session, a stream and a group. Their clients get nothing, and go on afterwards.

Rates slow a stream's readers and a virtual host's publishers.
"""

import asyncio
import json
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pika
import rstream

from mqtt_steps import Device
from rocketmq_lease_clients import GrpcConsumer, PopConsumer, done
from scenario import run
from timeouts import ANSWER_S

rstream.constants.DEFAULT_REQUEST_TIMEOUT = ANSWER_S
rstream.connection.CONNECT_TIMEOUT = ANSWER_S

BEAN = "org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName="


def act(s, action, name, kind="queues"):
    s.request(f"/troika/{kind}/%2F/{name}/{action}", "POST")


def jolokia(s, queue, operation, *arguments):
    body = {"type": "exec", "mbean": BEAN + queue, "operation": operation, "arguments": arguments}
    headers = {"Authorization": "Basic YWRtaW46YWRtaW4=", "Origin": "http://localhost"}
    url = f"http://{s.host}:{s.args['activemq_api']}/api/jolokia"
    answer = json.load(urlopen(Request(url, json.dumps(body).encode(), headers)))
    s.equal(200, answer["status"], f"{operation}: {answer.get('error')}")
    return answer["value"]


def delivered(s, queue):
    stats = json.load(s.request(f"/queues/%2F/{queue}")).get("message_stats", {})
    return stats.get("deliver_get", 0)


def queue_across_a_kill(s):
    channel = s.open().channel()
    channel.confirm_delivery()
    channel.queue_declare("invoices", durable=True)
    s.operate("queue", "pause", "invoices")
    for body in (b"poison", b"good"):
        channel.basic_publish("", "invoices", body, pika.BasicProperties(delivery_mode=2))
    s.kill_server()
    channel, got = s.open().channel(), []
    channel.basic_consume("invoices", lambda *delivery: got.append(delivery[3]), auto_ack=True)
    s.equal((None, 2), (channel.basic_get("invoices")[0], s.ready(channel, "invoices")), "a paused queue")
    s.equal(True, jolokia(s, "invoices", "isPaused"), "isPaused")
    metrics = urlopen(f"http://{s.host}:{s.args['metrics']}/metrics/per-object").read().decode()
    s.check('troika_queue_paused{vhost="/",queue="invoices"} 1' in metrics, "the metric")
    jolokia(s, "invoices", "purge(long)", 1)
    jolokia(s, "invoices", "resume")
    s.until("the delivery", lambda: channel.connection.process_data_events(0.05) or got)
    s.equal([b"good"], got, "after the pause")
    s.ok("a pause outlasts a kill, and an operator removes a message meanwhile")


def permission(s):
    s.request("/users/reader", "PUT", {"password": "secret", "tags": "management"})
    s.request("/permissions/%2F/reader", "PUT", {"configure": "", "write": ".*", "read": ".*"})
    url = f"http://{s.host}:{s.args['management']}/api/troika/queues/%2F/invoices/pause"
    try:
        urlopen(Request(url, method="POST", headers={"Authorization": "Basic cmVhZGVyOnNlY3JldA=="}))
        raise AssertionError("a user who may not configure the queue has paused it")
    except HTTPError as refusal:
        s.equal(401, refusal.code, "the refusal")
    s.equal(False, jolokia(s, "invoices", "isPaused"), "isPaused")
    s.ok("a pause needs the permission to configure")


def mqtt_session(s):
    paused, other = Device(s, "paused", kept=True), Device(s, "other")
    for device in (paused, other):
        device.subscribe("news")
    queue = f"mqtt-subscription-{s.name('paused')}qos1"
    act(s, "pause", queue)
    paused.leave()
    paused = Device(s, "paused", kept=True)
    other.publish("news", "first")
    s.equal(["first"], other.payloads_until("first"), "another session")
    s.equal((1, True), (s.ready(s.open().channel(), queue), paused.messages.empty()), "the paused session")
    act(s, "resume", queue)
    s.equal(["first"], paused.payloads_until("first"), "after the pause")
    s.ok("an MQTT session stays paused when its client returns")


def stream_at_a_rate(s):
    async def publish_and_read():
        options = {"host": s.host, "port": int(s.args["stream"]), "username": "guest", "password": "guest"}
        offsets = asyncio.Queue()
        async with rstream.Producer(**options) as producer, rstream.Consumer(**options) as consumer:
            await producer.create_stream("log")
            act(s, "pause", "log")
            await consumer.subscribe("log", lambda _, context: offsets.put_nowait(context.offset))
            await producer.send_batch("log", [rstream.AMQPMessage(body=b"x") for _ in range(30)])
            channel = s.open().channel()
            s.until("the messages", lambda: s.ready(channel, "log") == 30)
            s.equal(0, delivered(s, "log"), "deliveries of a paused stream")
            act(s, "resume", "log")
            return [await asyncio.wait_for(offsets.get(), ANSWER_S) for _ in range(30)]

    s.request("/policies/%2F/slow", "PUT", {"pattern": "^log$", "definition": {"max-delivery-rate": 50}})
    s.equal(list(range(30)), asyncio.run(publish_and_read()), "the offsets")
    s.ok("a stream waits, and a rate cuts its chunks")


def rocketmq_group(s):
    done(s, 17, topic="orders", defaultTopic="TBW102", readQueueNums=1, writeQueueNums=1, perm=6,
         topicFilterType="SINGLE_TAG", order="false")
    for group in ("billing", "shipping"):
        done(s, 200, {"groupName": group})
    s.operate("group", "pause", "billing")
    done(s, 310, b"x", a="p", b="orders", c="TBW102", d=1, e=0, f=0, g=1, h=0)
    billing, shipping = (PopConsumer(s, "orders", group, False) for group in ("billing", "shipping"))
    s.equal((1, 0), (len(shipping.receive(ANSWER_S)), len(billing.receive(0))), "pops of two groups")
    over_grpc = GrpcConsumer(s, "orders", "billing", False)
    s.equal([], over_grpc.receive(1), "a long poll over gRPC")
    act(s, "resume", "billing", "groups")
    s.equal(1, len(over_grpc.receive(5)), "after the pause")
    s.ok("a group waits, and another one goes on")


def publishers_at_a_rate(s):
    s.request("/vhost-limits/%2F/max-publish-rate", "PUT", {"value": 20})
    confirming, transacted = s.open().channel(), s.open().channel()
    confirming.queue_declare("slowed", durable=True)
    confirming.confirm_delivery()
    transacted.tx_select()
    bodies = [str(number).encode() for number in range(20)]
    for body in bodies[:10]:
        confirming.basic_publish("", "slowed", body)
    for body in bodies[10:]:
        transacted.basic_publish("", "slowed", body)
    transacted.tx_commit()
    s.equal(bodies, [confirming.basic_get("slowed", auto_ack=True)[2] for _ in bodies], "the slowed messages")
    metrics = urlopen(f"http://{s.host}:{s.args['metrics']}/metrics").read().decode()
    s.check('troika_limits_met_total{limit="messages per second of a virtual host"}' in metrics, "the metric")
    s.request("/vhost-limits/%2F/max-publish-rate", "DELETE")
    s.ok("a publish rate slows confirms and transactions, and drops nothing")


run(queue_across_a_kill, permission, mqtt_session, stream_at_a_rate, rocketmq_group, publishers_at_a_rate)
