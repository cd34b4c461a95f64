"""The servers that a row of `widths.py` measures. Its clients use the usual ports of 127.0.0.1."""

import base64
import contextlib
import http.client
import itertools
import json
import resource
import secrets
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

# The addresses of the nodes, and the I/O threads of each. The first node of a cluster is a follower.
LAYOUTS = {"one": (1, 0), "threads": (1, 2), "follower": (3, None)}
# A client waits for its answers after this many messages.
GROUP = 200
numbers = itertools.count()


def fresh(prefix: str = "w") -> str:
    return f"{prefix}{next(numbers)}"


def groups(frames: list[bytes]) -> Iterator[list[bytes]]:
    return (frames[at:at + GROUP] for at in range(0, len(frames), GROUP))


def until(condition: Callable[[], bool]) -> None:
    while not condition():
        time.sleep(0.05)


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Nodes:
    """New servers, which end with `stack`. `generator` is the binary that runs `troika bench`."""

    def __init__(self, stack: contextlib.ExitStack, server: str, generator: str, layout: str) -> None:
        self.stack, self.server, self.generator, self.figure = stack, server, generator, 0.0
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        count, threads = LAYOUTS[layout]
        names = [f"127.0.0.{number + 1}" for number in range(count)]
        tls = subprocess.run([server, "certificates", self.folder], capture_output=True, check=True, text=True).stdout
        (self.folder / "troika.toml").write_text(("" if threads is None else f"io_threads = {threads}\n") + tls)
        (self.folder / "secret").write_text(secrets.token_hex(16))
        self.pids = [self.start(name, names) for name in names]
        until(lambda: listens(5672) and listens(15672))
        if count > 1:
            until(self.has_all_voters)
            if json.loads(self.troika("cluster", "status", "--json"))["role"] == "leader":
                self.troika("cluster", "lead", names[1])
            time.sleep(1)

    def start(self, name: str, names: list[str]) -> int:
        words = [self.server, "serve", "--data-dir", name, "--bind", name]
        if len(names) > 1:
            words += ["--cluster-nodes", ",".join(names), "--cluster-advertise", name]
            words += ["--cluster-listen", f"{name}:25672", "--cluster-secret-file", "secret"]
        process = subprocess.Popen(words, cwd=self.folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.stack.enter_context(process)
        self.stack.callback(process.kill)
        return process.pid

    def has_all_voters(self) -> bool:
        members = json.loads(self.troika("cluster", "status", "--json", check=False) or "{}").get("members", [])
        return [it["is_voter"] for it in members] == [True] * len(self.pids)

    def troika(self, *words: str, check: bool = True) -> bytes:
        command = [self.server, *words, "--data-dir", "127.0.0.1"]
        return subprocess.run(command, cwd=self.folder, capture_output=True, check=check).stdout

    def http(self, port: int = 15672, user: str = "guest") -> Callable[..., bytes]:
        """A connection that takes a method, a path, and perhaps a body."""
        connection = self.stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)))
        login = base64.b64encode(f"{user}:{user}".encode()).decode()
        headers = {"authorization": "Basic " + login, "content-type": "application/json"}

        def call(verb: str, path: str, body: object = None) -> bytes:
            connection.request(verb, path, None if body is None else json.dumps(body), headers)
            answer = connection.getresponse()
            data = answer.read()
            if answer.status >= 300:
                raise ConnectionError(f"{path}: {answer.status} {data[:200]!r}")
            return data

        return call

    def policy(self, pattern: str, definition: dict[str, object]) -> None:
        self.http()("PUT", "/api/policies/%2F/" + fresh(), {"pattern": f"^{pattern}$", "definition": definition})

    @contextlib.contextmanager
    def costs(self, operations: int, commands: bool = False) -> Iterator[None]:
        """Measures the CPU time of all nodes. With `commands`, that of the programs that the block runs counts, too."""

        def spent() -> float:
            # The CPU clock of each process.
            servers = sum(time.clock_gettime(~pid << 3 | 2) for pid in self.pids)
            return servers + commands * sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

        before = spent()
        yield
        # For the last acknowledgements.
        time.sleep(0.03)
        self.figure = (spent() - before) * 1e6 / operations


Load = Callable[[Nodes, int], None]


@dataclass
class Row:
    """`load` gets the size, and measures one block with `Nodes.costs`. `plain` names the row to compare with."""

    name: str
    text: str
    size: int
    plain: str | None
    load: Load
    # A short load first runs at a tenth of its size, so that the servers have its code in memory.
    is_short: bool = True


ROWS: list[Row] = []


def row(size: int, plain: str | None = None) -> Callable[[Load], None]:
    return lambda load: ROWS.append(Row(load.__name__, load.__doc__ or "", size, plain, load))
