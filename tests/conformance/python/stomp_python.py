"""stomp.py in ActiveMQ's dialect. It passes unchanged against ActiveMQ: `stomp_python.py stomp=61613 run=1`."""

import json
import socket
import time
from xml.etree import ElementTree

from scenario import run
from stomp_peer import Peer
from timeouts import ANSWER_S

PERSISTENT = {"persistent": "true"}


def messages(s):
    for version in ("1.0", "1.1", "1.2"):
        peer, queue = Peer(s, version), s.name(f"/queue/stomp.messages.{version}")
        s.equal(version, peer.connected["version"], "version")
        peer.subscribe(queue)
        own = {"correlation-id": "c", "type": "t", "priority": "7", "reply-to": "/topic/r", **PERSISTENT}
        own["colour"] = "grün" if version == "1.0" else "grün: a\\b\nc"
        own["expires"] = str(int(time.time() + 3600) * 1000)
        peer.send(queue, "text 🙂", own)
        peer.connection.send(queue, b"a\0\xff")
        text, data = peer.receive(), peer.receive()
        s.equal(own, {name: text.headers.get(name) for name in own}, "headers")
        s.equal((queue, queue), (text.headers["destination"], text.headers["subscription"]), "source")
        s.equal(("text 🙂", None), (text.body.decode(), text.headers.get("content-length")), "text")
        found = [data.body, *map(data.headers.get, ("content-length", "priority", "expires", "persistent"))]
        s.equal([b"a\0\xff", "3", "4", "0", None], found, "bytes")
        peer.close()
        s.ok(f"messages in {version}")


def acknowledgements(s):
    for version in ("1.0", "1.1", "1.2"):
        for mode, left in (("auto", ["end"]), ("client", ["2", "end"]), ("client-individual", ["0", "2", "end"])):
            peer, queue = Peer(s, version), s.name(f"/queue/stomp.acks.{version}.{mode}")
            for n in range(3):
                peer.send(queue, str(n), PERSISTENT)
            peer.subscribe(queue, {"ack": mode})
            frames = [peer.receive() for _ in range(3)]
            if mode != "auto":
                peer.request("ACK", peer.naming(frames[1]))
                s.check("Unexpected ACK" in peer.refused("ACK", peer.naming(frames[1])), "a second ACK")
            peer.close()
            peer = Peer(s, version)
            peer.send(queue, "end", PERSISTENT)
            peer.subscribe(queue)
            frames = [peer.receive() for _ in left]
            s.equal(left, [frame.body.decode() for frame in frames], f"left by {mode}")
            marks = [frame.headers.get("redelivered") for frame in frames]
            s.equal(["true"] * (len(left) - 1) + [None], marks, "redelivered")
            peer.close()
        s.ok(f"acknowledgements in {version}")


def dead_letters(s):
    peer, queue = Peer(s), s.name("/queue/stomp.nack")
    peer.subscribe(queue, {"ack": "client-individual", "activemq.prefetchSize": "1"})
    for body in ("bad", "good"):
        peer.send(queue, body, {"origin": queue, **PERSISTENT})
    peer.request("NACK", peer.naming(peer.receive()))
    s.equal(["good"], peer.bodies(1), "the window opens")
    peer.subscribe("/queue/ActiveMQ.DLQ", {"selector": f"origin = '{queue}'"})
    dead = peer.receive()
    s.equal((b"bad", queue), (dead.body, dead.headers["original-destination"]), "dead letter")
    peer.close()
    s.ok("NACK")


def transactions(s):
    peer, queue = Peer(s), s.name("/queue/stomp.transactions")
    peer.subscribe(queue, {"ack": "client"})
    for name, end in (("aborted", "ABORT"), ("committed", "COMMIT")):
        peer.request("BEGIN", {"transaction": name})
        peer.send(queue, name, {"transaction": name, **PERSISTENT})
        peer.request(end, {"transaction": name})
    frame = peer.receive()
    s.equal(b"committed", frame.body, "only what is committed")
    for end in ("ABORT", "COMMIT"):
        peer.request("BEGIN", {"transaction": "t"})
        peer.request("ACK", {"transaction": "t", **peer.naming(frame)})
        peer.request(end, {"transaction": "t"})
    s.equal("Invalid transaction id: t", peer.refused("COMMIT", {"transaction": "t"}), "error")
    peer.close()
    peer = Peer(s)
    peer.send(queue, "end")
    peer.subscribe(queue)
    s.equal(["end"], peer.bodies(1), "the ACK is committed")
    peer.close()
    s.ok("transactions")


