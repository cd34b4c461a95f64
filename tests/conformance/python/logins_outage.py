"""The HTTP APIs while a login backend answers no question about a right.

No answer is not a refusal: a request gets the status 503, never 401, 403 or 404, and no list is shorter than it was.
"""

import base64
import contextlib
import json
import re
import socketserver
import subprocess
import threading
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import logins_brokers
from bridge_brokers import free_ports
from scenario import run
from timeouts import ANSWER_S

SILENT = "a login backend does not answer"
BASIC = {"Authorization": "Basic " + base64.b64encode(b"web:sesame").decode()}
QUEUE = "org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=orders"
PUBLISHED = {"properties": {}, "routing_key": "orders", "payload": "x", "payload_encoding": "string"}
CHANGES = [
    ("PUT", "/api/queues/%2F/orders", {"durable": True}),
    ("POST", "/api/bindings/%2F/e/amq.topic/q/orders", {"routing_key": "k"}),
    ("POST", "/api/exchanges/%2F/amq.default/publish", PUBLISHED),
    ("POST", "/api/queues/%2F/orders/get", {"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}),
    ("DELETE", "/api/queues/%2F/orders/contents", None),
    ("POST", "/api/troika/messages/%2F/orders/delete", {"all": True}),
]
# Those of ActiveMQ's API, in which Jolokia has its status in the body.
OF_ACTIVEMQ = [
    ("POST", "/api/message/orders?type=queue&body=x"),
    ("GET", "/api/message/orders?type=queue&readTimeout=0"),
    ("GET", f"/api/jolokia/exec/{QUEUE}/purge()"),
    ("GET", f"/api/jolokia/exec/{QUEUE}/browse()"),
]
LISTS_OF_ACTIVEMQ = [("GET", "/admin/xml/queues.jsp"), ("GET", f"/api/jolokia/read/{QUEUE}/Name")]


class Service(ThreadingHTTPServer):
    """It allows everything, and fails the kinds of requests in `failing`."""

    def __init__(self):
        self.failing, service = set(), self

        class Answers(BaseHTTPRequestHandler):
            def do_POST(self):
                self.rfile.read(int(self.headers["Content-Length"]))
                kind = self.path.removeprefix("/")
                self.send_response(503 if kind in service.failing else 200)
                self.end_headers()
                self.wfile.write(b"allow policymaker" if kind == "user" else b"allow")

            def log_message(self, *_):
                pass

        super().__init__(("127.0.0.1", 0), Answers)
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Directory(socketserver.TCPServer):
    """It counts its connections, and closes them."""

    def __init__(self):
        self.connections = 0
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def verify_request(self, *_):
        self.connections += 1
        return False


def call(port, method, path, body=None, headers=BASIC):
    """The status, the text and the headers of the answer."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"Origin": f"http://127.0.0.1:{port}", **headers}
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", data, headers, method=method)
    try:
        answer = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=ANSWER_S)
    except urllib.error.HTTPError as refusal:
        answer = refusal
    with answer:
        text = answer.read().decode()
        return json.loads(text)["status"] if "/jolokia/" in path else answer.status, text, answer.headers


def session_of(s, port, directory):
    _, text, headers = call(port, "POST", "/api/troika/session")
    session = {"Cookie": headers["Set-Cookie"].split(";")[0], "X-Troika-Token": json.loads(text)["token"]}
    before = directory.connections
    s.equal(200, call(port, "GET", "/api/whoami", headers=session)[0], "the first check of the session")
    s.check(0 < before == directory.connections, "an earlier backend has got the password of a session")
    s.ok("a session is checked by its own backend only")
    return session


def lookups(s, port, service, session):
    """Every route either says the same as before, or that the backend does not answer."""
    described = json.loads(call(port, "GET", "/api/openapi.json")[1])["paths"]
    paths = [path for path, methods in described.items() if "get" in methods and path != "/troika/events"]
    paths = ["/api" + re.sub(r"\{\w+\}", "orders", path.replace("{vhost}", "%2F")) for path in paths]

    def look(path):
        status, text, _ = call(port, "GET", path, headers=session)
        return "silent" if status == 503 and SILENT in text else (status, "orders" in text, text == "[]")

    def without(failing, path):
        service.failing = failing
        return look(path)

    silent = []
    for path in paths:
        before = look(path)
        # The user lacks the tag for it.
        if before[0] == 401:
            continue
        *found, after = [without(it, path) for it in ({"resource", "topic"}, {"user", "vhost"}, set())]
        # A sample of the statistics, or the end of a connection, may change an answer meanwhile.
        s.check("silent" not in (before, after) and {*found} <= {"silent", before, after}, f"{path}: {before} {found}")
        silent += [path] * found.count("silent")
    counts = [silent.count(f"/api/{path}") for path in ("troika/dead-letters", "queues", "whoami")]
    s.equal([2, 1, 0], counts, "the outages that these lookups have reported")
    s.ok(f"{len(paths)} lookups")


def changes(s, ports, service, session):
    def answers(of_activemq):
        found = [call(ports["http"], *change, headers=session) for change in CHANGES]
        return found + [call(ports["activemq"], *request) for request in of_activemq]

    for failing, of_activemq in [("resource", OF_ACTIVEMQ), ("vhost", OF_ACTIVEMQ + LISTS_OF_ACTIVEMQ)]:
        service.failing = {failing}
        for status, text, _ in answers(of_activemq):
            s.check(status == 503 and SILENT in text, f"without an answer about a {failing}: {status} {text}")
    service.failing = set()
    for status, text, _ in answers(OF_ACTIVEMQ + LISTS_OF_ACTIVEMQ):
        s.check(status < 300, f"after the outage: {status} {text}")
    s.ok("changes, and ActiveMQ's API")


def operators(s, broker, service):
    def troika(*words):
        done = subprocess.run([s.args["troika"], *words, "--data-dir", "data"], cwd=broker.dir, input="sesame\n",
                              text=True, capture_output=True, check=False)
        return done.returncode, done.stdout + done.stderr

    service.failing = {"resource"}
    code, text = troika("user", "check", "web", "--queue", "orders")
    s.check(code != 0 and SILENT in text and "may not" not in text, f"user check: {text}")
    s.check("lacks the" not in broker.output(), "the log has a refusal")
    status, text, _ = call(broker.ports["http"], "POST", "/api/troika/sign-on/start", {"home": "http://localhost/"})
    s.equal(503, status, f"a sign-on without its provider: {text}")
    s.ok("user check, the log, and a sign-on")


def outage(s):
    service, directory, [provider] = Service(), Directory(), free_ports(1)
    settings = f"""
[logins]
backends = ["ldap", "http", "oauth"]
ldap = {{ servers = ["ldap://127.0.0.1:{directory.server_address[1]}"], user_dn = "uid=${{username}}" }}
http.url = "http://127.0.0.1:{service.server_port}"
oauth = {{ issuer = "https://127.0.0.1:{provider}", audience = "troika", console.client_id = "console" }}
"""
    with contextlib.closing(logins_brokers.troika(s, {"troika.toml": settings})) as broker:
        port = broker.wait().ports["http"]
        s.until("a queue", lambda: call(port, *CHANGES[0])[0] < 300)
        session = session_of(s, port, directory)
        lookups(s, port, service, session)
        changes(s, {"http": port, "activemq": broker.ports["activemq_api"]}, service, session)
        operators(s, broker, service)


run(outage)
