"""The servers of the scenarios of logins: a single node, or three."""

import base64
import json
import signal
import subprocess
import tempfile
import urllib.error
import urllib.request
from pathlib import Path

import pika

from bridge_brokers import free_ports
from logins_http import HttpBackend
from timeouts import ANSWER_S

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


def start_cluster(s, settings, timeout_ms=30000):
    """The first node leads, and the last one has the address 127.0.0.1."""
    ports, [link], hosts = new_ports(), free_ports(1), ["127.0.0.2", "127.0.0.3", "127.0.0.1"]
    secret = Path(s.args["tls"]) / "secret"
    secret.write_text("the same text on all nodes")
    names = [f"{host}:{link}" for host in hosts]
    section = f"[cluster]\nnodes = {names}\nsecret_file = '{secret}'\nelection_timeout_ms = {timeout_ms}\n"
    nodes = [Node(s, it, ports, f"{settings}{section}listen = '{it}'\nadvertise = '{it}:{link}'") for it in hosts]
    s.until("a follower", lambda: nodes[-1].json("cluster", "status").get("role") == "follower")
    return nodes


def connect(node, login):
    credentials = pika.PlainCredentials(*login)
    return pika.BlockingConnection(pika.ConnectionParameters(node.host, node.ports["amqp"], "/", credentials))


def reload(s, node, settings):
    before = node.log().count("configuration loaded")
    node.configure(settings)
    node.process.send_signal(signal.SIGHUP)
    s.until("the reload", lambda: node.log().count("configuration loaded") > before)
