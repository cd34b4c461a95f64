"""Paho with pika and stomp.py, and under RabbitMQ's virtual hosts, permissions and policies."""

import base64
import json
import urllib.request

import pika

from mqtt_steps import Device, all_steps, step, words
from scenario import run
from stomp_peer import Peer
from timeouts import ANSWER_S

RABBITMQ = ["rabbitmq"]
EVERYTHING = {"configure": ".*", "write": ".*", "read": ".*"}


def api(s, method, path, **body):
    guest = base64.b64encode(b"guest:guest").decode()
    headers = {"authorization": f"Basic {guest}", "content-type": "application/json"}
    url = f"http://{s.host}:{s.args['management']}/api/{path}"
    request = urllib.request.Request(url, json.dumps(body).encode() if body else None, headers, method=method)
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=ANSWER_S).close()


def user(s, base, vhost="%2F", **permissions):
    """Returns its login."""
    name = s.name(base)
    api(s, "PUT", f"users/{name}", password=name, tags="")
    if vhost:
        api(s, "PUT", f"permissions/{vhost}/{name}", **(EVERYTHING | permissions))
    return name, name


def bound(s, channel, base, key, exchange="amq.topic"):
    channel.queue_declare(s.name(base), durable=True)
    channel.queue_bind(s.name(base), exchange, key)
    return s.name(base)


@step("to AMQP 0-9-1 and back", "site.hall.ask ask 2 text/plain c-1 True C site.answers; answer c-1 1", RABBITMQ)
def ask_amqp(s):
    with s.open() as connection:
        channel, device = connection.channel(), Device(s, "asking")
        queue = bound(s, channel, "mqtt.requests", "site.*.ask")
        device.subscribe("site/answers")
        device.publish("site/hall/ask", "ask", ContentType="text/plain", CorrelationData=b"c-1",
                       ResponseTopic="site/answers", MessageExpiryInterval=600, UserProperty=("unit", "C"))
        method, fields, body = s.get(channel, queue, auto_ack=True)
        reply = pika.BasicProperties(correlation_id=fields.correlation_id, delivery_mode=2)
        channel.basic_publish("amq.topic", fields.headers["x-reply-to-topic"], "answer", reply)
        answer = device.receive()
    return (words(method.routing_key, body, fields.delivery_mode, fields.content_type, fields.correlation_id,
                  0 < int(fields.expiration) <= 600_000, fields.headers["unit"], fields.headers["x-reply-to-topic"])
            + "; " + words(answer.payload, answer.properties.CorrelationData, answer.qos))


@step("from AMQP 0-9-1 and back", "lamp/7/set on 0 text/plain [('n', '5'), ('unit', 'C')] lamp/done; done 1 c-2",
      RABBITMQ)
def answer_amqp(s):
    with s.open() as connection:
        channel, device = connection.channel(), Device(s, "lamp")
        queue = bound(s, channel, "mqtt.answers", "lamp.done")
        device.subscribe("lamp/+/set")
        headers = {"unit": "C", "n": 5, "x-reply-to-topic": "lamp.done"}
        fields = pika.BasicProperties("text/plain", headers=headers, correlation_id="c-2", delivery_mode=1)
        channel.basic_publish("amq.topic", "lamp.7.set", "on", fields)
        asked = device.receive()
        given = asked.properties
        device.publish(given.ResponseTopic, "done", 0, CorrelationData=given.CorrelationData)
        _, fields, body = s.get(channel, queue, auto_ack=True)
    return (words(asked.topic, asked.payload, asked.qos, given.ContentType, sorted(given.UserProperty),
                  given.ResponseTopic) + "; " + words(body, fields.delivery_mode, fields.correlation_id))


@step("to STOMP and back", "/topic/door.front open; door/back shut", ["rabbitmq", "activemq"])
def with_stomp(s):
    peer, device = Peer(s, vhost="/"), Device(s, "door", "3.1.1")
    peer.subscribe("/topic/door.front")
    device.subscribe("door/back")
    device.publish("door/front", "open")
    frame = peer.receive()
    peer.send("/topic/door.back", "shut")
    message = device.receive()
    peer.close()
    return words(frame.headers["destination"], frame.body) + "; " + words(message.topic, message.payload)


