"""TLS and the allow-list of bridges, with a shovel to a second Troika or to RabbitMQ (see `bridge_brokers`)."""

import signal
from pathlib import Path

from bridge_brokers import PASSWORD, USER, Rabbitmq, free_ports, with_brokers
from scenario import run


def require_tls(s, here, peer):
    """Gives the peer a port for TLS that needs a client certificate. Returns it, and the folder of the files."""
    [port] = free_ports(1)
    folder = Path(s.args["rabbitmq"] if isinstance(peer, Rabbitmq) else peer.dir.name)
    made = here.run(s.args["troika"], "certificates", f"{folder}/tls", "--host", "localhost", "--client", "ann")
    s.equal(0, made.returncode, made.stderr)
    with peer.killed():
        if isinstance(peer, Rabbitmq):
            inside = f"/bench/{folder.name}/tls"
            with (folder / "rabbitmq.conf").open("a") as file:
                file.write(f"""
listeners.ssl.default = 127.0.0.1:{port}
ssl_options.cacertfile = {inside}/ca.pem
ssl_options.certfile = {inside}/server.pem
ssl_options.keyfile = {inside}/server-key.pem
ssl_options.verify = verify_peer
ssl_options.fail_if_no_peer_cert = true
""")
        else:
            (folder / "troika.toml").write_text(f"""
listeners = {{ amqps = {port}, openwires = 0, management_tls = 0, stomps = false }}
tls.client_ca = "{folder}/tls/ca.pem"
tls.certificate = "{folder}/tls/server.pem"
tls.key = "{folder}/tls/server-key.pem"
tls.require_client_certificate = true
""")
            peer.command += ["--config", f"{folder}/troika.toml"]
    return port, folder / "tls"


def dialling(s, here, peer):
    port, tls = require_tls(s, here, peer)
    settings = Path(here.dir.name) / "troika.toml"
    files = f'bridges.tls.files = ["{tls}/ca.pem", "{tls}/ann.pem", "{tls}/ann-key.pem"]\n'
    allowed = f'bridges.allow = "127.0.0.1:{port}"\n'
    with here.killed():
        settings.write_text(allowed + files)
        here.command += ["--config", str(settings)]
    here.declare("out")
    peer.declare("in")

    def reload(text):
        settings.write_text(text)
        here.signal(signal.SIGHUP)

    def put(uri):
        value = {"src-uri": "amqp://", "src-queue": "out", "dest-uri": uri, "dest-queue": "in", "reconnect-delay": 1}
        return here.http("PUT", "parameters/shovel/%2F/s", {"value": value})

    def define(options, host="localhost"):
        status, answer = put(f"amqps://{USER}:{PASSWORD}@{host}:{port}?{options}")
        s.check(status in (201, 204), f"{options}: {answer}")

    def forwards(word):
        bodies = [f"{word} {number}".encode().ljust(50_000) for number in range(20)]
        here.publish("out", bodies)
        s.check(bodies == peer.bodies("in", len(bodies)), f"the messages {word}")
        here.await_link("s", "running", unconfirmed=0)

    ca, ann = f"cacertfile={tls}/ca.pem", f"certfile={tls}/ann.pem&keyfile={tls}/ann-key.pem"
    for options, reason in [
        (ann, "no trusted authority"),
        (f"{ca}&{ann}&server_name_indication=mq", "for another name"),
        (ca, "CertificateRequired"),
    ]:
        define(options)
        here.await_link("s", "retrying", reason)
    define(f"{ca}&{ann}")
    forwards("with the files of the URI")
    s.ok("both certificates are verified, and each failure has its reason")

    for uri, reason in [
        (peer.uri(), "bridges.allow does not list it"),
        (f"amqp://127.0.0.1:{here.management}", "this server's port"),
        (f"amqps://127.0.0.1:{port}?cacertfile={tls}/server.pem", "bridges.tls.files does not list"),
        (f"amqps://127.0.0.1:{port}?verify=verify_none", "bridges.tls.unverified does not list"),
    ]:
        status, answer = put(uri)
        s.check(status == 400 and reason in answer["reason"], f"{reason}: {status} {answer}")
    s.ok("a definition that the settings forbid is refused")

    reload("bridges.allow = []")
    here.await_link("s", "retrying", "bridges.allow is empty")
    reload(allowed + f'bridges.tls.ca = "{tls}/none.pem"')
    s.until("the refusal of a missing file", lambda: "stays as it is: bridges.tls: " in here.output())
    defaults = f'ca = "{tls}/ca.pem"\ncertificate = "{tls}/ann.pem"\nkey = "{tls}/ann-key.pem"'
    reload(f'{allowed}[bridges.tls]\nunverified = "127.0.0.1"\n{defaults}')
    s.until("the reload", lambda: here.output().count("configuration loaded") == 2)
    define("verify=verify_peer")
    forwards("with the files of the settings")
    define("verify=verify_none&server_name_indication=mq", "127.0.0.1")
    forwards("without verification")
    s.ok("a reload ends a connection that it forbids, and changes the files")


run(with_brokers(dialling))
