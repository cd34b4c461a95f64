"""Prometheus scrapes the server with the configuration in `deploy`, and evaluates the alert rules and the queries of
the dashboard there."""

import json
import socket
import subprocess
import tempfile
import urllib.parse
import urllib.request
from pathlib import Path

from scenario import run
from timeouts import ANSWER_S

DEPLOY = Path(__file__).parents[3] / "deploy"
# Panels that show only what happens seldom.
MAY_BE_EMPTY = {
    "Queues that wait for a consumer",
    "Consumer groups behind",
    "RocketMQ topics",
    "Oldest messages of groups",
}


def free_port():
    """It stays bound, so that the system gives it to nobody else. A server can still listen at it."""
    free = socket.socket()
    free.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    free.bind(("127.0.0.1", 0))
    port = free.getsockname()[1]
    free.detach()
    return port


class Prometheus:
    """Scrapes every second. Ends with this process."""

    def __init__(self, s, directory):
        self.programs = Path(s.args["prometheus"]) / "usr/bin"
        self.server = f"{s.host}:{s.args['metrics']}"
        self.address = f"127.0.0.1:{free_port()}"
        shipped = DEPLOY / "prometheus"
        configuration = (shipped / "prometheus.yml").read_text()
        for old, new in [
            ("127.0.0.1:15692", self.server),
            ("15s", "1s\n  evaluation_interval: 1s"),
            ("- alerts.yml", f"- {shipped}/alerts.yml"),
        ]:
            s.check(old in configuration, f"{old} in the configuration")
            configuration = configuration.replace(old, new)
        file = Path(directory) / "prometheus.yml"
        file.write_text(configuration)
        self.tool(s, "check", "config", file)
        self.tool(s, "test", "rules", shipped / "alerts.test.yml")
        command = [
            self.programs / "prometheus",
            f"--config.file={file}",
            f"--storage.tsdb.path={directory}/data",
            f"--web.listen-address={self.address}",
        ]
        self.process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def tool(self, s, *words):
        ended = subprocess.run([self.programs / "promtool", *words], capture_output=True, text=True)
        s.equal(0, ended.returncode, f"promtool {words[0]} {words[1]}: {ended.stdout}{ended.stderr}")

    def get(self, path, **query):
        """`None` while Prometheus starts."""
        url = f"http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(query)}"
        try:
            with urllib.request.urlopen(url, timeout=ANSWER_S) as reply:
                return json.load(reply)["data"]
        except urllib.error.HTTPError as error:
            if error.code == 503:
                return None
            raise AssertionError(f"{query}: {error.read().decode()}") from error
        except urllib.error.URLError:
            return None

    def query(self, expression):
        found = self.get("query", query=expression)
        return found["result"] if found else []

    def value(self, expression):
        found = self.query(expression)
        return float(found[0]["value"][1]) if found else None


def traffic(s, name):
    connection = s.open()
    channel = connection.channel()
    channel.confirm_delivery()
    channel.queue_declare(name)
    for size in [10, 500, 500]:
        channel.basic_publish("", name, b"x" * size)
    s.equal(10, len(s.get(channel, name, auto_ack=True)[2]), "the first message")
    return connection


def scrape(s):
    name = s.name("metrics")
    connection = traffic(s, name)
    with tempfile.TemporaryDirectory() as directory:
        prometheus = Prometheus(s, directory)
        try:
            targets(s, prometheus)
            values(s, prometheus, name)
            rules(s, prometheus)
            dashboard(s, prometheus)
        finally:
            prometheus.process.kill()
            prometheus.process.wait()
    connection.channel().queue_delete(name)
    connection.close()


def targets(s, prometheus):
    def are_up():
        found = prometheus.get("targets")
        found = found["activeTargets"] if found else []
        for target in found:
            # The time-out of a scrape cannot exceed the interval of a second.
            if "context deadline exceeded" not in target["lastError"]:
                s.equal("", target["lastError"], target["scrapeUrl"])
        return [target["health"] for target in found] == ["up"] * 4

    s.until("all targets are up", are_up)
    s.ok("targets")


def values(s, prometheus, name):
    # As the dashboards of RabbitMQ join each metric.
    identity = 'on(instance, job) group_left(rabbitmq_cluster, rabbitmq_node) rabbitmq_identity_info{rabbitmq_endpoint='
    for expression, expected in [
        (f'rabbitmq_queue_messages_ready * {identity}"aggregated"}}', 2),
        (f'sum(rabbitmq_global_messages_received_total{{protocol="amqp091"}} * {identity}"aggregated"}})', 3),
        ('rabbitmq_message_size_bytes_bucket{protocol="amqp091", le="100.0"}', 1),
        ('rabbitmq_message_size_bytes_sum{protocol="amqp091"}', 1010),
        (f'rabbitmq_detailed_queue_messages{{queue="{name}"}} * {identity}"detailed"}}', 2),
        (f'rabbitmq_detailed_queue_consumers{{queue="{name}"}}', 0),
    ]:
        s.until(f"{expression} = {expected}", lambda: prometheus.value(expression) == expected)
    s.ok("values")


def rules(s, prometheus):
    def states():
        groups = prometheus.get("rules")["groups"]
        return [(rule["name"], rule["health"], rule.get("lastError")) for group in groups for rule in group["rules"]]

    s.until("all rules are evaluated", lambda: all(health != "unknown" for _, health, _ in states()))
    s.equal([], [state for state in states() if state[1] != "ok"], "rules with errors")
    s.ok("rules")


def dashboard(s, prometheus):
    panels = json.loads((DEPLOY / "grafana/troika.json").read_text())["panels"]
    identity = prometheus.query(f'rabbitmq_identity_info{{instance="{prometheus.server}"}}')[0]["metric"]
    for panel in panels:
        for target in panel.get("targets", []):
            expression = target["expr"].replace("$instance", prometheus.server).replace("$__rate_interval", "10s")
            expression = expression.replace("$cluster", identity["rabbitmq_cluster_permanent_id"])
            if panel["title"] in MAY_BE_EMPTY:
                prometheus.query(expression)
            else:
                s.until(f"{panel['title']}: {expression}", lambda: prometheus.query(expression))
    s.ok("dashboard")


if __name__ == "__main__":
    run(scrape)