@step("refused logins", "134 134 135 135", RABBITMQ)
def logins(s):
    name, password = user(s, "homeless", None)
    tries = [(version, (name, given)) for given in ("wrong", password) for version in ("3.1.1", "5")]
    return words(*(Device(s, "refused", version, login=login).code for version, login in tries))


@step("virtual hosts have their own topics and client ids", "inside outside", RABBITMQ)
def vhosts(s):
    api(s, "PUT", "vhosts/plant", description="for devices")
    name, password = user(s, "tenant", "plant")
    devices = {"inside": Device(s, "same", login=(f"plant:{name}", password)), "outside": Device(s, "same")}
    for device in devices.values():
        device.subscribe("hosts/x")
    for payload, device in devices.items():
        device.publish("hosts/x", payload)
    return words(*(device.receive().payload for device in devices.values()))


def restricted(s, version="5"):
    """A device that may only use the topics below its client id."""
    login = user(s, "meter")
    own = r"^meters\.{client_id}\."
    api(s, "PUT", f"topic-permissions/%2F/{login[0]}", exchange="amq.topic", write=own, read=own)
    return Device(s, "m1", version, login=login), f"meters/{s.name('m1')}"


@step("topic permissions with the client id", "1 0 own", RABBITMQ)
def own_topics(s):
    device, own = restricted(s)
    return words(device.subscribe(f"{own}/#"), device.publish(f"{own}/x", "own"), device.receive().payload)


@step("a forbidden filter in 3.1.1", "128 open", RABBITMQ, "3.1.1")
@step("a forbidden filter in 5", "135 open", RABBITMQ, "5")
def forbidden_filter(s, version):
    device, own = restricted(s, version)
    code = device.subscribe("meters/#")
    return words(code, "closed" if device.publish(f"{own}/x", "next") == "closed" else "open")


@step("a forbidden topic in 3.1.1", "closed ['allowed']", RABBITMQ, "3.1.1")
@step("a forbidden topic in 5", "135 ['allowed']", RABBITMQ, "5")
def forbidden_topic(s, version):
    (device, _), watcher = restricted(s, version), Device(s, "watcher")
    watcher.subscribe("meters/m2/x")
    code = device.publish("meters/m2/x", "forged")
    watcher.publish("meters/m2/x", "allowed")
    return words(code, watcher.payloads_until("allowed"))


@step("a forbidden will", "0", RABBITMQ)
def forbidden_will(s):
    return Device(s, "mute", login=user(s, "mute", write=""), prepare=lambda it: it.will_set("any", "gone")).code


@step("a publisher needs no right to queues", "0 reading", RABBITMQ)
def publisher(s):
    watcher, login = Device(s, "watcher"), user(s, "sensor", configure="", write=r"^amq\.topic$", read="")
    watcher.subscribe("sensors/1")
    return words(Device(s, "sensor", login=login).publish("sensors/1", "reading"), watcher.receive().payload)


@step("a deleted user is disconnected", "135")
def deleted_user(s):
    login = user(s, "leaver")
    device = Device(s, "leaver", login=login)
    api(s, "DELETE", f"users/{login[0]}")
    return device.ends.get(timeout=ANSWER_S)


@step("a policy limits a session, and dead-letters the rest", "['3', '4'] ['0', '1', '2']", RABBITMQ)
def policy(s):
    definition = {"max-length": 2, "dead-letter-exchange": "amq.fanout"}
    api(s, "PUT", "policies/%2F/sleepers", pattern="^mqtt-subscription-sleeper", definition=definition)
    with s.open() as connection:
        channel = connection.channel()
        dead = bound(s, channel, "mqtt.dead", "", "amq.fanout")
        sleeper = Device(s, "sleeper", kept=True)
        sleeper.subscribe("night/x")
        sleeper.leave()
        session = f"mqtt-subscription-{s.name('sleeper')}qos1"
        s.until("the session has no consumer", lambda: not channel.queue_declare(session, True).method.consumer_count)
        writer = Device(s, "writer")
        for n in range(5):
            writer.publish("night/x", str(n))
        dropped = [body.decode() for body in s.bodies(channel, dead, 3)]
    return words(Device(s, "sleeper", kept=True).payloads_until("4"), dropped)


run(all_steps)
