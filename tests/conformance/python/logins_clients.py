"""A real client of each protocol logs in, and uses one name.

Each function gets a node, a user with its password, and the name. It returns `allowed`, `refused` or `login refused`.
"""

import asyncio
import socket
import types
from pathlib import Path

import pika
import rstream

from mqtt_steps import Device
from stomp_peer import Peer
from timeouts import ANSWER_S

rstream.constants.DEFAULT_REQUEST_TIMEOUT = ANSWER_S
rstream.connection.CONNECT_TIMEOUT = ANSWER_S


def amqp(node, login, name, **options):
    options = options or {"port": node.ports["amqp"], "credentials": pika.PlainCredentials(*login)}
    try:
        connection = pika.BlockingConnection(pika.ConnectionParameters(node.host, **options))
    except pika.exceptions.ProbableAuthenticationError:
        return "login refused"
    with connection:
        try:
            connection.channel().queue_declare(name, durable=True)
        except pika.exceptions.ChannelClosedByBroker as closed:
            return "refused" if closed.reply_code == 403 else repr(closed)
    return "allowed"


def as_scenario(node):
    """What `Peer` and `Device` need of one."""
    return types.SimpleNamespace(host=node.host, args=node.ports, name=lambda base: base)


def stomp(node, login, name):
    try:
        peer = Peer(as_scenario(node), headers={"login": login[0], "passcode": login[1]})
    except ConnectionError as error:
        return "login refused" if "ERROR" in str(error) else repr(error)
    peer.write("SEND", {"destination": f"/queue/{name}", "receipt": "sent"}, "text")
    answer = peer.answers.get(timeout=ANSWER_S)
    peer.drop()
    if answer.cmd == "RECEIPT":
        return "allowed"
    return "refused" if "not authorized" in answer.headers["message"] else answer.headers["message"]


def mqtt(node, login, name):
    device = Device(as_scenario(node), "device-7", login=login)
    code = device.code or device.publish(name.replace(".", "/"), "text")
    device.leave()
    return {0: "allowed", 16: "allowed", 134: "login refused", 135: "refused"}.get(code, code)


def stream(node, login, name):
    async def attempt():
        client = rstream.client.Client(node.host, node.ports["stream"], frame_max=1 << 20, heartbeat=0)
        await client.start()
        try:
            await client.authenticate("/", *login)
            await client.create_stream(f"{name}.stream")
        except rstream.exceptions.AuthenticationFailure:
            return "login refused"
        except rstream.exceptions.AccessRefused:
            return "refused"
        finally:
            await client.close()
        return "allowed"

    return asyncio.run(attempt())


class Jms:
    """Asks `amqp10.LoginProbe`, which ends with this connection."""

    def __init__(self, s):
        port = int(Path(s.args["tls"]).with_name("login-probe").read_text())
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.lines = self.socket.makefile("rw", encoding="utf-8")

    def ask(self, *fields):
        print(*fields, sep="\t", file=self.lines, flush=True)
        return self.lines.readline().strip()

    def openwire(self, node, login, name):
        return self.ask(f"tcp://{node.host}:{node.ports['openwire']}", *login, name)

    def amqp10(self, node, login, name):
        return self.ask(f"amqp://{node.host}:{node.ports['amqp']}", *login, name)


def all_clients(s):
    jms = Jms(s)
    return [amqp, stomp, jms.openwire, jms.amqp10, mqtt, stream]
