"""shapes.py TROIKA PORT QUEUE_TYPE DIRECTORY COUNTS PID...: everyday AMQP loads on a broker with these processes.

DIRECTORY is on its volume, and COUNTS is the file with the kernel's counts for that. TROIKA is the load generator. The
program prints the figures of each shape as JSON.
"""

import contextlib
import json
import os
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from client import Client, message

Figures = dict[str, float]
LARGE = 64 << 10


class Broker:
    def __init__(self, arguments: list[str]) -> None:
        self.generator, self.port, self.queue_type, self.directory, self.counts, *self.pids = arguments

    def client(self, confirms: bool = False) -> Client:
        return Client(int(self.port), self.queue_type, confirms)

    def spent(self) -> Figures:
        cpu = 0.0
        for pid in self.pids:
            with contextlib.suppress(OSError):
                # The CPU clock of that process.
                cpu += time.clock_gettime(~int(pid) << 3 | 2)
        counts = Path(self.counts).read_text().split()
        return {"cpu_us": cpu * 1e6, "flushes": int(counts[15]), "kb_written": int(counts[6]) / 2}

    def since(self, before: Figures, count: int) -> Figures:
        return {name: (after - before[name]) / count for name, after in self.spent().items()}

    def sync(self) -> None:
        subprocess.check_call(["sync", "-f", self.directory])

    def empty_cache(self) -> None:
        self.sync()
        for path in Path(self.directory).rglob("*"):
            with contextlib.suppress(OSError), path.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@contextlib.contextmanager
def timed(seconds: list[float]) -> Iterator[None]:
    start = time.monotonic()
    yield
    seconds.append(time.monotonic() - start)


@contextlib.contextmanager
def bystander(broker: Broker, figures: Figures) -> Iterator[None]:
    """Meanwhile, another client stores 1 KB every 10 ms. Adds its waits for a confirm to the figures."""
    client, done = broker.client(confirms=True), threading.Event()
    waits: list[float] = []
    small = [message(client.declare("bystander"))]
    client.store(small)

    def go_on() -> None:
        while not done.wait(0.01) or not waits:
            with timed(waits):
                client.store(small)

    thread = threading.Thread(target=go_on, daemon=True)
    thread.start()
    yield
    done.set()
    thread.join()
    figures |= {"mean_ms": statistics.mean(waits) * 1000, "longest_ms": max(waits) * 1000}
    client.delete("bystander")


def lone(broker: Broker, persistent: bool = True) -> Figures:
    sender, receiver = broker.client(), broker.client()
    queue = sender.declare(f"lone-{persistent}")
    one = message(queue, persistent=persistent)
    receiver.consume(queue, 10)
    sender.send(one)
    receiver.take(1)
    before, count = broker.spent(), 200
    seconds: list[float] = []
    for _ in range(count):
        time.sleep(0.02)
        with timed(seconds):
            sender.send(one)
            receiver.take(1)
    return {"median_ms": statistics.median(seconds) * 1000} | broker.since(before, count)


def transient(broker: Broker) -> Figures:
    return lone(broker, persistent=False)


def waiting(broker: Broker) -> Figures:
    load = "--time 4 --queue waiting --producers 50 --consumers 10 --queues 10 --window 1"
    with tempfile.NamedTemporaryFile() as file:
        command = [broker.generator, "bench", "amqp", "--quiet", "--json", file.name, "--port", broker.port]
        command += [*load.split(), "--argument", f"x-queue-type={broker.queue_type}"]
        subprocess.run(command, stdout=subprocess.DEVNULL, timeout=100, check=True)
        return {"per_second": json.loads(Path(file.name).read_text())["rates"]["received"]}


def bulk(broker: Broker) -> Figures:
    sender, receiver = broker.client(), broker.client()
    twenty = message(sender.declare("bulk"), LARGE, persistent=False) * 20
    receiver.consume("bulk", 50)
    before = broker.spent()
    figures: Figures = {}
    seconds: list[float] = []
    with bystander(broker, figures), timed(seconds):
        for _ in range(200):
            sender.send(twenty)
            receiver.take(20)
    return figures | {"per_second": 4000 / seconds[0]} | broker.since(before, 4000)


def flood(broker: Broker) -> Figures:
    sender = broker.client(confirms=True)
    batch = [message(sender.declare("flood"), LARGE)] * 2000
    figures: Figures = {}
    seconds: list[float] = []
    with bystander(broker, figures), timed(seconds):
        sender.store(batch)
        sender.store(batch)
    sender.delete("flood")
    return figures | {"per_second": 4000 / seconds[0]}


def cold(broker: Broker) -> Figures:
    sender, receiver, each = broker.client(confirms=True), broker.client(), 2500
    one_each = [message(sender.declare(f"cold-{number}"), 2048) for number in range(40)]
    for _ in range(each // 50):
        sender.store(one_each * 50)
    time.sleep(2)
    broker.empty_cache()
    seconds: list[float] = []
    with timed(seconds):
        receiver.consume("cold-0", 250)
        receiver.take(each)
    return {"per_second": each / seconds[0]}


def cleaning(broker: Broker) -> Figures:
    sender = broker.client(confirms=True)
    one_each = [message(sender.declare(f"cleaning-{number}"), LARGE) for number in range(4)]
    for _ in range(200):
        sender.store(one_each * 16)
    broker.sync()
    figures: Figures = {}
    with bystander(broker, figures):
        for number in range(3):
            sender.delete(f"cleaning-{number}")
        time.sleep(12)
    return figures


def main() -> None:
    broker = Broker(sys.argv[1:])
    shapes: list[Callable[[Broker], Figures]] = [lone, transient, waiting, bulk, flood, cold, cleaning]
    # A broker is busy for a while after its start.
    time.sleep(3)
    figures = {}
    for shape in shapes:
        broker.sync()
        figures[shape.__name__] = shape(broker)
    print(json.dumps(figures))


if __name__ == "__main__":
    main()
