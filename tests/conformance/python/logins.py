"""A client of each protocol logs in by each backend, on a single node and through a follower.

The scenario starts its own servers. A backend is a class that gets it, starts a server on loopback, and has:

- `name`, and `settings`: its section of `troika.toml`;
- `login` and `wrong`: a name and a password that it accepts, and some that it refuses. `user` is whom the first proves;
- `close()`.

That user has the tag `management`, and these rights in the virtual host `/`: all for the names that begin with
`allowed.`, and those to write to and read from `amq.topic` with such keys.
"""

import base64
import concurrent.futures
import contextlib
import json
import signal
import ssl
import subprocess
import tempfile
import urllib.error
import urllib.request
from pathlib import Path

import pika

from bridge_brokers import free_ports, is_listening
from logins_clients import all_clients, amqp
from logins_http import HttpBackend
from logins_ldap import LdapBackend
from logins_oauth import OauthBackend
from scenario import run
from timeouts import ANSWER_S

BACKENDS = [
    LdapBackend,
    OauthBackend,
    HttpBackend,
]
LISTENERS = ["amqp", "amqps", "openwire", "openwires", "nameserver", "remoting", "remoting_vip", "grpc", "management",
             "metrics", "activemq_api", "stomp", "stomps", "stomp_ws", "web_stomp", "mqtt", "mqtts", "web_mqtt",
             "stream", "streams", "management_tls"]
OPERATOR = ("ops", "stored-s3cret")
# A stored user with all rights, and with the name of one that a backend has.
NAMESAKE = (HttpBackend.user, "namesake-s3cret")


class Node:
    def __init__(self, s, host, ports, settings):
        self.s, self.host, self.ports = s, host, ports
        self.dir = Path(tempfile.mkdtemp(dir=Path(s.args["tls"]).parent))
        self.configure(settings)
        command = ["setpriv", "--pdeathsig", "KILL", "--", s.args["troika"], "serve"]
        with (self.dir / "log").open("w") as log:
            self.process = subprocess.Popen(command, cwd=self.dir, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def configure(self, settings):
        self.settings, tls = settings, self.s.args["tls"]
        (self.dir / "troika.toml").write_text("\n".join([
            "log = { level = 'trace', audit_file = 'audit' }\namqp.auth_mechanisms = ['PLAIN', 'EXTERNAL']",
            settings,
            f"[tls]\ncertificate = '{tls}/server.pem'\nkey = '{tls}/server-key.pem'\nclient_ca = '{tls}/ca.pem'",
            *(f"[[users]]\nname = '{name}'\npassword = '{password}'\ntags = ['administrator']"
              for name, password in (OPERATOR, NAMESAKE)),
            f"[listeners]\nbind = '{self.host}'",
            *(f"{name} = {port}" for name, port in self.ports.items()),
        ]))

    def log(self):
        return (self.dir / "log").read_text()

    def troika(self, *words, password=""):
        """The exit code and the output of a command."""
        self.s.check(self.process.poll() is None, f"the server has ended: {self.log()[-2000:]}")
        done = subprocess.run([self.s.args["troika"], *words], cwd=self.dir, input=f"{password}\n", text=True,
                              capture_output=True, check=False)
        return done.returncode, done.stdout + done.stderr

    def json(self, *words):
        code, text = self.troika(*words, "--json")
        return json.loads(text) if code == 0 else {}

    def http(self, path, login=None, method="GET", port="management", body=None, **headers):
        """The status, the text and the headers of the answer."""
        if login:
            headers["Authorization"] = "Basic " + base64.b64encode(":".join(login).encode()).decode()
        url = f"http://{self.host}:{self.ports[port]}{path}"
        request = urllib.request.Request(url, body, headers, method=method)
        try:
            answer = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=ANSWER_S)
        except urllib.error.HTTPError as refusal:
            answer = refusal
        with answer:
            return answer.status, answer.read().decode(), answer.headers

    def stop(self):
        self.process.terminate()
        self.process.wait()


def new_ports():
    return dict(zip(LISTENERS, free_ports(len(LISTENERS)), strict=True))


def start_cluster(s, settings):
    """The first node leads, and the last one has the address 127.0.0.1."""
    ports, [link], hosts = new_ports(), free_ports(1), ["127.0.0.2", "127.0.0.3", "127.0.0.1"]
    secret = Path(s.args["tls"]) / "secret"
    secret.write_text("the same text on all nodes")
    names = [f"{host}:{link}" for host in hosts]
    section = f"[cluster]\nnodes = {names}\nsecret_file = '{secret}'\nelection_timeout_ms = 30000\n"
    nodes = [Node(s, it, ports, f"{settings}{section}listen = '{it}'\nadvertise = '{it}:{link}'") for it in hosts]
    s.until("a follower", lambda: nodes[-1].json("cluster", "status").get("role") == "follower")
    return nodes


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


def connect(node, login):
    credentials = pika.PlainCredentials(*login)
    return pika.BlockingConnection(pika.ConnectionParameters(node.host, node.ports["amqp"], "/", credentials))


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


def reload(s, node, settings):
    before = node.log().count("configuration loaded")
    node.configure(settings)
    node.process.send_signal(signal.SIGHUP)
    s.until("the reload", lambda: node.log().count("configuration loaded") > before)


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
