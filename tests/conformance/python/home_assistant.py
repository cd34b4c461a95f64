"""Home Assistant, whose packages are in the directory `home_assistant`, finds 1,500 sensors by MQTT discovery.

It is set up through the requests of its own web pages, and gets only the broker's address. It subscribes to the state
topic of each sensor, and does not report a refusal.
"""

import json
import os
import sys
import tempfile
import urllib.parse
import urllib.request

from application import free_port, running
from mqtt_steps import Device
from scenario import run
from timeouts import ANSWER_S

SENSORS = 1500


class HomeAssistant:
    def __init__(self, port):
        self.url, self.headers = f"http://127.0.0.1:{port}/", {}

    def ask(self, path, body=None):
        request = urllib.request.Request(self.url + path, body and body.encode(), self.headers)
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(request, timeout=ANSWER_S) as answer:
            return json.load(answer)

    def awaits_owner(self):
        try:
            return bool(self.ask("api/onboarding"))
        except OSError:
            return False

    def create_owner(self):
        owner = {"name": "ann", "username": "ann", "password": "sesame", "language": "en", "client_id": self.url}
        code = self.ask("api/onboarding/users", json.dumps(owner))["auth_code"]
        form = urllib.parse.urlencode({"grant_type": "authorization_code", "code": code, "client_id": self.url})
        self.headers = {"authorization": "Bearer " + self.ask("auth/token", form)["access_token"]}

    def add_broker(self, host, port):
        flows = "api/config/config_entries/flow"
        flow = self.ask(flows, json.dumps({"handler": "mqtt"}))["flow_id"]
        return self.ask(f"{flows}/{flow}", json.dumps({"broker": host, "port": port}))["type"]

    def sensors_with(self, value_of):
        states = {it["entity_id"]: it["state"] for it in self.ask("api/states")}
        return sum(states.get(f"sensor.meter_{number}") == value_of(number) for number in range(SENSORS))


def publish_all(s, device, messages, retain):
    for topic, payload in messages:
        device.client.publish(topic, payload, 1, retain)
    s.check(all(device.answer() in (0, 0x10) for _ in messages), "the messages are acknowledged")


def until_all(s, home, what, value_of):
    counts = [0]
    s.until(what, lambda: counts.append(home.sensors_with(value_of)) or counts[-1] == SENSORS, lambda: counts[-1])
    s.ok(what)


def discovery(s):
    device, numbers, port = Device(s, "meters", "3.1.1"), range(SENSORS), free_port()
    announced = [(f"homeassistant/sensor/meter_{number}/config",
                  json.dumps({"name": f"meter {number}", "state_topic": f"meters/{number}"})) for number in numbers]
    publish_all(s, device, announced + [(f"meters/{number}", str(number)) for number in numbers], retain=True)
    with tempfile.TemporaryDirectory() as folder:
        # Its own first file would make it search the network for devices.
        with open(f"{folder}/configuration.yaml", "w") as file:
            file.write(f"http:\n  server_host: 127.0.0.1\n  server_port: {port}\n")
        command = [sys.executable, "-m", "homeassistant", "--config", folder, "--skip-pip"]
        with running(command, {**os.environ, "PYTHONPATH": s.args["home_assistant"]}) as process:
            home = HomeAssistant(port)
            s.until("Home Assistant answers", lambda: process.poll() is not None or home.awaits_owner())
            home.create_owner()
            s.ok("Home Assistant runs")
            s.equal("create_entry", home.add_broker(s.host, int(s.args["mqtt"])), "its test of the broker")
            until_all(s, home, f"{SENSORS} sensors have their retained state", str)
            publish_all(s, device, [(f"meters/{number}", f"new {number}") for number in numbers], retain=False)
            until_all(s, home, f"{SENSORS} sensors have their next state", "new {}".format)
    device.leave()


run(discovery)
