"""The rows of `widths.py` for the HTTP API and the command line."""

import json
import time

from client import message
from nodes import Nodes, fresh, row, until
from rows_amqp import Amqp


def backlog(nodes: Nodes, count: int) -> str:
    client = Amqp(nodes)
    client.fill([message(queue := client.queue())] * count)
    return queue


def dead_letters(nodes: Nodes, count: int) -> str:
    client = Amqp(nodes)
    queue = client.queue(max_length=0, dead_letter_exchange="", dead_letter_routing_key=(dead := client.queue()))
    client.fill([message(queue)] * count)
    until(lambda: client.depth(dead) == count)
    return dead


def filled_queues(nodes: Nodes, count: int) -> None:
    client = Amqp(nodes)
    client.fill([message(queue) for queue in client.queues(count)])


def page(nodes: Nodes, queues: int, path: str, port: int = 15672, user: str = "guest") -> None:
    filled_queues(nodes, queues)
    call = nodes.http(port, user)
    call("GET", path)
    with nodes.costs(3):
        for _ in range(3):
            call("GET", path)


def command(nodes: Nodes, operations: int, *words: str) -> None:
    with nodes.costs(operations, commands=True):
        nodes.troika(*words)


def bound_queues(count: int) -> dict[str, object]:
    names = [fresh() for _ in range(count)]
    binding = {"source": "amq.topic", "vhost": "/", "destination_type": "queue"}
    return {
        "queues": [{"name": name, "vhost": "/", "durable": True} for name in names],
        "bindings": [{**binding, "destination": name, "routing_key": name + ".*"} for name in names],
    }


@row(100)
def http_publish(nodes: Nodes, n: int) -> None:
    """n messages are published over HTTP, one after the other"""
    call, queue = nodes.http(), Amqp(nodes).queue()
    body = {"routing_key": queue, "properties": {"delivery_mode": 2}, "payload": "x" * 1024}
    with nodes.costs(n):
        for _ in range(n):
            call("POST", "/api/exchanges/%2F/amq.default/publish", {**body, "payload_encoding": "string"})


@row(1000)
def api_queues(nodes: Nodes, n: int) -> None:
    """`/api/queues` with n queues that each hold a message"""
    page(nodes, n, "/api/queues")


@row(1000)
def api_page(nodes: Nodes, n: int) -> None:
    """the 100 longest of n queues"""
    page(nodes, n, "/api/queues?page=1&page_size=100&sort=messages&sort_reverse=true")


@row(1000)
def overview(nodes: Nodes, n: int) -> None:
    """`/api/overview` with n queues"""
    page(nodes, n, "/api/overview")


@row(1000)
def metrics(nodes: Nodes, n: int) -> None:
    """`/metrics` with n queues"""
    page(nodes, n, "/metrics", 15692)


@row(100)
def jolokia(nodes: Nodes, n: int) -> None:
    """the sizes of n queues, from Jolokia"""
    name = "org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,destinationName=*"
    page(nodes, n, f"/api/jolokia/read/{name}/QueueSize", 8161, "admin")


@row(1000)
def idle(nodes: Nodes, n: int) -> None:
    """a second without traffic, with n queues"""
    filled_queues(nodes, n)
    time.sleep(1)
    with nodes.costs(3):
        time.sleep(3)


@row(1000)
def status(nodes: Nodes, n: int) -> None:
    """`troika status` with n queues"""
    filled_queues(nodes, n)
    command(nodes, 1, "status")


@row(1000)
def oldest(nodes: Nodes, n: int) -> None:
    """one of n queues in a list that is sorted by the age of their oldest messages"""
    filled_queues(nodes, n)
    command(nodes, n, "list", "queues", "--sort=-oldest_age_seconds")


@row(100)
def definitions(nodes: Nodes, n: int) -> None:
    """a queue with its binding, in an import of n"""
    with nodes.costs(n):
        nodes.http()("POST", "/api/definitions", bound_queues(n))


@row(100, "definitions")
def apply(nodes: Nodes, n: int) -> None:
    """the same with `troika definitions apply`"""
    (nodes.folder / "file.json").write_text(json.dumps(bound_queues(n)))
    command(nodes, n, "definitions", "apply", "file.json")


@row(100, "definitions")
def drift(nodes: Nodes, n: int) -> None:
    """the same with `--check`, when the server matches"""
    (nodes.folder / "file.json").write_text(json.dumps(bound_queues(n)))
    nodes.troika("definitions", "import", "file.json")
    command(nodes, n, "definitions", "apply", "file.json", "--check")


@row(20)
def policies(nodes: Nodes, n: int) -> None:
    """one of n policies is set, each for ten queues of its own"""
    names = Amqp(nodes).queues(10 * n)
    with nodes.costs(n):
        for at in range(n):
            nodes.policy(f"({'|'.join(names[at::n])})", {"max-length": 1000})


@row(40)
def teams(nodes: Nodes, n: int) -> None:
    """one of n virtual hosts is created, with 20 queues"""
    call = nodes.http()
    with nodes.costs(n):
        for _ in range(n):
            call("PUT", "/api/vhosts/" + (team := fresh()), {})
            call("POST", "/api/definitions/" + team, {"queues": [{"name": f"q{i}"} for i in range(20)]})


@row(2000, "amqp")
def move(nodes: Nodes, n: int) -> None:
    """`troika queue move` with n messages"""
    command(nodes, n, "queue", "move", backlog(nodes, n), Amqp(nodes).queue())


@row(5000, "amqp")
def purge(nodes: Nodes, n: int) -> None:
    """`troika queue purge` with n messages"""
    command(nodes, n, "queue", "purge", backlog(nodes, n), "--yes")


@row(2000, "amqp")
def search(nodes: Nodes, n: int) -> None:
    """`troika trace` looks for a text in the last of n messages"""
    queue = backlog(nodes, n - 1)
    Amqp(nodes).fill([message(queue)[:-7] + b"needle\xce"])
    command(nodes, n, "trace", "needle", "--queue", queue)


@row(2000, "amqp")
def dead_list(nodes: Nodes, n: int) -> None:
    """`troika dead-letters list` with n of them"""
    dead_letters(nodes, n)
    command(nodes, n, "dead-letters", "list")


@row(2000, "amqp")
def replay(nodes: Nodes, n: int) -> None:
    """a history of n messages is replayed, and consumed"""
    client = Amqp(nodes)
    nodes.policy(queue := client.queue(), {"history": "1h"})
    client.fill([message(queue)] * n)
    client.subscribe([queue]).drain(n)
    client.depth(queue)
    with nodes.costs(n):
        nodes.troika("queue", "replay", queue, "--since", "1h")
        client.drain(n)
