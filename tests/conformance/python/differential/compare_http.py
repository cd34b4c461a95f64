"""Compares Troika's HTTP API with RabbitMQ's by the scripts in `http/`.

The scripts have the recorded answers of RabbitMQ: the status, and of a reply the fields with their types. Refusals are
compared with all texts. `explained_http.txt` has the known differences, as `explained.txt` has those of `amqp/`.

    GET /queues/v        the fields of the first object of a list, or of the object
    GET= /whoami         the whole reply with its values
    ann: GET /queues     as the user `ann`, whose password is the same
    client v q           an AMQP client that publishes to queue `q` in virtual host `v`, and consumes
    holder v q           one that publishes three messages, and holds the first; it declares a queue named `own`
    wait                 until statistics have arrived

`NODE` stands for the name of the node, and `CLIENT` for that of the last client's connection.

With `script=NAME`, Troika alone is compared with the record. With `rabbitmq=PORT` (and `rabbitmq_amqp=PORT`), RabbitMQ
plays the scripts, too, and `record=true` writes its answers.
"""

import base64
import http.client
import json
import sys
import time
import urllib.parse

import pika

import recorded

# RabbitMQ collects statistics every five seconds, and answers from a cache.
STATISTICS_S = 11


def kind(value):
    names = {bool: "bool", int: "number", float: "number", str: "text", type(None): "null", list: "list", dict: "{}"}
    return names[type(value)]


def fields(value, prefix=""):
    """A line for each field with its type. `x_details` always belongs to `x`."""
    if isinstance(value, list):
        value = value[0] if value else {}
    if not isinstance(value, dict):
        return [kind(value)]
    lines = []
    for name, inner in sorted(value.items()):
        if isinstance(inner, dict) and inner and name != "arguments":
            lines += fields(inner, f"{prefix}{name}.")
        else:
            lines.append(f"{prefix}{name}: {kind(inner)}")
            # The names of MBeans are objects with one field.
            rows = [row for row in inner if isinstance(row, dict) and len(row) > 1] if kind(inner) == "list" else []
            lines += sorted({line for row in rows for line in fields(row, f"{prefix}{name}[].")})
    return lines


class Broker:
    """Plays steps at one HTTP API."""

    def __init__(self, port, amqp):
        self.port, self.amqp, self.clients = port, amqp, []
        overview = self.request("guest", "GET=", "/overview?columns=node", None)
        self.node = json.loads(overview[1])["node"]

    def play(self, section):
        answers = [self.answer(step.command) for step in section.steps]
        for client in self.clients:
            try:
                client.close()
            except pika.exceptions.AMQPError:
                # Its virtual host was deleted.
                pass
        self.clients = []
        return answers

    def answer(self, command):
        if command == "wait":
            deadline = time.monotonic() + STATISTICS_S
            while time.monotonic() < deadline:
                for client in self.clients:
                    client.process_data_events(0)
                time.sleep(0.2)
            return []
        if command.startswith(("client ", "holder ")):
            self.clients.append(self.connect(*command.split()))
            return []
        user, rest = "", command
        if not command.startswith(("GET", "PUT", "POST", "DELETE")):
            user, _, rest = command.rpartition(": ")
        method, path, *body = rest.replace("NODE", self.node).split(" ", 2)
        if "CLIENT" in path:
            path = path.replace("CLIENT", urllib.parse.quote(self.name_of_last_client()))
        lines = self.request(user or "guest", method, path, body[0] if body else None)
        return [line.replace(self.node, "NODE") for line in lines]

    def name_of_last_client(self):
        connections = json.loads(self.request("guest", "GET=", "/connections", None)[1])
        return max(connections, key=lambda it: it["connected_at"])["name"]

    def request(self, user, method, path, body):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        headers = {"content-type": "application/json"}
        if user != "nobody":
            headers["authorization"] = "Basic " + base64.b64encode(f"{user}:{user}".encode()).decode()
        connection.request(method.rstrip("="), "/api" + path, body and body.encode(), headers)
        response = connection.getresponse()
        text = response.read().decode()
        connection.close()
        location = response.getheader("location")
        lines = [f"{response.status}" + (f" {location.split('~')[0]}" if location else "")]
        if not text:
            return lines
        value = json.loads(text)
        if path.startswith("/consumers/") and isinstance(value, list):
            # RabbitMQ lists them in any order.
            value.sort(key=lambda row: json.dumps(row, sort_keys=True))
        if response.status >= 400 or method.endswith("="):
            return [*lines, json.dumps(value, sort_keys=True, ensure_ascii=False)]
        return lines + fields(value)

    def connect(self, role, vhost, queue):
        login = pika.PlainCredentials("guest", "guest")
        properties = {"connection_name": "http"}
        parameters = pika.ConnectionParameters("127.0.0.1", self.amqp, vhost, login, client_properties=properties)
        connection = pika.BlockingConnection(parameters)
        channel = connection.channel()
        channel.confirm_delivery()
        holds = role == "holder"
        if queue == "own":
            channel.queue_declare(queue, exclusive=True)
        channel.basic_qos(prefetch_count=1 if holds else 2)
        for _ in range(3 if holds else 1):
            channel.basic_publish("", queue, b"one", pika.BasicProperties(delivery_mode=2) if holds else None)

        def acknowledge(channel, method, *_):
            if not holds:
                channel.basic_ack(method.delivery_tag)

        channel.basic_consume(queue, acknowledge, consumer_tag="c")
        connection.process_data_events(0 if holds else 0.5)
        return connection


def main():
    arguments = dict(word.split("=", 1) for word in sys.argv[1:])
    troika = Broker(int(arguments["management"]), int(arguments["amqp"]))
    rabbitmq = None
    if "rabbitmq" in arguments:
        rabbitmq = Broker(int(arguments["rabbitmq"]), int(arguments["rabbitmq_amqp"]))
    recorded.compare("http", troika, rabbitmq, arguments)


if __name__ == "__main__":
    main()
