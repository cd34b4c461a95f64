"""Node-RED, which is in the directory `node_red`, with flows of its own MQTT nodes.

Its connections have no client id, so it draws new ones at each start.
"""

import contextlib
import json
import os
import signal
import tempfile

from application import free_port, running
from mqtt_steps import Device
from scenario import run

BURST = 3000
FILTERS = {"all": "plant/#", "temperatures": "plant/+/temperature"}


def broker(s, name, version):
    """As the editor saves it, with a message for its birth and a will."""
    state = {f"{kind}{field}": value for kind, payload in [("birth", "online"), ("will", "offline")] for field, value in
             [("Topic", f"state/{name}"), ("Payload", payload), ("Qos", "0"), ("Retain", "true")]}
    return {"id": name, "type": "mqtt-broker", "broker": s.host, "port": s.args["mqtt"], "clientid": "",
            "autoConnect": True, "protocolVersion": version, "keepalive": 60, "cleansession": True, **state}


def node(name, kind, to=None, **fields):
    return {"id": name, "type": kind, "z": "flow", "x": 0, "y": 0, "wires": [[to]] if to else [], **fields}


def relay(name, connection, topic_filter, to):
    return node(name, "mqtt in", to, broker=connection, topic=topic_filter, qos="2", datatype="auto-detect")


@contextlib.contextmanager
def node_red(s, *nodes):
    with tempfile.TemporaryDirectory() as folder:
        with open(f"{folder}/flows.json", "w") as file:
            json.dump([{"id": "flow", "type": "tab"}, *nodes], file)
        command = ["node", f"{s.args['node_red']}/node_modules/node-red/red.js", "--userDir", folder,
                   "--port", str(free_port()), "-D", "uiHost=127.0.0.1", "flows.json"]
        with running(command, {**os.environ, "HOME": folder}) as process:
            yield process


def watcher(s, topic_filter):
    device = Device(s, f"watcher of {topic_filter}")
    device.subscribe(topic_filter)
    return device


def overlapping_filters(s):
    """Its subscriptions precede its birth."""
    nodes = [relay(name, "five", topic_filter, f"{name} out") for name, topic_filter in FILTERS.items()]
    nodes += [node(f"{name} out", "mqtt out", broker="five", topic=f"seen/{name}") for name in FILTERS]
    state, seen, sensor = watcher(s, "state/five"), watcher(s, "seen/#"), Device(s, "sensor")
    with node_red(s, broker(s, "five", 5), *nodes):
        s.equal(b"online", state.receive().payload, "its birth")
        for topic, payload in [("plant/hall/temperature", "21"), ("plant/hall/door", "open")]:
            sensor.publish(topic, payload, 2)
        copies = sorted((it.topic, it.payload) for it in [seen.receive() for _ in range(3)])
        s.equal([("seen/all", b"21"), ("seen/all", b"open"), ("seen/temperatures", b"21")], copies, "the copies")
    s.ok("with MQTT 5, each of two overlapping filters gets a copy")


def burst(s):
    """It sends all parts of a list without waiting for an answer."""
    nodes = [relay("lists", "three", "lists", "split"), node("split", "split", "out"),
             node("out", "mqtt out", broker="three", topic="parts", qos="2")]
    state, parts = watcher(s, "state/three"), watcher(s, "parts")
    with node_red(s, broker(s, "three", 4), *nodes):
        s.equal(b"online", state.receive().payload, "its birth")
        Device(s, "lister").publish("lists", json.dumps(list(range(BURST))))
        s.check([int(it) for it in parts.payloads_until(str(BURST - 1))] == list(range(BURST)), "each part comes once")
        s.check(state.messages.empty(), "it has stayed connected")
    s.ok(f"with MQTT 3.1.1, {BURST} messages with QoS 2 are sent at once")


def power_failure(s):
    """The broker publishes the stored will once, so nothing can follow the second birth."""
    nodes = [broker(s, "device", 5), relay("in", "device", "commands", None)]
    state = watcher(s, "state/device")
    with node_red(s, *nodes) as process:
        s.equal(b"online", state.receive().payload, "its birth")
        # The answer follows a sync of all earlier entries of the log.
        state.publish("synced", "yes", retain=True)
        process.send_signal(signal.SIGSTOP)
        s.kill_server()
    state = watcher(s, "state/device")
    s.equal(b"offline", state.receive().payload, "its will")
    with node_red(s, *nodes):
        s.equal(b"online", state.receive().payload, "its new birth")
        s.equal(b"online", watcher(s, "+/device").receive().payload, "the retained state")
    s.ok("its old will precedes its new birth")


run(overlapping_filters, burst, power_failure)
