"""Paho for Python in all versions and over all transports, and through a crash."""

import socket

from mqtt_steps import ALL, VERSIONS, Device, all_steps, properties, step, words
from scenario import run
from timeouts import ANSWER_S

LARGE = bytes(range(256)) * 200
WITH_5 = ("mosquitto", "rabbitmq")


def trusting(s, certificate=None):
    tls = s.args["tls"]
    own = [f"{tls}/{certificate}.pem", f"{tls}/{certificate}-key.pem"] if certificate else []
    return lambda client: client.tls_set(f"{tls}/ca.pem", *own)


def round_trip(s, version, port):
    prepare = trusting(s) if port in ("mqtts", "auto_tls", "stomp_wss") else None
    topic, seen = s.name(f"paho/{port}/{VERSIONS[version]:d}"), []
    device = Device(s, f"paho-{port}", version, port, prepare=prepare)
    device.subscribe(topic)
    for qos in (0, 1):
        device.publish(topic, LARGE, qos)
        message = device.receive()
        seen += [message.qos, message.payload == LARGE]
    return words(*seen)


for version in VERSIONS:
    able = WITH_5 if version == "5" else ALL
    for port, originals in [("mqtt", able), ("web_mqtt", set(able) - {"mosquitto"}), ("mqtts", ())]:
        step(f"{version} at {port}", "0 True 1 True", originals, version, port)(round_trip)
for port in ("auto", "auto_tls", "stomp_ws", "stomp_wss"):
    step(f"5 at {port}", "0 True 1 True", (), "5", port)(round_trip)


@step("passwords and certificates over TLS", "0 134 0")
def logins(s):
    logins = [(("bob", "sesame"), None), (("bob", "wrong"), None), (None, "ann")]
    return words(*(Device(s, f"paho-login{n}", port="mqtts", login=login, prepare=trusting(s, certificate)).code
                   for n, (login, certificate) in enumerate(logins)))


@step("many messages in flight", "300 in order", ALL)
def many(s):
    reader, writer, topic = Device(s, "paho-reader", "3.1.1"), Device(s, "paho-writer", "3.1.1"), s.name("paho/many")
    reader.subscribe(topic)
    sent = [str(n) for n in range(300)]
    for payload in sent:
        writer.client.publish(topic, payload, 1)
    found = reader.payloads_until(sent[-1])
    return words(len(found), "in order" if found == sent else "in disorder")


@step("request and reply", "ask text/plain [('unit', 'C'), ('unit', 'F')]; answer c-1", WITH_5)
def request(s):
    asking, serving = Device(s, "paho-asking"), Device(s, "paho-serving")
    asking.subscribe(s.name("paho/replies"))
    serving.subscribe(s.name("paho/requests"))
    asking.publish(s.name("paho/requests"), "ask", ResponseTopic=s.name("paho/replies"), CorrelationData=b"c-1",
                   ContentType="text/plain", UserProperty=[("unit", "C"), ("unit", "F")])
    asked = serving.receive()
    serving.publish(asked.properties.ResponseTopic, "answer", CorrelationData=asked.properties.CorrelationData)
    answer = asking.receive()
    return (words(asked.payload, asked.properties.ContentType, asked.properties.UserProperty) + "; "
            + words(answer.payload, answer.properties.CorrelationData))


@step("a delayed will", "offline 1 text/plain", WITH_5)
def will(s):
    watcher, topic = Device(s, "paho-watcher"), s.name("paho/status")
    watcher.subscribe(topic)
    last = properties("WILLMESSAGE", WillDelayInterval=1, ContentType="text/plain")
    device = Device(s, "paho-dying", kept=True, prepare=lambda it: it.will_set(topic, "offline", 1, properties=last))
    device.client.socket().shutdown(socket.SHUT_RDWR)
    message = watcher.receive()
    return words(message.payload, message.qos, message.properties.ContentType)


@step("a takeover", "142 True", WITH_5)
def takeover(s):
    old = Device(s, "paho-twice", kept=True)
    old.subscribe(s.name("paho/twice"))
    new = Device(s, "paho-twice", kept=True)
    return words(old.ends.get(timeout=ANSWER_S), new.is_present)


@step("QoS 2 through kill -9", "200 once and in order, True; on")
def crash(s):
    """Paho repeats what is unfinished. After a failed reconnect, it would also repeat released messages."""
    topic, sent = s.name("paho/meter"), [str(n) for n in range(200)]
    reader = Device(s, "paho-meter-reader", kept=True)
    writer = Device(s, "paho-meter", "3.1.1", kept=True)
    reader.subscribe(topic, 2)
    writer.publish(s.name("paho/lamp"), "on", retain=True)
    publishes = [writer.client.publish(topic, payload, 2) for payload in sent[:-1]]
    found = reader.payloads_until("20")
    s.kill_server()
    is_present = reader.resume() and writer.resume()
    # Paho would send a new message ahead of those that it repeats.
    s.until("all publishes are complete", lambda: all(one.is_published() for one in publishes))
    writer.client.publish(topic, sent[-1], 2)
    found += reader.payloads_until(sent[-1])
    late = Device(s, "paho-late")
    late.subscribe(s.name("paho/lamp"))
    verdict = "once and in order," if found == sent else found
    return words(len(found), verdict, is_present) + "; " + words(late.receive().payload)


run(all_steps)
