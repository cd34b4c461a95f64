"""A client of Paho whose answers can be awaited, and steps that have an expected outcome.

With `original=NAME`, only the steps for that broker run, and their outcomes are printed without a verdict. `only=TEXT`
chooses steps by name.
"""

import queue
import warnings

from paho.mqtt import client as paho
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

from timeouts import ANSWER_S

VERSIONS = {"3.1": paho.MQTTv31, "3.1.1": paho.MQTTv311, "5": paho.MQTTv5}
ALL = ("mosquitto", "rabbitmq", "activemq")
STEPS = []


def step(name, expected, originals=(), *arguments):
    """The function gets the scenario and the arguments, and returns the outcome."""
    def register(body):
        STEPS.append((name, expected, originals, lambda s: body(s, *arguments)))
        return body
    return register


def all_steps(s):
    original = s.args.get("original")
    for name, expected, originals, body in STEPS:
        if s.args.get("only", "") in name and (not original or original in originals):
            print("next:", name)
            outcome = str(body(s))
            while Device.connected:
                Device.connected[-1].leave()
            if not original:
                s.equal(expected, outcome, name)
            s.ok(f"{name} => {outcome}")


def words(*values):
    return " ".join(value.decode() if isinstance(value, bytes) else str(value) for value in values)


def properties(packet, **values):
    made = Properties(getattr(PacketTypes, packet))
    for name, value in values.items():
        setattr(made, name, value)
    return made


class Device:
    """`port` names an argument of the scenario. `prepare` gets Paho's client before it connects."""

    connected = []

    def __init__(self, s, name, version="5", port="mqtt", kept=False, login=None, prepare=None):
        self.messages, self.answers, self.ends = queue.Queue(), queue.Queue(), queue.Queue()
        self.client = client = paho.Client(
            paho.CallbackAPIVersion.VERSION2, s.name(name), None if version == "5" else not kept,
            protocol=VERSIONS[version], reconnect_on_failure=False,
            transport="websockets" if port in ("web_mqtt", "stomp_ws", "stomp_wss") else "tcp")
        client.connect_timeout = ANSWER_S
        client.ws_set_options("/ws")
        client.on_connect = lambda _, __, flags, code, ___: self.answers.put((code.value, flags.session_present))
        client.on_subscribe = lambda _, __, ___, codes, ____: self.answers.put([code.value for code in codes])
        client.on_publish = lambda _, __, ___, code, ____: self.answers.put(code.value)
        client.on_message = lambda _, __, message: self.messages.put(message)
        client.on_disconnect = self.on_disconnect
        if login:
            client.username_pw_set(*login)
        if prepare:
            prepare(client)
        session = {"clean_start": not kept, "properties": properties("CONNECT", SessionExpiryInterval=600 * kept)}
        client.connect(s.host, int(s.args[port]), 10 * ANSWER_S, **(session if version == "5" else {}))
        client.loop_start()
        Device.connected.append(self)
        self.code, self.is_present = self.answer()

    def on_disconnect(self, _, __, ___, code, ____):
        self.ends.put(code.value)
        self.answers.put("closed")

    def resume(self):
        """Connects again after a loss. Returns whether the session is present."""
        self.ends.get(timeout=ANSWER_S)
        self.client.loop_stop()
        self.answers = queue.Queue()
        self.client.reconnect()
        # Paho drops the sockets of its former thread without closing them.
        with warnings.catch_warnings(action="ignore", category=ResourceWarning):
            self.client.loop_start()
        return self.answer()[1]

    def answer(self):
        return self.answers.get(timeout=ANSWER_S)

    def subscribe(self, topic_filter, qos=1):
        """Returns the reason code."""
        self.client.subscribe(topic_filter, qos)
        return self.answer()[0]

    def publish(self, topic, payload, qos=1, retain=False, **values):
        """Returns the reason code, or `closed`."""
        self.client.publish(topic, payload, qos, retain, properties("PUBLISH", **values) if values else None)
        return self.answer()

    def receive(self):
        return self.messages.get(timeout=ANSWER_S)

    def payloads_until(self, last):
        found = [self.receive().payload.decode()]
        while found[-1] != last:
            found.append(self.receive().payload.decode())
        return found

    def leave(self):
        Device.connected.remove(self)
        self.client.disconnect()
        self.client.loop_stop()
