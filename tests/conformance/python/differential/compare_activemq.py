"""Compares Troika's HTTP API for ActiveMQ with that of ActiveMQ by the scripts in `activemq/`.

The scripts have the recorded answers of ActiveMQ. `explained_activemq.txt` has the known differences.

    GET /api/jolokia/read/…     the fields of the answer with their types
    GET= /api/jolokia/read/…    the whole answer, without its time and stack trace
    POST= /api/jolokia {…}      the same, with a body
    POST /api/message/q?type=queue Origin=http://a hello    a text, with a header before it
    nobody: GET /api/…          without credentials
    holder NAME                 a STOMP client that consumes the queue and the topic NAME, the topic also durably,
                                sends three messages to each, and acknowledges none

Of other answers, it is the status, the headers that tell something about the message, and the text.

With `script=NAME`, Troika alone is compared with the record. With `activemq=PORT`, ActiveMQ plays the scripts, too, and
`record=true` writes its answers.
"""

import base64
import http.client
import json
import re
import sys
import time

import recorded
from compare_http import fields
from compare_stomp import Client

MESSAGE_HEADERS = ["content-type", "destination", "www-authenticate"]
# How long ActiveMQ needs to bring a message to a consumer.
DISPATCH_S = 0.1
# What changes with every run.
VOLATILE = {"timestamp", "stacktrace"}
MBEAN = r"org\.apache\.activemq:.*type=Broker\."
HEADER = r"(Content-Type|Origin|Referer|selector)=\S*"


def without(names, value):
    if isinstance(value, list):
        return [without(names, inner) for inner in value]
    if isinstance(value, dict):
        return {name: inner for name, inner in value.items() if name not in names}
    return value


class Broker:
    """Plays steps at one HTTP API."""

    def __init__(self, port, stomp):
        self.port, self.stomp, self.clients = port, stomp, []

    def play(self, section):
        answers = [self.answer(step.command) for step in section.steps]
        while self.clients:
            self.clients.pop().close()
        return answers

    def hold(self, name):
        client = Client(self.stomp)
        self.clients.append(client)
        client.socket.settimeout(60)

        def await_frames(count):
            while client.socket and len(client.frames) < count:
                client.read()

        client.send("CONNECT", ["accept-version:1.2", "login:admin", "passcode:admin", f"client-id:{name}"])
        await_frames(1)
        held = ["ack:client-individual", "activemq.prefetchSize:1"]
        client.send("SUBSCRIBE", ["id:q", f"destination:/queue/{name}", "activemq.priority:5", *held])
        client.send("SUBSCRIBE", ["id:t", f"destination:/topic/{name}", "activemq.retroactive:true", *held])
        client.send("SUBSCRIBE", ["id:d", f"destination:/topic/{name}", "activemq.subscriptionName:d", *held])
        for kind in ["queue", "topic"] * 3:
            client.send("SEND", [f"destination:/{kind}/{name}", "persistent:true", "receipt:r"], "one")
        # Six receipts, and a message for each consumer.
        await_frames(10)
        return []

    def answer(self, command):
        if command.startswith("holder "):
            return self.hold(command.split()[1])
        user, _, rest = command.rpartition(": ") if command.startswith("nobody: ") else ("admin", "", command)
        method, path, *words = rest.split(" ")
        headers = {"Origin": "http://localhost", "Content-Type": "text/plain"}
        while words and re.fullmatch(HEADER, words[0]):
            name, value = words.pop(0).split("=", 1)
            headers[name] = value.replace("+", " ")
        if user != "nobody":
            headers["Authorization"] = "Basic " + base64.b64encode(b"admin:admin").decode()
        headers = {name: value for name, value in headers.items() if value}
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        connection.request(method.rstrip("="), path, " ".join(words).encode() or None, headers)
        response = connection.getresponse()
        text = response.read().decode()
        connection.close()
        if method == "POST" and "/api/message" in path:
            # ActiveMQ fails if the next request has to wait for the message.
            time.sleep(DISPATCH_S)
        if "/api/jolokia" in path and response.status == 200:
            answer = without(VOLATILE, json.loads(text))
            if method.endswith("="):
                return ["200", json.dumps(answer, sort_keys=True, ensure_ascii=False)]
            # A pattern's answer has the attributes below the name of each MBean.
            return ["200", *sorted({re.sub(MBEAN, "MBEAN.", line) for line in fields(answer)})]
        return self.message(response, text)

    def message(self, response, text):
        lines = [str(response.status)]
        if response.status >= 500:
            # The page is Jetty's.
            return lines
        for name in MESSAGE_HEADERS:
            if response.getheader(name) and (response.status < 400 or name != "content-type"):
                # ActiveMQ sends ISO 8859-1.
                lines.append(f"{name}: {response.getheader(name).lower().split(';')[0]}")
        return lines + (text.splitlines() if response.status < 400 else [])


def main():
    arguments = dict(word.split("=", 1) for word in sys.argv[1:])
    troika = Broker(int(arguments["activemq_api"]), int(arguments["stomp"]))
    activemq = None
    if "activemq" in arguments:
        activemq = Broker(int(arguments["activemq"]), int(arguments["activemq_stomp"]))
    recorded.compare("activemq", troika, activemq, arguments)


if __name__ == "__main__":
    main()
