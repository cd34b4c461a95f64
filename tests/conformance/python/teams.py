"""Two teams use the same names and client ids over STOMP, MQTT and HTTP, after the JMS clients of `amqp10.Teams`."""

import base64
import json
import urllib.request

from mqtt_steps import Device
from scenario import run
from stomp_peer import Peer
from timeouts import ANSWER_S

# Red has a home, and rights everywhere. Blue has rights in one virtual host.
TEAMS = ("red", "blue")
BROKER = "org.apache.activemq:type=Broker,brokerName=localhost"


def http(s, team, path):
    login = base64.b64encode(f"{team}:{team}-password".encode()).decode()
    url = f"http://{s.host}:{s.args['activemq_api']}/api/{path}"
    request = urllib.request.Request(url, headers={"Authorization": f"Basic {login}", "Origin": f"http://{s.host}"})
    with urllib.request.urlopen(request, timeout=ANSWER_S) as response:
        return response.read().decode()


def jolokia_and_rest(s):
    queue = f"{BROKER},destinationType=Queue,destinationName={s.name('orders')}"
    for team in TEAMS:
        s.equal(3, json.loads(http(s, team, f"jolokia/read/{queue}/EnqueueCount"))["value"], "the team's orders")
        s.equal(f"{team} 2", http(s, team, f"message/{s.name('orders')}?type=queue&oneShot=true"), "the second order")
    s.ok("Jolokia and REST")


def stomp(s):
    logins = {team: {"login": team, "passcode": f"{team}-password", "client-id": "script"} for team in TEAMS}
    peers = {team: Peer(s, headers=login) for team, login in logins.items()}
    for team, peer in peers.items():
        peer.subscribe(s.name("/queue/orders"))
        s.equal([f"{team} 3"], peer.bodies(1), "the third order")
        peer.send(s.name("/topic/prices"), f"{team} by STOMP")
    s.ok("STOMP")


def mqtt(s):
    def connect(team):
        return Device(s, "sensor", kept=True, login=(team, f"{team}-password"))

    devices = {team: connect(team) for team in TEAMS}
    for team, device in devices.items():
        s.equal((0, False), (device.code, device.is_present), "a session of its own")
        device.publish("state", team, retain=True)
    for team, device in devices.items():
        device.subscribe("state")
        s.equal(team, device.receive().payload.decode(), "the retained message")
    s.ok("MQTT")


run(jolokia_and_rest, stomp, mqtt)
