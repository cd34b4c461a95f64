"""stomp.py asks the JMS service `openwire.StompService`, and finds itself in the operator's lists and metrics."""

import base64
import json
import urllib.request

from scenario import run
from stomp_peer import Peer


def ask(s):
    peer, queue = Peer(s), s.name("/queue/stomp.service")
    peer.subscribe("/temp-queue/r", {"transformation": "jms-map-json"})
    headers = {"reply-to": "/temp-queue/r", "correlation-id": "c🙂", "colour": "grün", "priority": "8"}
    peer.send(queue, "text 🙂", headers)
    peer.send(queue, b"\0\xff", headers)
    entry = {"string": "n", "long": 5}
    peer.send(queue, json.dumps({"map": {"entry": [entry]}}), {"transformation": "jms-map-json", **headers})
    text, data, entries = peer.receive(), peer.receive(), peer.receive()
    s.equal(["text 🙂", "c🙂", "3"], [text.body.decode(), *map(text.headers.get, ("correlation-id", "n"))], "text")
    s.equal(b"\0\xff", data.body, "bytes")
    s.equal({"map": {"entry": [entry]}}, json.loads(entries.body), "map")
    s.ok("to and from JMS")
    request = urllib.request.Request(f"http://{s.host}:{s.args['management']}/api/connections")
    request.add_header("Authorization", "Basic " + base64.b64encode(b"guest:guest").decode())
    with urllib.request.urlopen(request) as answer:
        s.check("STOMP" in [connection["protocol"] for connection in json.load(answer)], "listed as STOMP")
    with urllib.request.urlopen(f"http://{s.host}:{s.args['metrics']}/metrics") as answer:
        lines = answer.read().decode().splitlines()
    # The leader counts the messages of the clients that a follower relays.
    for protocol in () if "follower" in s.args else ("stomp", "openwire"):
        s.check(f'rabbitmq_global_messages_received_total{{protocol="{protocol}"}} 3' in lines, f"count of {protocol}")
    peer.close()
    s.ok("operators")


run(ask)
