"""A client of each protocol logs in by each backend, on a single node and through a follower.

The scenario starts its own servers. A backend is a class that gets it, starts a server on loopback, and has:

- `name`, and `settings`: its section of `troika.toml`;
- `login` and `wrong`: a name and a password that it accepts, and some that it refuses. `user` is whom the first proves;
- `close()`.

That user has the tag `management`, and these rights in the virtual host `/`: all for the names that begin with
`allowed.`, and those to write to and read from `amq.topic` with such keys.
"""

import concurrent.futures
import contextlib
import json
import ssl
import subprocess

import pika

from bridge_brokers import is_listening
from logins_clients import all_clients, amqp
from logins_http import HttpBackend
from logins_ldap import LdapBackend
from logins_nodes import NAMESAKE, OPERATOR, Node, connect, new_ports, reload, start_cluster
from logins_oauth import OauthBackend
from scenario import run

BACKENDS = [
    LdapBackend,
    OauthBackend,
    HttpBackend,
]


def protocols(s, node, backend, clients, where):
    for client in clients:
        name = f"{backend.name}.{client.__name__}"
        attempts = [(backend.login, "allowed"), (backend.login, "refused"), (backend.wrong, "allowed")]
        found = [client(node, login, f"{start}.{name}") for login, start in attempts]
        s.equal(["allowed", "refused", "login refused"], found, f"{name} {where}")
        s.ok(f"{name} {where}")


def operators(s, node, backend):
    """The HTTP APIs, a session of the console, and what names the backend."""
    who = json.loads(node.http("/api/whoami", backend.login)[1])
    s.equal((backend.user, backend.name, False), (who["name"], who["backend"], who["is_internal_user"]), "whoami")
    s.equal(401, node.http("/api/whoami", backend.wrong)[0], "a wrong password")
    s.equal(401, node.http("/api/users", backend.login)[0], "an administrator's route")
    jolokia = node.http("/api/jolokia/version", backend.login, port="activemq_api", Origin="http://localhost")
    s.equal(200, jolokia[0], "Jolokia")
    _, text, headers = node.http("/api/troika/session", backend.login, "POST")
    session = {"Cookie": headers["Set-Cookie"].split(";")[0], "X-Troika-Token": json.loads(text)["token"]}
    s.equal(backend.user, json.loads(node.http("/api/troika/session", **session)[1])["user"]["name"], "a session")
    queues = [f"/api/queues/%2F/{start}.{backend.name}.console" for start in ("allowed", "refused")]
    s.equal([201, 401], [node.http(path, None, "PUT", body=b"{}", **session)[0] for path in queues], "its rights")
    with connect(node, backend.login):
        for rows in (node.json("list", "connections"), json.loads(node.http("/api/connections", OPERATOR)[1])):
            s.check((backend.user, backend.name) in [(row["user"], row.get("backend")) for row in rows], f"in {rows}")
    s.ok(f"{backend.name} for operators")


def user_check(s, node, backend):
    for login, queue, expected in [(backend.login, "allowed.q", 0), (backend.login, "refused.q", 1),
                                   (backend.wrong, "allowed.q", 1)]:
        code, text = node.troika("user", "check", login[0], "--queue", queue, password=login[1])
        s.check(code == expected and f"{backend.name}: " in text and login[1] not in text, f"user check: {text}")
    s.ok(f"user check with {backend.name}")


def stored_users(s, node, service):
    service.requests.clear()
    s.equal(["allowed"] * 2, [amqp(node, login, "refused.stored") for login in (OPERATOR, NAMESAKE)], "stored users")
    s.equal([], service.requests, "requests about stored users")
    tls = ssl.create_default_context(cafile=f"{s.args['tls']}/ca.pem")
    found = []
    for user, name in [("eve", "allowed.eve"), ("eve", "refused.eve"), ("ann", "allowed.ann")]:
        tls.load_cert_chain(f"{s.args['tls']}/{user}.pem", f"{s.args['tls']}/{user}-key.pem")
        found.append(amqp(node, None, name, port=node.ports["amqps"], ssl_options=pika.SSLOptions(tls, "localhost"),
                          credentials=pika.credentials.ExternalCredentials()))
    s.equal(["allowed", "refused", "login refused"], found, "certificates")
    s.ok("stored users and certificates")


def user_ids(s, node, backends):
    found = {}
    for name, login, user in [("stored", NAMESAKE, NAMESAKE[0]), *((it.name, it.login, it.user) for it in backends)]:
        with connect(node, login) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            try:
                channel.basic_publish("amq.topic", "allowed.id", b"", pika.BasicProperties(user_id=user))
                found[name] = "sent"
            except pika.exceptions.ChannelClosedByBroker as closed:
                found[name] = closed.reply_code
    s.equal({"stored": "sent", "ldap": "sent", "oauth": "sent", "http": 406}, found, "its own name as the user id")
    s.ok("an outside namesake sends no user id")


