"""Installs two name servers and two clusters with the manual's Helm commands, and sends to their shared topic."""

import shutil
from pathlib import Path

import yaml

import kubernetes
from clients import use_proxy
from stage import ROOT, block, other_machine, sh

PAGE = "docs/operate/several-clusters.md"
NAME_SERVERS = "names1-troika", "names2-troika"
CLUSTERS = "a-troika", "b-troika"


def mqadmin(words: str, names: str = NAME_SERVERS[0]) -> str:
    return str(kubernetes.execute("names1-troika-0", f"NAMESRV_ADDR={names}:9876 mqadmin {words}"))


def wait_for_route(cluster: kubernetes.Cluster, *brokers: str) -> None:
    def listed(names: str) -> set[str]:
        text = mqadmin("topicRoute -t orders", names)
        assert "queueDatas" in text, text
        route = yaml.safe_load(text.replace("\t", " "))
        return {queues["brokerName"] for queues in route["queueDatas"]}
    cluster.until(lambda: all(listed(names) == set(brokers) for names in NAME_SERVERS))


def send(cluster: kubernetes.Cluster, broker: str) -> None:
    cluster.until(lambda: "SEND_OK" in mqadmin(f"sendMessage -t orders -b {broker} -i 0 -p hello"))


def copy_values() -> None:
    """The client is no pod. It has its own address, or that of the machine whose kube-proxy forwards it."""
    shutil.copytree(ROOT / "deploy/helm", "deploy/helm")
    values = Path("deploy/helm/several-clusters/cluster.yaml")
    values.write_text(values.read_text().replace("[10.0.0.0/8]", "[10.0.0.0/8, 192.168.0.0/16]"))


def run() -> None:
    copy_values()
    with kubernetes.running() as cluster:
        cluster.restrict()
        sh(block(PAGE, "helm"))
        for name in NAME_SERVERS + CLUSTERS:
            cluster.wait_for(name)
        for name in CLUSTERS:
            assert "success" in mqadmin(f"updateTopic -b {name}:10911 -t orders")
        wait_for_route(cluster, "broker-a", "broker-b")
        with other_machine():
            use_proxy("a-troika.shop.svc.cluster.local", 8081)
        # A name server forgets its routes, and all nodes of a cluster get new addresses.
        cluster.replace("names2-troika-0", *(f"b-troika-{number}" for number in range(3)))
        wait_for_route(cluster, "broker-a", "broker-b")
        for broker in "broker-a", "broker-b":
            send(cluster, broker)
        sh("helm uninstall a --wait")
        wait_for_route(cluster, "broker-b")
        send(cluster, "broker-b")
