"""The manual's recipe for several clusters, as typed."""

import shutil

import yaml

from stage import ROOT, Compose, Container, block, sh, until

PAGE = "docs/operate/several-clusters.md"
FOLDER = "deploy/several-clusters"


def typed(mark: str) -> str:
    return str(sh(block(PAGE, mark), cwd="." if mark == "start" else FOLDER))


def permissions(tool: Container) -> dict[str, int]:
    """Those of the topic's queues in the route, by broker name."""
    text = tool.execute("mqadmin topicRoute -t Orders")
    assert "queueDatas" in text, text
    route = yaml.safe_load(text.replace("\t", " "))
    return {queues["brokerName"]: queues["perm"] for queues in route["queueDatas"]}


def run() -> None:
    shutil.copytree(ROOT / FOLDER, FOLDER)
    assert "success" in typed("start")
    compose = Compose(FOLDER)
    names = compose.services()["names2"]
    until(lambda: permissions(names) == {"broker-a": 6})
    assert typed("add").count("success") == 2
    until(lambda: permissions(names) == {"broker-a": 6, "broker-b": 6})
    compose.services()["proxy"].wait_for_log("startup successfully")
    assert "success" in typed("drain")
    until(lambda: permissions(names) == {"broker-a": 4, "broker-b": 6})
    typed("check")
    typed("stop")
    until(lambda: permissions(names) == {"broker-b": 6})
    assert "SEND_OK" in names.execute("mqadmin sendMessage -t Orders -p hello")
    compose("--profile", "a", "--profile", "b", "down", "--timeout=0")
