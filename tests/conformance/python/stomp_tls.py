"""stomp.py over TLS and secure WebSocket, and at the port that detects the protocol, which pika uses, too."""

import ssl

import pika
import stomp
from scenario import run
from stomp_peer import Peer

BOB = {"login": "bob", "passcode": "sesame"}
LARGE = "0123456789" * 30_000


def encrypted(s, listener, certificate=None):
    """A connection that checks the server's certificate."""
    address, tls = [("localhost", int(s.args[listener]))], s.args["tls"]
    kind = stomp.WSStompConnection if listener == "stomp_wss" else stomp.Connection12
    connection = kind(address, auto_decode=False, reconnect_attempts_max=1, prefer_localhost=False)
    own = {"cert_file": f"{tls}/{certificate}.pem", "key_file": f"{tls}/{certificate}-key.pem"} if certificate else {}
    connection.set_ssl(address, ca_certs=f"{tls}/ca.pem", **own)
    return connection


def exchange(s, peer, what):
    queue = s.name(f"/queue/stomp.tls.{what}")
    peer.subscribe(queue)
    peer.send(queue, LARGE)
    s.check(peer.bodies(1) == [LARGE], "the message")
    peer.close()
    s.ok(what)


def passwords(s):
    for listener in ("stomps", "auto_tls", "stomp_wss"):
        exchange(s, Peer(s, headers=dict(BOB), connection=encrypted(s, listener)), listener)
        try:
            Peer(s, connection=encrypted(s, listener))
        except ConnectionError as refusal:
            s.check("ERROR" in str(refusal), f"{listener}: {refusal}")
        else:
            raise AssertionError(f"{listener} admits a client without credentials")


def certificates(s):
    for listener in ("stomps", "auto_tls"):
        exchange(s, Peer(s, connection=encrypted(s, listener, "ann")), f"{listener}.certificate")


def amqp_at_the_same_port(s):
    tls = pika.SSLOptions(ssl.create_default_context(cafile=f"{s.args['tls']}/ca.pem"), "localhost")
    login, name = pika.PlainCredentials("bob", "sesame"), s.name("stomp.tls.shared")
    parameters = pika.ConnectionParameters("localhost", int(s.args["auto_tls"]), credentials=login, ssl_options=tls)
    peer = Peer(s, headers=dict(BOB), connection=encrypted(s, "auto_tls"))
    peer.send(f"/queue/{name}", "from STOMP")
    s.equal([b"from STOMP"], s.bodies(pika.BlockingConnection(parameters).channel(), name, 1), "the message")
    peer.close()
    s.ok("AMQP")


run(passwords, certificates, amqp_at_the_same_port)
