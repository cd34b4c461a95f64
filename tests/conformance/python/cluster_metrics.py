"""Prometheus scrapes three nodes, and evaluates the cluster's alert rules and the dashboard."""

import json
import re
import subprocess
import tempfile
from pathlib import Path

from metrics import DEPLOY, Prometheus, free_port, rules
from scenario import run

ALERTS = DEPLOY / "cluster/alerts.yml"


class ClusterPrometheus(Prometheus):
    def __init__(self, s, directory):
        self.programs = Path(s.args["prometheus"]) / "usr/bin"
        self.address = f"127.0.0.1:{free_port()}"
        self.servers = [f"{host}:15692" for host in s.args["nodes"].split(",")]
        self.tool(s, "test", "rules", ALERTS.with_name("alerts.test.yml"))
        # JSON is YAML.
        configuration = {
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [str(ALERTS), str(DEPLOY / "prometheus/alerts.yml")],
            "scrape_configs": [{"job_name": "troika", "static_configs": [{"targets": self.servers}]}],
        }
        file = Path(directory) / "prometheus.yml"
        file.write_text(json.dumps(configuration))
        command = [
            self.programs / "prometheus",
            f"--config.file={file}",
            f"--storage.tsdb.path={directory}/data",
            f"--web.listen-address={self.address}",
        ]
        self.process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def labels(self, expression, name):
        return sorted(series["metric"].get(name, "") for series in self.query(expression))


def scrape(s):
    with tempfile.TemporaryDirectory() as directory:
        prometheus = ClusterPrometheus(s, directory)
        try:
            names(s, prometheus)
            rules(s, prometheus)
            cluster = dashboard(s, prometheus)
            traffic(s, prometheus, cluster)
            election(s, prometheus, cluster)
            failures(s, prometheus)
        finally:
            prometheus.process.kill()
            prometheus.process.wait()


def names(s, prometheus):
    for name in set(re.findall(r"troika_cluster_\w+", ALERTS.read_text())):
        s.until(f"all nodes have {name}", lambda name=name: len(set(prometheus.labels(name, "instance"))) == 3)
    s.ok("names")


def dashboard(s, prometheus):
    board = json.loads((DEPLOY / "grafana/troika.json").read_text())
    [variable] = [one for one in board["templating"]["list"] if one["name"] == "cluster"]
    selector, label = re.fullmatch(r"label_values\((.+), (\w+)\)", variable["definition"]).groups()

    def cluster_of(server):
        return set(prometheus.labels(selector.replace("$instance", server), label))

    # The row is the same, whichever node is chosen.
    s.until("all nodes name their cluster", lambda: all(map(cluster_of, prometheus.servers)))
    [cluster] = set().union(*map(cluster_of, prometheus.servers))
    [row] = [panel for panel in board["panels"] if panel["title"] == "Cluster"]
    for panel in row["panels"]:
        for target in panel["targets"]:
            expression = target["expr"].replace("$cluster", cluster).replace("$__rate_interval", "10s")
            is_one = panel["type"] == "stat" or panel["title"] == "Mean time to commit"

            def has_numbers(expression=expression, count=1 if is_one else 3):
                values = [series["value"][1] for series in prometheus.query(expression)]
                return len(values) == count and "NaN" not in values

            s.until(f"{panel['title']}: {expression}", has_numbers)
            s.equal([], prometheus.query(expression.replace(cluster, "another")), f"{expression} of another cluster")
        s.ok(panel["title"])
    return cluster


def traffic(s, prometheus, cluster):
    """The panels that need only the job of the totals have data, whichever node is chosen."""
    for panel in json.loads((DEPLOY / "grafana/troika.json").read_text())["panels"]:
        if "Needs the job" in panel.get("description", ""):
            continue
        for target in panel.get("targets", []):
            for server in prometheus.labels("up == 1", "instance"):
                expression = target["expr"].replace("$cluster", cluster).replace("$instance", server)
                expression = expression.replace("$__rate_interval", "10s")
                s.until(f"{panel['title']}: {expression}", lambda query=expression: prometheus.query(query))


def election(s, prometheus, cluster):
    def leaders():
        return prometheus.labels("troika_cluster_is_leader == 1", "instance")

    s.until("there is one leader", lambda: len(leaders()) == 1)
    [former] = leaders()
    node = str(prometheus.servers.index(former))
    s.operate("kill", node)
    s.until("another node leads", lambda: leaders() and former not in leaders())
    traffic(s, prometheus, cluster)
    s.operate("start", node)
    s.until("all nodes have a leader", lambda: len(prometheus.query("troika_cluster_has_leader == 1")) == 3)
    s.ok("traffic after an election")


def failures(s, prometheus):
    """An alert is pending as soon as its condition holds."""

    def alerted(name, label="instance"):
        return prometheus.labels(f'ALERTS{{alertname="{name}"}}', label)

    hosts = s.args["nodes"].split(",")
    s.until("no alert about the cluster", lambda: not alerted("TroikaMemberDown") + alerted("TroikaNoLeader"))
    s.operate("kill", "2")
    s.until("a member is down", lambda: alerted("TroikaMemberDown", "member") == [f"{hosts[2]}:25672"])
    s.until("no voter is spare", lambda: len(alerted("TroikaClusterAtRisk")) == 1)
    s.ok("one node is down")
    s.operate("kill", "1")
    s.until("there is no leader", lambda: alerted("TroikaNoLeader") == prometheus.servers[:1])
    s.ok("two nodes are down")


if __name__ == "__main__":
    run(scrape)
