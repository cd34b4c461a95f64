"""A web service for the backend `http`, like those for RabbitMQ's plugin. It needs a client certificate."""

import ssl
import threading
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class HttpBackend:
    """See `logins` for what a backend has. The certificate `CN=eve` has the same rights as its user."""

    name = "http"
    user = "hanna"
    login = (user, "http-s3cret +&é")
    wrong = (user, "wrong-http-s3cret")

    def __init__(self, s):
        self.requests, self.is_awake = [], threading.Event()
        self.is_awake.set()
        backend = self

        class Answers(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def do_POST(self):
                form = self.rfile.read(int(self.headers["Content-Length"])).decode()
                asked = dict(urllib.parse.parse_qsl(form, keep_blank_values=True))
                kind = self.path.removeprefix("/auth/")
                backend.requests.append((kind, asked))
                backend.is_awake.wait()
                body = backend.answer(kind, asked).encode()
                self.send_response(200)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        class Service(ThreadingHTTPServer):
            request_queue_size = 128

        self.server = Service(("127.0.0.1", 0), Answers)
        files = s.args["tls"]
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=f"{files}/ca.pem")
        tls.load_cert_chain(f"{files}/server.pem", f"{files}/server-key.pem")
        tls.verify_mode = ssl.CERT_REQUIRED
        self.server.socket = tls.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        self.settings = f"""
[logins.http]
url = "https://localhost:{self.server.server_port}/auth"
tls = {{ ca = "{files}/ca.pem", certificate = "{files}/ann.pem", key = "{files}/ann-key.pem" }}
"""

    def answer(self, kind, asked):
        if kind == "user":
            login = (asked["username"], asked.get("password"))
            return "allow management" if login in (self.login, ("CN=eve", None)) else f"deny {login[1]} is wrong"
        if kind == "vhost":
            is_allowed = asked["vhost"] == "/"
        elif kind == "resource":
            is_allowed = asked["name"].startswith("allowed.") or asked["name"] == "amq.topic"
        else:
            is_allowed = asked["routing_key"].startswith("allowed.")
        return "allow" if is_allowed else "deny"

    def close(self):
        self.is_awake.set()
        self.server.shutdown()
        self.server.server_close()
