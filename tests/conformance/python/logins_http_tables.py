"""The tables of `logins_tables` for the HTTP backend: its answers, and the parameters of its requests.

RabbitMQ 4.2 takes neither a line end after an answer nor a reason for a denied right. Its later source does, and so
does Troika.
"""

import ssl
import subprocess
import tempfile
import threading
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

PASSWORD = "a b+c&d=é"
# The status and the body for each user.
LOGINS = {
    "web": (200, "allow management Shop"),
    "web-plain": (200, "allow"),
    "web-loud": (201, " ALLOW Monitoring\n"),
    "web-reason": (200, "deny the account is closed"),
    "web-allowed": (200, "allowed"),
    "web-html": (200, "<p>allow</p>"),
    "web-empty": (200, ""),
    "web-forbidden": (403, "allow"),
}
# The answers about queues.
QUEUES = {"mine": "allow", "loud": "Allow\r\n", "reason": "deny not yours", "tagged": "allow management"}


def answer(kind, asked):
    if kind == "user":
        return LOGINS.get(asked.get("username"), (200, "deny")) if asked.get("password") == PASSWORD else (200, "deny")
    if kind == "vhost":
        is_allowed = asked["vhost"] == "/"
    elif kind == "topic":
        is_allowed = asked["routing_key"].startswith("web.")
    elif asked["resource"] == "exchange":
        is_allowed = asked["name"] in ("amq.topic", "amq.default")
    else:
        return 200, QUEUES.get(asked["name"], "deny")
    return 200, "allow" if is_allowed else "deny"


def enters(name, vhost="/", password=PASSWORD):
    return lambda broker: broker.amqp((name, password), vhost)


def does(action):
    return lambda broker: broker.amqp(("web", PASSWORD), "/", action)


def declares(queue):
    return does(lambda channel: channel.queue_declare(queue, durable=True))


def publishes(exchange, key):
    return does(lambda channel: channel.basic_publish(exchange, key, b""))


def binds(key):
    return does(lambda channel: channel.queue_bind("mine", "amq.topic", key))


def whoami(name):
    return lambda broker: broker.whoami((name, PASSWORD))


