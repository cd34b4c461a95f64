"""The bystander: a process that sends itself 100 bytes every 10 ms, with confirms, through a queue of its own."""

import json
import select
import subprocess
import sys
import time
from pathlib import Path

from clients import Amqp, message

PAUSE_S = 0.01


class Probe:
    def __init__(self, kind, pid):
        """`kind` is "transient" or "persistent". The first thread of the process `pid` is measured."""
        self.process = subprocess.Popen(
            [sys.executable, __file__, kind, str(pid)], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        self.process.stdout.readline()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def stop(self):
        """Returns the longest round trip, and the most CPU time of the thread during one, both in ms."""
        output = self.process.communicate()[0]
        if not output:
            raise ConnectionError("the bystander has lost its connection")
        return json.loads(output)


def run(kind, pid):
    def cpu_s():
        return int(Path(f"/proc/{pid}/task/{pid}/schedstat").read_text().split()[0]) / 1e9

    client, is_persistent, wait_s, stall_s = Amqp(seconds=90), kind == "persistent", 0, 0
    queue = client.declare("bystander") if is_persistent else client.declare("", flags=4)
    client.consume(queue)
    small = message(queue, bytes(100), persistent=is_persistent)
    client.publish(small)
    print(flush=True)
    while not select.select([sys.stdin], [], [], PAUSE_S)[0]:
        used, began = cpu_s(), time.monotonic()
        client.publish(small)
        client.receive(client.sent)
        wait_s, stall_s = max(wait_s, time.monotonic() - began), max(stall_s, cpu_s() - used)
    print(json.dumps([wait_s * 1e3, stall_s * 1e3]))


if __name__ == "__main__":
    run(*sys.argv[1:])
