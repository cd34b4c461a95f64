"""Mosquitto's `mosquitto_pub`, `mosquitto_sub` and `mosquitto_rr`, and Mosquitto itself as a bridge.

`mosquitto_tools=` names their directory.
"""

import os
import pwd
import socket
import subprocess
import tempfile

from mqtt_steps import ALL, Device, all_steps, step, words
from scenario import run
from timeouts import ANSWER_S


def start(s, tool, *options, port="mqtt"):
    root = s.args["mosquitto_tools"]
    command = [f"{root}/usr/bin/mosquitto_{tool}", "-h", s.host, "-p", s.args[port], *options]
    if port == "mqtts":
        command += ["--cafile", f"{s.args['tls']}/ca.pem"]
    return subprocess.Popen(command, env={"LD_LIBRARY_PATH": f"{root}/libraries"}, text=True,
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def finish(process):
    """What it has printed, and its exit code unless that is 0."""
    try:
        output, _ = process.communicate(timeout=ANSWER_S)
    finally:
        process.kill()
    return ", ".join(output.splitlines() + [f"exit {process.returncode}"] * (process.returncode != 0))


def tool(s, name, *options, port="mqtt"):
    return finish(start(s, name, *options, port=port))


def session(s, version, port, qos):
    """The subscriber is absent while the messages are published."""
    name = s.name(f"tools{version}{port}{qos}")
    common = ["-V", version, "-q", qos, "-t", name]
    return (tool(s, "sub", *common, "-c", "-i", name, "-E", port=port)
            + tool(s, "pub", *common, "-m", "one", port=port) + tool(s, "pub", *common, "-m", "two", port=port)
            + tool(s, "sub", *common, "-c", "-i", name, "-C", "2", "-F", "%p %q", port=port))


step("a session in 3.1", "one 1, two 1", ALL, "31", "mqtt", "1")(session)
step("a session in 3.1.1", "one 1, two 1", ALL, "311", "mqtt", "1")(session)
step("a session in 5, with QoS 2", "one 2, two 2", ["mosquitto"], "5", "mqtt", "2")(session)
step("a session over TLS", "one 2, two 2", (), "311", "mqtts", "2")(session)


@step("retained messages are listed and removed", "hall 19 1, kitchen 21 1; end", ["mosquitto"])
def retained(s):
    house = s.name("tools/house")
    for room, degrees in [("hall", "19"), ("kitchen", "21")]:
        tool(s, "pub", "-t", f"{house}/{room}", "-m", degrees, "-r", "-q", "1")
    listed = tool(s, "sub", "-t", f"{house}/#", "-C", "2", "-F", "%t %p %r").replace(f"{house}/", "")
    for room in ("hall", "kitchen"):
        tool(s, "pub", "-t", f"{house}/{room}", "-n", "-r", "-q", "1")
    tool(s, "pub", "-t", f"{house}/yard", "-m", "end", "-r", "-q", "1")
    return ", ".join(sorted(listed.split(", "))) + "; " + tool(s, "sub", "-t", f"{house}/#", "-C", "1")


@step("properties", "hello text/plain 1 c-1 unit:C 7", ["mosquitto", "rabbitmq"])
def with_properties(s):
    name = s.name("tools/properties")
    subscriber = ["-V", "5", "-q", "1", "-t", name, "-c", "-i", name, "-D", "subscribe", "subscription-identifier", "7"]
    given = ["content-type text/plain", "payload-format-indicator 1", "correlation-data c-1", "user-property unit C"]
    options = [word for one in given for word in f"-D publish {one}".split()]
    return (tool(s, "sub", *subscriber, "-E")
            + tool(s, "pub", "-V", "5", "-q", "1", "-t", name, "-m", "hello", *options)
            + tool(s, "sub", *subscriber, "-C", "1", "-F", "%p %C %F %D %P %S"))


@step("mosquitto_rr", "ping pong", ["mosquitto", "rabbitmq"])
def request(s):
    serving = Device(s, "tools-serving")
    serving.subscribe(s.name("tools/requests"))
    asking = start(s, "rr", "-t", s.name("tools/requests"), "-e", s.name("tools/replies"), "-m", "ping")
    asked = serving.receive()
    serving.publish(asked.properties.ResponseTopic, "pong")
    return words(asked.payload, finish(asking))


@step("the will of a killed publisher", "ready gone", ALL)
def will(s):
    watcher, topic = Device(s, "tools-watcher", "3.1.1"), s.name("tools/will")
    watcher.subscribe(topic)
    with start(s, "pub", "-t", topic, "-l", "--will-topic", topic, "--will-payload", "gone") as dying:
        print("ready", file=dying.stdin, flush=True)
        first = watcher.receive()
        dying.kill()
    return words(first.payload, watcher.receive().payload)


@step("Mosquitto as a bridge", "1; 21; on; 0", ["mosquitto"])
def bridge(s):
    """Its own clients use a socket file, so it needs no port."""
    root, name, site = s.args["mosquitto_tools"], s.name("up"), s.name("site")
    centre, seen = Device(s, "tools-centre"), []
    centre.subscribe(f"$SYS/broker/connection/{socket.gethostname()}.{name}/state")
    centre.subscribe(f"{site}/readings/#")
    centre.publish(f"{site}/commands/lamp", "on", retain=True)
    with tempfile.TemporaryDirectory() as folder:
        with open(f"{folder}/edge.conf", "w") as file:
            file.write(f"user {pwd.getpwuid(os.getuid()).pw_name}\nlistener 0 {folder}/edge\nallow_anonymous true\n"
                       f"connection {name}\naddress {s.host}:{s.args['mqtt']}\n"
                       f"topic {site}/readings/# out 1\ntopic {site}/commands/# in 1\n")
        environment = {"LD_LIBRARY_PATH": f"{root}/libraries:{root}/base"}

        def at_edge(program, *options):
            command = [f"{root}/usr/bin/mosquitto_{program}", "--unix", f"{folder}/edge", "-q", "1", *options]
            return subprocess.check_output(command, env=environment, text=True, timeout=ANSWER_S).strip()

        with subprocess.Popen([f"{root}/usr/sbin/mosquitto", "-c", f"{folder}/edge.conf"], env=environment) as edge:
            try:
                seen.append(centre.receive().payload)
                at_edge("pub", "-t", f"{site}/readings/hall", "-m", "21")
                seen.append(centre.receive().payload)
                seen.append(at_edge("sub", "-t", f"{site}/commands/#", "-C", "1"))
            finally:
                edge.kill()
    return "; ".join(words(one) for one in [*seen, centre.receive().payload])


@step("statistics", "troika version 1; True")
def statistics(s):
    version = tool(s, "sub", "-t", "$SYS/broker/version", "-C", "1", "-F", "%p %r").split()
    connected = tool(s, "sub", "-t", "$SYS/+/clients/connected", "-C", "1")
    return words(*version[:2], version[-1]) + "; " + words(int(connected) >= 1)


@step("a wrong password", "Connection error: Bad User Name or Password, exit 134")
def refusal(s):
    return tool(s, "sub", "-V", "5", "-u", "bob", "-P", "wrong", "-t", "any", port="mqtts")


run(all_steps)
