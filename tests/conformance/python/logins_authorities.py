"""Wherever the server or a command dials, it trusts `SSL_CERT_FILE`, unless an authority is configured.

Each of them gets a port of its own, at which only the handshake of TLS is answered.
"""

import contextlib
import json
import os
import socketserver
import ssl
import subprocess
import tempfile
import threading
from pathlib import Path

import pika

import logins_brokers
from scenario import run
from timeouts import ANSWER_S

DIALLERS = ["shovel", "shovel of AMQP 1.0", "federation", "network", "spans", "ldap", "http", "keys", "profile",
            "migration of RabbitMQ", "migration of ActiveMQ"]
OPERATOR = ("ops", "stored-s3cret")
SAMPLED = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


class Peer(socketserver.ThreadingTCPServer):
    """`trusts` says for each connection whether its client has finished the handshake."""

    daemon_threads = True

    def __init__(self, tls):
        self.tls, self.trusts = tls, set()
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        threading.Thread(target=self.serve_forever, args=(ANSWER_S,), daemon=True).start()

    def finish_request(self, request, _):
        try:
            self.tls.wrap_socket(request, server_side=True).close()
        except OSError:
            self.trusts.add(False)
        else:
            self.trusts.add(True)


def settings_for(at, ca):
    tls = f"tls.ca = '{ca}'" if ca else ""
    return f"""
users = [{{ name = "{OPERATOR[0]}", password = "{OPERATOR[1]}", tags = ["administrator"] }}]
activemq.network_connectors = [{{ uri = "static:(ssl://{at["network"]})" }}]
[bridges]
{tls}
[logins.ldap]
servers = ["ldaps://{at["ldap"]}"]
user_dn = "uid=${{username}}"
{tls}
[logins.http]
url = "https://{at["http"]}"
{tls}
[logins.oauth]
issuer = "https://{at["keys"]}"
audience = "troika"
{tls}
"""


def dial_from_server(s, broker, at, troika):
    def shovel(protocol, peer):
        return {"src-uri": "amqp://", "src-queue": "q", "dest-protocol": protocol, "dest-uri": f"amqps://{peer}",
                "dest-address" if protocol == "amqp10" else "dest-queue": "q"}

    def send(channel):
        channel.exchange_declare("federated", durable=True)
        channel.basic_publish("amq.topic", "k", b"", pika.BasicProperties(headers={"traceparent": SAMPLED}))

    parameters = [("shovel", "a", shovel("amqp091", at["shovel"])),
                  ("shovel", "b", shovel("amqp10", at["shovel of AMQP 1.0"])),
                  ("federation-upstream", "u", {"uri": f"amqps://{at['federation']}"})]
    definitions = {
        "parameters": [{"vhost": "/", "component": kind, "name": name, "value": it} for kind, name, it in parameters],
        "policies": [{"vhost": "/", "name": "f", "pattern": "^federated$", "definition": {"federation-upstream": "u"}}],
    }
    (broker.dir / "bridges.json").write_text(json.dumps(definitions))
    done = troika("definitions", "import", "bridges.json", "--data-dir", "data")
    s.equal(0, done.returncode, done.stderr)
    s.equal("allowed", broker.amqp(OPERATOR, action=send), "a traced message")
    s.equal("login refused", broker.amqp(("ann", "sesame")), "a login that no backend decides")


def dial_from_commands(broker, at, ca, troika):
    profiles = broker.dir / "profiles.toml"
    own = f"ca = '{ca}'" if ca else ""
    profiles.write_text(f"[far]\nurl = 'https://{at['profile']}'\nuser = 'u'\npassword = 'p'\n{own}")
    profiles.chmod(0o600)
    troika("list", "queues", "--profile", "far")
    for scheme, peer in [("https", "migration of RabbitMQ"), ("activemqs", "migration of ActiveMQ")]:
        options = ["--source-ca", ca] if ca else []
        troika("migrate", "start", f"{scheme}://u:p@{at[peer]}", "--dry-run", "--data-dir", "data", *options)


def trusts(s, tls, system, ca):
    """What each dialler does with a peer whose authority is in the file `system`."""
    peers = {name: Peer(tls) for name in DIALLERS}
    at = {name: f"localhost:{peer.server_address[1]}" for name, peer in peers.items()}
    variables = {"SSL_CERT_FILE": system, "OTEL_EXPORTER_OTLP_ENDPOINT": f"https://{at['spans']}",
                 "OTEL_BSP_SCHEDULE_DELAY": "50"} | ({"OTEL_EXPORTER_OTLP_CERTIFICATE": ca} if ca else {})
    with contextlib.closing(logins_brokers.troika(s, {"troika.toml": settings_for(at, ca)}, **variables)) as broker:
        def troika(*words):
            own = {"PATH": os.environ["PATH"], "SSL_CERT_FILE": system, "TROIKA_PROFILES": "profiles.toml"}
            return subprocess.run([s.args["troika"], *words], cwd=broker.dir, env=own, stdin=subprocess.DEVNULL,
                                  text=True, capture_output=True, check=False)

        broker.wait()
        s.until("the server", lambda: troika("status", "--data-dir", "data").returncode == 0)
        dial_from_server(s, broker, at, troika)
        dial_from_commands(broker, at, ca, troika)
        for name, peer in peers.items():
            s.until(f"a connection of {name}", lambda peer=peer: peer.trusts)
        return {name: set(peer.trusts) for name, peer in peers.items()}


def authorities(s):
    with tempfile.TemporaryDirectory() as folder:
        own, other = Path(folder, "own"), Path(folder, "other")
        for files in (own, other):
            subprocess.run([s.args["troika"], "certificates", files], check=True, capture_output=True)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(own / "server.pem", own / "server-key.pem")
        # Sending tickets fails if the client has left after its part of the handshake.
        tls.num_tickets = 0
        for ca, is_trusted in [(None, True), (str(other / "ca.pem"), False)]:
            found = trusts(s, tls, str(own / "ca.pem"), ca)
            s.equal({name: {is_trusted} for name in DIALLERS}, found, f"with the authority {ca}")
            s.ok("a configured authority alone counts" if ca else "SSL_CERT_FILE counts")


run(authorities)