def topics(s):
    topic, identity = s.name("/topic/stomp.news"), {"client-id": s.name("stomp-reader")}
    durable = {"activemq.subscriptionName": "news", "selector": "n > 5"}
    reader, peer = Peer(s, headers=identity), Peer(s)
    reader.subscribe(f"{topic}.eu", durable)
    reader.close()
    peer.subscribe(f"{topic}.>")
    for n in (1, 10):
        peer.send(f"{topic}.eu", str(n), {"n": str(n), **PERSISTENT})
    s.equal(["1", "10"], peer.bodies(2), "wildcard")
    reader = Peer(s, headers=identity)
    reader.subscribe(f"{topic}.eu", durable)
    s.equal(["10"], reader.bodies(1), "durable, with a selector")
    removal = {"id": f"{topic}.eu", "activemq.subscriptionName": "news"}
    s.equal("Durable consumer is in use", reader.refused("UNSUBSCRIBE", removal), "error")
    reader.request("UNSUBSCRIBE", {"id": f"{topic}.eu"})
    reader.request("UNSUBSCRIBE", removal)
    s.check("No durable subscription exists" in reader.refused("UNSUBSCRIBE", removal), "it is removed")
    reader.close()
    peer.close()
    s.ok("topics")


def replies(s):
    client, service, queue = Peer(s), Peer(s), s.name("/queue/stomp.requests")
    service.subscribe(queue)
    for kind in ("queue", "topic"):
        client.subscribe(f"/temp-{kind}/replies")
        client.send(queue, "ask", {"reply-to": f"/temp-{kind}/replies"})
        address = service.receive().headers["reply-to"]
        s.check(address.startswith(f"/remote-temp-{kind}/ID:"), address)
        service.send(address, "answer")
        s.equal(f"/temp-{kind}/replies", client.receive().headers["destination"], "the own name")
    client.close()
    service.close()
    s.ok("temporary destinations")


def browsing(s):
    peer, queue = Peer(s), s.name("/queue/stomp.browsed")
    for body in "ab":
        peer.send(queue, body, PERSISTENT)
    peer.subscribe(queue, {"id": "browser", "browser": "true"})
    s.equal(["a", "b"], peer.bodies(2), "browsed")
    s.equal("end", peer.receive().headers["browser"], "the end")
    peer.subscribe(queue)
    s.equal(["a", "b"], peer.bodies(2), "still there")
    peer.close()
    s.ok("browsing")


def maps(s):
    peer, queue = Peer(s), s.name("/queue/stomp.maps")
    entries = [{"string": ["name", "Ann & Bob"]}, {"string": "age", "int": 5}]
    peer.subscribe(f"{queue}.xml", {"transformation": "jms-map-xml"})
    peer.send(f"{queue}.xml", json.dumps({"map": {"entry": entries}}), {"transformation": "jms-map-json"})
    xml = peer.receive().body.decode()
    found = {key.text: (value.tag, value.text) for key, value in ElementTree.fromstring(xml)}
    s.equal({"name": ("string", "Ann & Bob"), "age": ("int", "5")}, found, "as XML")
    peer.subscribe(f"{queue}.json", {"transformation": "jms-map-json"})
    peer.send(f"{queue}.json", xml, {"transformation": "jms-map-xml"})
    found = json.loads(peer.receive().body)
    s.equal(entries, sorted(found["map"]["entry"], key=len), f"as JSON: {found}")
    peer.send(f"{queue}.json", "no map", {"transformation": "jms-map-xml"})
    frame = peer.receive()
    s.check(frame.body == b"no map" and "transformation-error" in frame.headers, "text with an error")
    peer.close()
    s.ok("maps")


def advisories(s):
    peer, name = Peer(s), s.name("stomp.watched")
    peer.subscribe(f"/topic/ActiveMQ.Advisory.Consumer.Queue.{name}")
    peer.subscribe(f"/queue/{name}", {"activemq.prefetchSize": "7"})
    frame = peer.receive()
    info = json.loads(frame.body)["ConsumerInfo"]
    s.equal(("1", 7), (frame.headers["consumerCount"], info["prefetchSize"]), f"advisory {info}")
    peer.close()
    s.ok("advisories")


def heart_beats(s):
    peer = Peer(s, heartbeats=(0, 200), heart_beat_receive_scale=300)
    s.equal("200,0", peer.connected["heart-beat"], "agreed")
    s.until("heart-beats", lambda: peer.heart_beats >= 2)
    peer.close()
    with socket.create_connection((s.host, int(s.args["stomp"])), timeout=ANSWER_S) as silent:
        silent.sendall(b"CONNECT\naccept-version:1.2\nheart-beat:300,0\n\n\0")
        s.check(silent.makefile("rb").read().startswith(b"CONNECTED"), "a silent client is closed")
    s.ok("heart-beats")


def hasty_client(s):
    queue = s.name("/queue/stomp.hasty")
    with socket.create_connection((s.host, int(s.args["stomp"])), timeout=ANSWER_S) as hasty:
        hasty.sendall(b"CONNECT\n\n\0")
        answer = b""
        while not answer.endswith(b"\0\n"):
            answer += hasty.recv(1000)
        hasty.sendall(f"SEND\ndestination:{queue}\n\nfirst\0SEND\ndestination:{queue}\n\nsecond\0".encode())
    peer = Peer(s)
    peer.subscribe(queue)
    s.equal(["first", "second"], peer.bodies(2), "sent to a new queue right before the close")
    peer.close()
    s.ok("a client that does not wait")


run(messages, acknowledgements, dead_letters, transactions, topics, replies, browsing, maps, advisories, heart_beats,
    hasty_client)
