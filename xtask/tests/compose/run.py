"""run.py CONTEXT FOLDER: runs each compose file beside this one with the image that CONTEXT builds.

A file works if its health checks pass, a client in another container and one at the published port send and receive,
and a message survives `down` and `up`. Its `x-check` has the `client`, with `user`, `password` and `vhost`; the `files`
and the commands to `prepare` them; what the last service's log and status must say (`says`), whether it has no volume
(`loses`), and the user that it `runs_as`. With a `password`, a client without it must be refused.
"""

import json
import os
import queue
import socket
import struct
import subprocess
import sys
from pathlib import Path

import pika
import stomp
import yaml

from engine import Engine, Project, forward

NAME = "orders"


def through(network, host, port):
    """A local port that leads to this address, as seen from that network."""
    return forward((host, port), network).getsockname()[1]


class Amqp:
    port = 5672

    def __init__(self, network, host, port, check):
        login = pika.PlainCredentials(check.get("user", "guest"), check.get("password", "guest"))
        self.connection = pika.BlockingConnection(
            pika.ConnectionParameters("127.0.0.1", through(network, host, port), check.get("vhost", "/"), login))
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()
        self.channel.queue_declare(NAME, durable=True)

    def send(self, text):
        self.channel.basic_publish("", NAME, text, pika.BasicProperties(delivery_mode=2))

    def receive(self):
        return (self.channel.basic_get(NAME, auto_ack=True)[2] or b"").decode()

    def close(self):
        self.connection.close()


class Stomp(stomp.ConnectionListener):
    port = 61613

    def __init__(self, network, host, port, check):
        self.frames = queue.Queue()
        self.connection = stomp.Connection12([("127.0.0.1", through(network, host, port))])
        self.connection.set_listener("", self)
        self.connection.connect(check.get("user"), check.get("password"), wait=True)

    def on_message(self, frame):
        self.frames.put(frame)

    on_error = on_receipt = on_message

    def send(self, text):
        self.connection.send(f"/queue/{NAME}", text, persistent="true", receipt="sent")
        assert self.frames.get().cmd == "RECEIPT"

    def receive(self):
        self.connection.subscribe(f"/queue/{NAME}", "1")
        body = self.frames.get().body
        self.connection.unsubscribe("1", receipt="ended")
        self.frames.get()
        return body

    def close(self):
        self.connection.disconnect()


class Remoting:
    """Asks the name server, and follows its route."""

    port = 9876

    def __init__(self, network, host, port, check):
        _, body = self.call(through(network, host, port), 106)
        address = body.partition(b'"brokerAddrs":{')[2].split(b'"')
        assert len(address) > 1, f"no broker is listed: {body}"
        host, port = next(part for part in address if b"." in part).decode().split(":")
        self.broker = through(network, host, int(port))

    def call(self, port, code, body=b"", **fields):
        fields = {key: str(value) for key, value in fields.items()}
        header = json.dumps({"code": code, "extFields": fields, "language": "JAVA", "opaque": 1, "version": 401})
        with socket.create_connection(("127.0.0.1", port)) as connection, connection.makefile("rb") as answer:
            connection.sendall(struct.pack(">II", 4 + len(header) + len(body), len(header)) + header.encode() + body)
            start = answer.read(8)
            assert start, "the connection was closed"
            total, length = struct.unpack(">II", start)
            header = json.loads(answer.read(length))
            assert header["code"] == 0, header
            return header.get("extFields"), answer.read(total - 4 - length)

    def send(self, text):
        self.call(self.broker, 310, f"<{text}>".encode(), a="p", b=NAME, c="TBW102", d=1, e=0, f=0, g=1, h=0)

    def receive(self):
        """The last message."""
        end = int(self.call(self.broker, 30, topic=NAME, queueId=0)[0]["offset"])
        _, body = self.call(
            self.broker, 11, consumerGroup="g", topic=NAME, queueId=0, queueOffset=end - 1, maxMsgNums=1, sysFlag=4,
            commitOffset=0, suspendTimeoutMillis=0, subscription="*", subVersion=0, expressionType="TAG")
        return body.rpartition(b"<")[2].partition(b">")[0].decode()

    def close(self):
        pass