def names_in_errors(s, node, service):
    _, text = node.troika("explain", "amq.topic", "--user", "nobody")
    s.check("troika user check" in text, f"explain: {text}")
    everything = json.dumps({"configure": ".*", "write": ".*", "read": ".*"}).encode()
    for path, body in [("/api/vhosts/other", b"{}"), (f"/api/permissions/other/{OPERATOR[0]}", everything)]:
        s.check(node.http(path, OPERATOR, "PUT", body=body)[0] in (201, 204), path)
    upstream = json.dumps({"value": {"uri": "amqp:///other"}}).encode()
    status, text, _ = node.http("/api/parameters/federation-upstream/%2F/any", OPERATOR, "PUT", body=upstream)
    s.equal(201, status, text)
    usual = service.answer
    service.answer = lambda kind, _: "allow policymaker" if kind == "user" else "allow"
    policy = json.dumps({"pattern": "^allowed.f$", "definition": {"federation-upstream": "any"}}).encode()
    _, text, _ = node.http("/api/policies/%2F/f", service.login, "PUT", body=policy)
    service.answer = usual
    s.check(f'user "{service.user}" may not connect' in json.loads(text)["reason"], f"a policy: {text}")
    s.ok("errors about outside users")


def changed_settings(s, node, backends):
    """The last section of the settings is that of the service."""
    connections = {it.name: connect(node, it.login) for it in backends} | {"stored": connect(node, NAMESAKE)}

    def is_open(name):
        try:
            connections[name].channel().close()
        except pika.exceptions.AMQPError:
            return False
        return True

    reload(s, node, node.settings)
    s.check(all(map(is_open, connections)), "a connection has ended with the same settings")
    reload(s, node, f"{node.settings}connect_timeout_ms = 600000\n")
    s.until("the end of the service's connection", lambda: not is_open("http"))
    for name in connections.keys() - {"http"}:
        s.check(is_open(name), f"the connection of {name} has ended")
        connections[name].close()
    s.ok("a reload ends the connections of a changed backend")


def hanging_service(s, node, service, others):
    """It is first in the chain, and the time limit is longer than the scenario may take."""
    names = json.dumps([backend.name for backend in (service, *others)] + ["internal"])
    reload(s, node, f"[logins]\nbackends = {names}\ntimeout_ms = 600000\n{node.settings}")

    def findings():
        return [finding["code"] for finding in node.json()["findings"] if finding.get("target") == "http"]

    service.is_awake.clear()
    service.requests.clear()
    with concurrent.futures.ThreadPoolExecutor(30) as pool, contextlib.ExitStack() as stack:
        stack.callback(service.is_awake.set)
        waiting = [pool.submit(node.http, "/api/whoami", service.login) for _ in range(30)]
        s.until("30 requests that hang", lambda: len(service.requests) == 30)
        for login in (OPERATOR, *(backend.login for backend in others)):
            s.equal(("allowed", 200), (amqp(node, login, "allowed.q"), node.http("/api/whoami", login)[0]), login[0])
        s.equal(["login_backend_slow"], findings(), "the diagnosis")
        s.check(not any(answer.done() for answer in waiting), "a login without the service's answer")
    s.equal({200}, {answer.result()[0] for answer in waiting}, "the logins that have waited")
    service.answer = lambda *_: "<html>allow</html>"
    s.equal("login refused", amqp(node, service.login, "allowed.q"), "a client after garbage")
    s.equal(503, node.http("/api/whoami", service.login)[0], "a request after garbage")
    s.equal(["login_backend_down"], findings(), "the diagnosis")
    s.check('troika_login_backend_up{backend="http"} 0' in node.http("/metrics", port="metrics")[1], "the metric")
    s.ok("a service that hangs, or answers with garbage")


def logs(s, nodes, backends):
    for node in reversed(nodes):
        node.stop()
    secrets = [password.split()[0] for it in backends for _, password in (it.login, it.wrong)] + [OPERATOR[1]]
    files = [path for node in nodes for path in node.dir.rglob("*") if path.is_file() and path.name != "troika.toml"]
    for path in files:
        content = path.read_bytes()
        s.check(not any(secret.encode() in content for secret in secrets), f"a password is in {path}")
    changes = [json.loads(line) for line in (nodes[0].dir / "audit").read_text().splitlines()]
    for backend in backends:
        ways = {it["way"] for it in changes if (it.get("user"), it.get("backend")) == (backend.user, backend.name)}
        s.check({"AMQP", "HTTP"} <= ways, f"the audit log names {backend.name} for {ways}")
    s.ok("no password in any file")


def logins(s):
    clients = all_clients(s)
    subprocess.run([s.args["troika"], "certificates", s.args["tls"], "--client", "ann", "--client", "eve"],
                   check=True, capture_output=True)
    with contextlib.ExitStack() as stack:
        backends = [stack.enter_context(contextlib.closing(kind(s))) for kind in BACKENDS]
        [service] = [backend for backend in backends if backend.name == "http"]
        settings = "".join(f"{backend.settings}\n" for backend in backends)
        single, cluster = Node(s, "127.0.0.1", new_ports(), settings), start_cluster(s, settings)
        for node, where in [(single, "on one node"), (cluster[-1], "through a follower")]:
            s.until("the ports", lambda node=node: node.json("status") and is_listening(node.ports["stream"]))
            for backend in backends:
                protocols(s, node, backend, clients, where)
                operators(s, node, backend)
                user_check(s, node, backend)
            devices = [asked for kind, asked in service.requests if kind == "user" and "client_id" in asked]
            s.equal({("device-7", "/")}, {(it["client_id"], it["vhost"]) for it in devices}, "the logins of MQTT")
            stored_users(s, node, service)
        user_ids(s, single, backends)
        names_in_errors(s, single, service)
        changed_settings(s, single, backends)
        hanging_service(s, single, service, [backend for backend in backends if backend is not service])
        logs(s, [single], backends)
        logs(s, cluster, backends)


run(logins)
