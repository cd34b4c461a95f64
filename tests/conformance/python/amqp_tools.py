"""The command-line tools of the C client `librabbitmq`."""

import subprocess

from scenario import run
from timeouts import ANSWER_S


def tool(s, name, *words, text=None):
    """Runs `amqp-NAME` and returns what it prints."""
    command = [f"amqp-{name}", f"--url=amqp://guest:guest@{s.host}:{s.port}", *words]
    ended = subprocess.run(command, input=text, capture_output=True, text=True, timeout=ANSWER_S)
    s.equal((0, ""), (ended.returncode, ended.stderr), " ".join(command))
    return ended.stdout


def queue(s):
    jobs = s.name("tools.jobs")
    s.equal(f"{jobs}\n", tool(s, "declare-queue", "-d", f"--queue={jobs}"), "declared queue")
    for body in ("one", "two", "three"):
        tool(s, "publish", "-p", "-C", "text/plain", f"--routing-key={jobs}", f"--body={body}")
    s.equal("one", tool(s, "get", f"--queue={jobs}"), "the first message")
    s.equal("twothree", tool(s, "consume", f"--queue={jobs}", "--count=2", "cat"), "the others")
    s.equal("0\n", tool(s, "delete-queue", f"--queue={jobs}"), "messages in the deleted queue")
    s.ok("declare, publish, get, consume, delete")


def binding(s):
    """`amqp-consume` binds a queue of its own and prints its name."""
    words = ["amqp-consume", f"--url=amqp://guest:guest@{s.host}:{s.port}", "--exchange=amq.topic"]
    words += ["--routing-key=tools.#", "--count=1", "cat"]
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as consumer:
        s.check("Server provided queue name" in consumer.stderr.readline(), "the name of the queue")
        tool(s, "publish", "--exchange=amq.topic", f"--routing-key=tools.{s.name('')}", text="a line\n")
        s.equal("a line\n", consumer.communicate(timeout=ANSWER_S)[0], "the message")
    s.ok("exchange and binding")


if __name__ == "__main__":
    run(queue, binding)