class HttpByGet:
    backend = "http"

    def __init__(self, _, method="GET", tls=None):
        self.requests = requests = []

        class Answers(BaseHTTPRequestHandler):
            def do_GET(self):
                url = urllib.parse.urlsplit(self.path)
                self.decide(url.path[1:], url.query)

            def do_POST(self):
                self.decide(self.path[1:], self.rfile.read(int(self.headers["Content-Length"])).decode())

            def decide(self, kind, query):
                asked = urllib.parse.parse_qsl(query, keep_blank_values=True) if self.command == method else []
                requests.append((kind, asked))
                status, body = answer(kind, dict(asked))
                self.send_response(status)
                self.send_header("Content-Length", str(len(body)))
                self.send_header("Connection", "close")
                self.end_headers()
                self.wfile.write(body.encode())

            def log_message(self, *_):
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Answers)
        if tls:
            self.server.socket = tls.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        host = "https://localhost" if tls else "http://127.0.0.1"
        self.conf = "\n".join(f"auth_http.{kind}_path = {host}:{self.server.server_port}/{kind}"
                              for kind in ("user", "vhost", "resource", "topic"))
        own = "tags=management shop, username=web"
        self.rows = [
            ("a login", enters("web"), "allowed"),
            ("a wrong password", enters("web", password="wrong"), "login refused"),
            ("an empty password", enters("web", password=""), "login refused"),
            ("capitals, blanks and the status 201", enters("web-loud"), "allowed"),
            ("a reason", enters("web-reason"), "login refused"),
            ("a word that begins with allow", enters("web-allowed"), "allowed", "login refused"),
            ("a page", enters("web-html"), "login refused"),
            ("an empty answer", enters("web-empty"), "login refused"),
            ("allow with the status 403", enters("web-forbidden"), "login refused"),
            ("another virtual host", enters("web", "shop"), "vhost refused"),
            ("a queue", declares("mine"), "allowed"),
            ("a queue, with a line end", declares("loud"), "error", "allowed"),
            ("another queue", declares("other"), "refused"),
            ("a queue, with a reason", declares("reason"), "error", "refused"),
            ("a queue, with tags", declares("tagged"), "error", "refused"),
            ("the default exchange", publishes("", "mine"), "allowed"),
            ("another exchange", publishes("amq.direct", "web.a"), "refused"),
            ("a routing key", publishes("amq.topic", "web.a"), "allowed"),
            ("another routing key", publishes("amq.topic", "shop.a"), "refused"),
            ("a binding key", binds("web.#"), "allowed"),
            ("another binding key", binds("#"), "refused"),
            ("tags", whoami("web"), "web management shop"),
            ("tags, with a line end", whoami("web-loud"), "401", "web-loud monitoring"),
            ("no tags", whoami("web-plain"), "401"),
            ("the request about a user", self.asked("user", enters("web")), [f"password={PASSWORD}, username=web"]),
            ("about a virtual host", self.asked("vhost", enters("web")), [f"ip=127.0.0.1, {own}, vhost=/"]),
            ("about a queue", self.asked("resource", declares("mine")),
             [f"name=mine, permission=configure, resource=queue, {own}, vhost=/"]),
            ("about the default exchange", self.asked("resource", publishes("", "mine")),
             [f"name=amq.default, permission=write, resource=exchange, {own}, vhost=/"]),
            ("about a binding", self.asked("resource", binds("web.#")),
             [f"name=amq.topic, permission=read, resource=exchange, {own}, vhost=/",
              f"name=mine, permission=write, resource=queue, {own}, vhost=/"]),
            ("about a key", self.asked("topic", publishes("amq.topic", "web.a")),
             [f"name=amq.topic, permission=write, resource=topic, routing_key=web.a, {own}, "
              "variable_map.username=web, variable_map.vhost=/, vhost=/"]),
        ]

    def asked(self, wanted, action):
        """The different requests of one kind that an action causes."""
        def ask(broker):
            self.requests.clear()
            action(broker)
            found = [asked for kind, asked in self.requests if kind == wanted]
            return sorted({", ".join(f"{name}={value}" for name, value in sorted(asked)) for asked in found})
        return ask

    def close(self):
        self.server.shutdown()
        self.server.server_close()


class HttpByPost(HttpByGet):
    """Behind the cache, and over TLS with a client's certificate."""

    backend, plugins = "cache", ["rabbitmq_auth_backend_http"]

    def __init__(self, s):
        self.folder = tempfile.TemporaryDirectory()
        at = f"{self.folder.name}/tls"
        subprocess.run([s.args["troika"], "certificates", at, "--client", "node"], check=True, capture_output=True)
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=f"{at}/ca.pem")
        tls.load_cert_chain(f"{at}/server.pem", f"{at}/server-key.pem")
        tls.verify_mode = ssl.CERT_REQUIRED
        super().__init__(s, "POST", tls)
        self.conf += f"""
auth_cache.cached_backend.authn = http
auth_cache.cached_backend.authz = http
auth_cache.cache_module = rabbit_auth_cache_ets
auth_cache.cache_ttl = 600000
auth_http.http_method = post
auth_http.ssl_options.cacertfile = {at}/ca.pem
auth_http.ssl_options.certfile = {at}/node.pem
auth_http.ssl_options.keyfile = {at}/node-key.pem
auth_http.ssl_options.verify = verify_peer
auth_http.ssl_options.depth = 2
auth_http.ssl_options.hostname_verification = wildcard
auth_http.ssl_options.password = unused
auth_http.ssl_options.sni = localhost
auth_http.ssl_options.versions.1 = tlsv1.2"""
        self.rows = [
            ("a login", enters("web"), "allowed"),
            # RabbitMQ 4.2 asks again for each connection.
            ("its requests the second time", self.asked("user", enters("web")),
             [f"password={PASSWORD}, username=web"], []),
            ("a wrong password after the right one", enters("web", password="wrong"), "login refused"),
            ("another virtual host", enters("web", "shop"), "vhost refused"),
            ("a queue", declares("mine"), "allowed"),
            ("another queue", declares("other"), "refused"),
        ]

    def close(self):
        super().close()
        self.folder.cleanup()
