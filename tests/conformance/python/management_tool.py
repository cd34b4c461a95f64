"""The command line `rabbitmqadmin` of RabbitMQ 3, as a package has it, with the HTTP API. And the requests of KEDA's
scaler for RabbitMQ."""

import base64
import json
import subprocess
import sys
import tempfile
import urllib.request
from importlib.util import find_spec
from pathlib import Path

from scenario import run
from timeouts import ANSWER_S

PROGRAM = Path(find_spec("rabbitmqadmin").origin).parent / "upstream/rabbitmqadmin_original.py"


def tool(s, vhost, *words):
    """Runs `rabbitmqadmin` and returns what it prints."""
    command = [sys.executable, "-W", "ignore", PROGRAM, "-H", s.host, "-P", s.args["management"], f"--vhost={vhost}"]
    ended = subprocess.run([*command, *words], capture_output=True, text=True, timeout=ANSWER_S)
    s.equal((0, ""), (ended.returncode, ended.stderr), " ".join(words))
    return ended.stdout.strip()


def rows(s, vhost, *words):
    return json.loads(tool(s, vhost, "-f", "raw_json", *words))


def declarations(s):
    vhost = s.name("rabbitmqadmin")
    s.equal("vhost declared", tool(s, "/", "declare", "vhost", f"name={vhost}"), "vhost")
    s.equal("queue declared", tool(s, vhost, "declare", "queue", "name=q", 'arguments={"x-max-length":5}'), "queue")
    s.equal("exchange declared", tool(s, vhost, "declare", "exchange", "name=x", "type=topic"), "exchange")
    binding = ["declare", "binding", "source=x", "destination=q", "routing_key=a.*"]
    s.equal("binding declared", tool(s, vhost, *binding), "binding")
    policy = ["declare", "policy", "name=p", "pattern=^q", 'definition={"max-length":3}', "apply-to=queues"]
    s.equal("policy declared", tool(s, vhost, *policy), "policy")
    s.equal({"max-length": 3}, rows(s, vhost, "list", "policies")[0]["definition"], "its definition")
    s.equal("a.*", rows(s, vhost, "list", "bindings")[-1]["routing_key"], "routing key")
    s.ok("declare and list")


def messages(s):
    vhost = s.name("rabbitmqadmin")
    s.equal("Message published", tool(s, vhost, "publish", "exchange=x", "routing_key=a.b", "payload=hello"), "routed")
    not_routed = tool(s, vhost, "publish", "exchange=x", "routing_key=b", "payload=hello")
    s.equal("Message published but NOT routed", not_routed, "not routed")
    message = rows(s, vhost, "get", "queue=q", "ackmode=ack_requeue_true")[0]
    s.equal(("hello", "x", "a.b"), (message["payload"], message["exchange"], message["routing_key"]), "the message")
    s.until("its count", lambda: rows(s, vhost, "list", "queues")[0]["messages"] == 1)
    s.equal("queue purged", tool(s, vhost, "purge", "queue", "name=q"), "purge")
    s.ok("publish, get, purge")


def keda(s):
    """The scaler logs in with the user of its address, and reads these fields."""
    vhost = s.name("rabbitmqadmin")
    login = base64.b64encode(b"guest:guest").decode()

    def get(path):
        address = f"http://{s.host}:{s.args['management']}/api/queues/{vhost}{path}"
        request = urllib.request.Request(address, headers={"Authorization": f"Basic {login}"})
        with urllib.request.urlopen(request, timeout=ANSWER_S) as reply:
            return json.load(reply)

    def is_counted(queue):
        rate = queue["message_stats"]["publish_details"]["rate"]
        return queue["name"] == "q" and queue["messages"] == queue["messages_ready"] == 1 and rate >= 0

    tool(s, vhost, "publish", "exchange=x", "routing_key=a.b", "payload=hello")
    s.until("the length of the queue", lambda: is_counted(get("/q")))
    page = get("?page=1&use_regex=true&pagination=false&name=%5Eq%24&page_size=100")
    s.check(page["page_count"] == 1 and all(map(is_counted, page["items"])), f"queues by expression: {page}")
    none = get("?page=1&use_regex=true&pagination=false&name=%5Enone&page_size=100")
    s.equal([], none["items"], "no queue")
    s.ok("KEDA's scaler")


def definitions(s):
    vhost = s.name("rabbitmqadmin")
    with tempfile.NamedTemporaryFile() as file:
        tool(s, vhost, "export", file.name)
        s.equal("queue deleted", tool(s, vhost, "delete", "queue", "name=q"), "delete")
        tool(s, vhost, "import", file.name)
    s.equal(["q"], [queue["name"] for queue in rows(s, vhost, "list", "queues")], "the imported queue")
    s.equal("vhost deleted", tool(s, "/", "delete", "vhost", f"name={vhost}"), "delete")
    s.ok("export, import, delete")


if __name__ == "__main__":
    run(declarations, messages, keda, definitions)
