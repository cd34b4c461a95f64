"""Paho, pika and stomp.py on a server with `mqtt/settings/rabbitmq.conf`, and with limits for absent sessions."""

import base64
import json
import time
import urllib.request

import pika
import websocket

from mqtt_steps import Device, all_steps, step, words
from scenario import run
from stomp_peer import Peer
from timeouts import ANSWER_S

FORGED = {"x-routed-by": "forged", "timestamp_in_ms": "1"}


def api(s, method, path, **body):
    guest = base64.b64encode(b"guest:guest").decode()
    headers = {"authorization": f"Basic {guest}", "content-type": "application/json"}
    url = f"http://{s.host}:{s.args['management']}/api/{path}"
    request = urllib.request.Request(url, json.dumps(body).encode() if body else None, headers, method=method)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=ANSWER_S) as answer:
        return json.loads(answer.read() or "null")


def bound(channel, key):
    queue = channel.queue_declare("", exclusive=True).method.queue
    channel.queue_bind(queue, "amq.topic", key)
    return queue


@step("interceptors", "meter rabbit True; None rabbit True; None rabbit True; None rabbit True")
def interceptors(s):
    """Each sender claims a node and a time. Troika stores a STOMP message with `JMSTimestamp` as one of JMS."""
    with s.open() as connection:
        channel, stomp, seen = connection.channel(), Peer(s, vhost="/"), []
        queue, start_ms = bound(channel, "readings"), time.time() * 1000 - 1000
        claims = [*FORGED.items(), ("x-opt-mqtt-client-id", "another")]
        for send in [
            lambda: Device(s, "meter").publish("readings", "1", UserProperty=claims),
            lambda: channel.basic_publish("amq.topic", "readings", "2", pika.BasicProperties(headers=FORGED)),
            lambda: stomp.request("SEND", {"destination": "/topic/readings", **FORGED}, "3"),
            lambda: stomp.request("SEND", {"destination": "/topic/readings", "JMSTimestamp": "1", **FORGED}, "4"),
        ]:
            send()
            _, fields, _ = s.get(channel, queue, auto_ack=True)
            received_ms, sender = fields.headers["timestamp_in_ms"], fields.headers.get("x-opt-mqtt-client-id")
            has_times = (start_ms <= received_ms <= fields.headers["x-opt-rabbitmq-sent-time"]
                         and fields.timestamp == received_ms // 1000)
            seen.append(words("meter" if sender == s.name("meter") else sender,
                              fields.headers["x-routed-by"].split("@")[0], has_times))
        stomp.connection.disconnect()
    return "; ".join(seen)


@step("Sparkplug", "spBv1___0.plant.NDATA.edge; spBv1.0/plant/NDATA/edge spBv1.0/plant/NCMD/edge")
def sparkplug(s):
    with s.open() as connection:
        channel, device = connection.channel(), Device(s, "edge")
        queue = bound(channel, "*.plant.NDATA.*")
        device.subscribe("spBv1.0/plant/#")
        device.publish("spBv1.0/plant/NDATA/edge", "21")
        key = s.get(channel, queue, auto_ack=True)[0].routing_key
        channel.basic_publish("amq.topic", "spBv1___0.plant.NCMD.edge", "on")
        return f"{key}; " + words(device.receive().topic, device.receive().topic)


@step("a port for each virtual host", "inside outside")
def ports(s):
    listeners, usual = api(s, "GET", "overview")["listeners"], int(s.args["mqtt"])
    node = next(it["node"] for it in listeners if it["port"] == usual and it["ip_address"] == s.host)
    (s.args["plant"],) = {it["port"] for it in listeners if (it["node"], it["protocol"]) == (node, "mqtt")} - {usual}
    api(s, "PUT", "vhosts/plant", description="for devices")
    api(s, "PUT", "permissions/plant/guest", configure=".*", write=".*", read=".*")
    api(s, "PUT", "global-parameters/mqtt_port_to_vhost_mapping", value={s.args["plant"]: "plant"})
    devices = {"inside": Device(s, "same", port="plant"), "outside": Device(s, "same")}
    for device in devices.values():
        device.subscribe("hosts/x")
    for payload, device in devices.items():
        device.publish("hosts/x", payload)
    return words(*(device.receive().payload for device in devices.values()))


@step("an absent session has a limited time, and no QoS 0", "500 ['one', 'two']")
def absent(s):
    expiries = []

    def note_expiry(client):
        usual = client.on_connect
        client.on_connect = lambda *given: (expiries.append(given[-1].SessionExpiryInterval), usual(*given))

    device, sender = Device(s, "sleeper", kept=True, prepare=note_expiry), Device(s, "sender")
    device.subscribe("news")
    device.leave()
    queue = f"queues/%2F/mqtt-subscription-{s.name('sleeper')}qos1"
    s.until("the session has no connection", lambda: api(s, "GET", queue)["consumers"] == 0)
    for payload, qos in [("one", 1), ("zero", 0), ("two", 1)]:
        sender.publish("news", payload, qos)
    s.until("the message with QoS 0 is dropped", lambda: api(s, "GET", queue)["messages"] == 2)
    return words(*expiries, Device(s, "sleeper", kept=True).payloads_until("two"))


@step("binary messages over WebSocket", "bytes")
def binary(s):
    socket = websocket.create_connection(f"ws://{s.host}:{s.args['web_stomp']}/ws", ANSWER_S, http_no_proxy=[s.host])
    socket.send("CONNECT\nlogin:guest\npasscode:guest\n\n\0")
    answer = socket.recv()
    socket.close()
    return type(answer).__name__


run(all_steps)
