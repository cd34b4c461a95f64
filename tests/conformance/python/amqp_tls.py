"""pika over TLS: checked certificates, the user of a client certificate, and refusals on both sides; the HTTP API."""

import base64
import json
import socket
import ssl
import subprocess
import time
import urllib.request

import pika

from scenario import run
from timeouts import ANSWER_S


def context(s, client=None, ca="ca.pem"):
    trusting = ssl.create_default_context(cafile=f"{s.args['tls']}/{ca}")
    if client:
        trusting.load_cert_chain(f"{s.args['tls']}/{client}.pem", f"{s.args['tls']}/{client}-key.pem")
    return trusting


def connect(s, tls, credentials, port="amqps"):
    options = pika.SSLOptions(tls, "localhost")
    return pika.BlockingConnection(pika.ConnectionParameters(
        "localhost", int(s.args[port]), credentials=credentials, ssl_options=options))


def exchange(s, connection, user):
    """The broker accepts a message only from the user that it names."""
    channel = connection.channel()
    channel.confirm_delivery()
    queue = channel.queue_declare("", exclusive=True).method.queue
    large = b"0123456789" * 100_000
    channel.basic_publish("", queue, large, pika.BasicProperties(user_id=user))
    s.equal([large], s.bodies(channel, queue, 1), "the message")
    connection.close()
    s.ok(f"as {user}")


def passwords(s):
    exchange(s, connect(s, context(s), pika.PlainCredentials("bob", "sesame")), "bob")


def certificates(s):
    external = pika.credentials.ExternalCredentials()
    exchange(s, connect(s, context(s, "ann"), external), "CN=ann")
    for client in (None, "eve"):
        try:
            connect(s, context(s, client), external)
        except pika.exceptions.ProbableAuthenticationError as refused:
            s.ok(f"certificate {client} refused: {refused}")
            continue
        raise AssertionError(f"certificate {client} was accepted")


def wrong_certificates(s):
    try:
        connect(s, context(s, ca="strangers/ca.pem"), pika.PlainCredentials("bob", "sesame"))
        raise AssertionError("the server's certificate was accepted")
    except ssl.SSLCertVerificationError as refused:
        s.ok(f"unknown authority: {refused!r}")
    try:
        connect(s, context(s, "strangers/ann"), pika.credentials.ExternalCredentials())
        raise AssertionError("a client certificate of another authority was accepted")
    except (pika.exceptions.AMQPError, OSError) as refused:
        s.ok(f"a client of another authority: {refused!r}")


def http_api(s):
    request = urllib.request.Request(f"https://localhost:{s.args['management']}/api/whoami")
    request.add_header("Authorization", "Basic " + base64.b64encode(b"bob:sesame").decode())
    with urllib.request.urlopen(request, context=context(s), timeout=ANSWER_S) as answer:
        s.equal("bob", json.load(answer)["name"], "the user of the HTTP API")
    s.ok("the HTTP API")


def wrong_ports(s):
    plain = socket.create_connection(("localhost", int(s.args["amqps"])))
    plain.settimeout(ANSWER_S)
    plain.sendall(b"AMQP\0\0\x09\x01")
    s.equal(b"", received(plain), "a plain client at the port for TLS")
    try:
        connect(s, context(s), pika.PlainCredentials("bob", "sesame"), port="amqp")
        raise AssertionError("the plain port accepted TLS")
    except (pika.exceptions.AMQPError, OSError) as refused:
        s.ok(f"TLS at the plain port: {refused!r}")


def half_handshakes(s):
    """A client that does not finish its handshake is disconnected; others are served meanwhile."""
    hello = ssl.MemoryBIO()
    session = context(s).wrap_bio(ssl.MemoryBIO(), hello, server_hostname="localhost")
    try:
        session.do_handshake()
    except ssl.SSLWantReadError:
        pass
    hello = hello.read()
    halves, begun = [], time.monotonic()
    for sent in (b"", hello[:50], hello):
        half = socket.create_connection(("localhost", int(s.args["amqps"])))
        half.sendall(sent)
        halves.append(half)
    passwords(s)
    for half in halves:
        half.settimeout(ANSWER_S)
        while received(half):
            pass
    s.check(time.monotonic() - begun > 5, "a slow client has some time")
    s.ok("half handshakes")


def received(connection):
    """The next bytes; empty at the end of the connection, also if it is reset."""
    try:
        return connection.recv(65536)
    except ConnectionResetError:
        return b""


def issue_version_1(s, name, common_name, authority="ca"):
    """Replaces a certificate as the usual guides do it: with OpenSSL, and without extensions."""
    def openssl(words, given=None):
        done = subprocess.run(["openssl", *words.split()], input=given, capture_output=True, cwd=s.args["tls"])
        s.equal(0, done.returncode, f"openssl {words}: {done.stderr!r}")
        return done.stdout

    new = f"req -new -newkey rsa:2048 -nodes -keyout {name}-key.pem -subj /CN={common_name}"
    signed = f"-CA {authority}.pem -CAkey {authority}-key.pem -out {name}.pem"
    openssl(f"x509 -req -set_serial 1 {signed}", openssl(new))
    if b"Version: 1" not in openssl(f"x509 -noout -text -in {name}.pem"):
        # OpenSSL 3.2 and later must be asked for it.
        openssl(f"{new} -config /dev/null -x509v1 {signed}")
    s.check(b"Version: 1" in openssl(f"x509 -noout -text -in {name}.pem"), f"{name} has version 1")


def version_1(s):
    """Server and client have certificates of X.509 version 1."""
    issue_version_1(s, "server", "localhost")
    issue_version_1(s, "old", "ann")
    issue_version_1(s, "strangers/old", "ann", authority="strangers/ca")
    s.kill_server()
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        def log_in(client, version=version):
            tls = context(s, client)
            tls.minimum_version = tls.maximum_version = version
            # Python 3.13 asks for extensions by default.
            tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
            return connect(s, tls, pika.credentials.ExternalCredentials())

        exchange(s, log_in("old"), "CN=ann")
        try:
            log_in("strangers/old")
        except (pika.exceptions.AMQPError, OSError) as refused:
            s.ok(f"version 1 of another authority, {version.name}: {refused!r}")
            continue
        raise AssertionError("a certificate of version 1 of another authority was accepted")


run(passwords, certificates, wrong_certificates, http_api, wrong_ports, half_handshakes, version_1)