CLIENTS = {"amqp": Amqp, "stomp": Stomp, "remoting": Remoting}


def use_proxy(network, host, port):
    """With RocketMQ's gRPC client, which gets the messages of the other client first."""
    import rocketmq

    endpoint = f"127.0.0.1:{through(network, host, port)}"
    configuration = rocketmq.ClientConfiguration(endpoint, rocketmq.Credentials(), request_timeout=600)
    producer = rocketmq.Producer(configuration, (NAME,))
    consumer = rocketmq.SimpleConsumer(configuration, "G", {NAME: rocketmq.FilterExpression("*")}, await_duration=1)
    producer.startup()
    consumer.startup()
    consumer.receive(32, 600)
    message = rocketmq.Message()
    message.topic, message.body = NAME, os.urandom(8)
    producer.send(message)
    while not (own := [got for got in consumer.receive(32, 600) or [] if got.body == message.body]):
        pass
    consumer.ack(own[0])
    producer.shutdown()
    consumer.shutdown()


def routes(project, port):
    """How another container reaches a port, and how the host does if the port is published."""
    owners = [it for it in project.containers if port in it.ports] or project.containers
    found = [("client", owners[0].address, port)]
    if port in owners[0].ports or owners[0].is_on_host:
        found.append((None, "127.0.0.1", port if owners[0].is_on_host else owners[0].ports[port]))
    return found


def check_server(container, check):
    status = container.execute(["troika", "status"]).stdout
    assert "is running" in status, status
    for text in container.log(), status:
        assert ("is on no volume" in text) == check.get("loses", False), text
        assert check.get("says", "") in text, text
    user = Path(f"/proc/{container.first_process()}/status").read_text().partition("Uid:")[2].split()[0]
    assert int(user) == check.get("runs_as", int(user)), f"the server runs as {user}"


def try_file(engine, folder, services, check):
    kind = CLIENTS[check["client"]]
    for start in "first", "second":
        with Project(engine, folder, services) as project:
            for container in project.containers:
                project.until(container.check_health)
            for number, route in enumerate(routes(project, kind.port)):
                client = project.until(lambda route=route: kind(*route, check))
                if start == "second" and number == 0 and not check.get("loses"):
                    assert client.receive() == "kept", "the message has not survived"
                client.send(start)
                assert client.receive() == start
                client.close()
            if start == "second":
                break
            for route in routes(project, check["grpc"]) if "grpc" in check else []:
                use_proxy(*route)
            if "password" in check:
                try:
                    kind(*routes(project, kind.port)[0], {})
                except (pika.exceptions.AMQPConnectionError, stomp.exception.ConnectFailedException):
                    pass
                else:
                    raise AssertionError("a client without the password is admitted")
            client = kind(*routes(project, kind.port)[0], check)
            client.send("kept")
            client.close()
            check_server(project.containers[-1], check)


def main(context, folder):
    # The gRPC client writes a log there.
    os.environ["HOME"] = str(folder)
    engine = Engine(context, folder)
    for file in sorted(Path(__file__).parent.glob("*.yaml")):
        compose = yaml.safe_load(file.read_text())
        check, own = compose["x-check"], folder / file.stem
        own.mkdir()
        for name, text in check.get("files", {}).items():
            (own / name).parent.mkdir(parents=True, exist_ok=True)
            (own / name).write_text(text)
        subprocess.run(["sh", "-ec", check.get("prepare", "")], cwd=own, check=True)
        try_file(engine, own, compose["services"], check)
        for name, text in check.get("files", {}).items():
            assert (own / name).read_text() == text, f"{name} has changed"
        print(f"ok {file.name}", flush=True)


if __name__ == "__main__":
    main(*(Path(word).resolve() for word in sys.argv[1:]))
