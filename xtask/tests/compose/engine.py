"""Runs the services of a compose file with namespaces, on the files from which the image is built.

It needs root, and a network and mounts of its own. A published port is passed on by a thread, as by Docker's proxy.
"""

import ctypes
import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import threading
import time
from pathlib import Path

GATEWAY = "172.18.0.1"
# It only ends a hang.
WAIT_S = 180


def sh(script):
    subprocess.run(["sh", "-ec", script], check=True)


def words(command):
    return shlex.split(command) if isinstance(command, str) else [str(word) for word in command]


def forward(target, network=None, port=0):
    """Passes the clients of a port on to `target`, from this network namespace. Returns the listener."""
    listener = socket.create_server(("0.0.0.0", port))

    def copy(source, sink):
        try:
            while data := source.recv(65536):
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)
        except OSError:
            sink.close()

    def accept():
        if network:
            with open(f"/run/netns/{network}") as file:
                assert ctypes.CDLL(None).setns(file.fileno(), 0) == 0
        while True:
            try:
                client, _ = listener.accept()
            except OSError:
                return
            try:
                server = socket.create_connection(target, 5)
            except OSError:
                client.close()
                continue
            server.settimeout(None)
            for pair in (client, server), (server, client):
                threading.Thread(target=copy, args=pair, daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    return listener


class Engine:
    """Has the image, and a bridge with a namespace for each of four containers and for a client."""

    def __init__(self, context, folder):
        recipe = (context / "Containerfile").read_text()
        self.environment = dict(pair.split("=", 1) for pair in " ".join(re.findall("(?m)^ENV (.*)", recipe)).split())
        self.entrypoint, self.command, self.health = (
            json.loads(re.search(rf"(?m)^{start} (\[.*)", recipe)[1])
            for start in ("ENTRYPOINT", "CMD", "HEALTHCHECK .* CMD"))
        self.volumes = re.findall("(?m)^VOLUME (.*)", recipe)
        assert not re.search("(?m)^(USER|WORKDIR)", recipe)
        self.state = folder / "state"
        self.layers = f"{self.state}:{context}/root"
        sh(f"mkdir -p {self.state}/var /run/netns; cp -a {context}/state {self.state}/var/lib\n"
           f"chown 10001:10001 {self.state}/var/lib/*; mount -t tmpfs tmpfs /run/netns; ip link set lo up\n"
           f"ip link add name br0 type bridge; ip address add {GATEWAY}/16 dev br0; ip link set br0 up\n"
           "ip route add default dev br0")
        for number, name in enumerate(["n0", "n1", "n2", "n3", "client"]):
            sh(f"ip netns add {name}; ip link add name {name} type veth peer name eth0 netns {name}\n"
               f"ip link set {name} master br0 up; ip -n {name} address add 172.18.0.{number + 2}/16 dev eth0\n"
               f"ip -n {name} link set eth0 up; ip -n {name} link set lo up\n"
               f"ip -n {name} route add default via {GATEWAY}")


class Container:
    def __init__(self, project, number, name, service):
        self.project, self.name, self.service = project, name, service
        self.is_on_host = service.get("network_mode") == "host"
        self.network, self.address = f"n{number}", GATEWAY if self.is_on_host else f"172.18.0.{number + 2}"
        self.folder = project.folder / ".containers" / name
        self.hostname = service.get("hostname", os.urandom(6).hex())
        own = service.get("environment") or {}
        if isinstance(own, list):
            own = dict(pair.split("=", 1) for pair in own if "=" in pair)
        own = {key: json.dumps(it) if isinstance(it, bool) else str(it) for key, it in own.items() if it is not None}
        self.environment = {**project.engine.environment, "HOME": "/root", "HOSTNAME": self.hostname, **own}
        ports = (str(port).split(":") for port in service.get("ports", []))
        self.ports = {int(it[-1]): int(it[-2]) for it in ports if len(it) > 1 and it[-1].isdigit() and it[-2].isdigit()}
        self.process, self.listeners = None, []

    def names(self):
        networks = self.service.get("networks")
        networks = networks.values() if isinstance(networks, dict) else []
        aliases = [alias for network in networks for alias in (network or {}).get("aliases", [])]
        return [self.name, self.service.get("container_name", self.name), self.hostname, *aliases]

    def mounts(self):
        """Each source with its target and options. A new volume gets the image's files, and a new folder is root's."""
        engine = self.project.engine
        entries = [str(entry).split(":") for entry in self.service.get("volumes", [])]
        entries = [entry if len(entry) > 1 else [os.urandom(32).hex(), *entry] for entry in entries]
        targets = [entry[1].rstrip("/") for entry in entries]
        entries += [[os.urandom(32).hex(), target] for target in engine.volumes if target not in targets]
        for source, target, *options in sorted(entries, key=lambda entry: entry[1]):
            if source[0] in "./~":
                path = self.project.folder / source.lstrip("/~")
            else:
                path = self.project.folder / ".volumes" / source / "_data"
                seeds = [Path(layer + target) for layer in engine.layers.split(":") if Path(layer + target).is_dir()]
                if seeds and not path.exists():
                    sh(f"mkdir -p {path.parent}; cp -a {seeds[0]}/. {path}")
            if not path.exists():
                path.mkdir(parents=True)
            yield path, target, "ro" if "ro" in options else "rw"

    def as_user(self, command):
        variables = [f"{name}={value}" for name, value in self.environment.items()]
        directory = self.service.get("working_dir", "/")
        return ["env", "-i", *variables, shutil.which("chroot"), f"--userspec={self.service.get('user', '0:0')}",
                str(self.folder / "root"), "/bin/sh", "-c", 'cd "$0" && exec "$@"', directory, *command]

    def start(self):
        engine, root, service = self.project.engine, self.folder / "root", self.service
        script = [
            f"mkdir -p {root} {self.folder}/upper {self.folder}/work",
            f"mount -t overlay overlay -o lowerdir={engine.layers},upperdir={self.folder}/upper,"
            f"workdir={self.folder}/work {root}",
            f"mkdir -p {root}/proc {root}/dev {root}{service.get('working_dir', '')}",
            f"mount -t proc proc {root}/proc; mount --rbind /dev {root}/dev; hostname {self.hostname}",
            f"printf %s {shlex.quote(self.project.hosts())} > {root}/etc/hosts"]
        for source, target, options in self.mounts():
            place = shlex.quote(f"{root}{target}")
            script += [f"mkdir -p {place}" if source.is_dir() else f'mkdir -p "$(dirname {place})"; touch {place}',
                       f"mount --bind -o {options} {shlex.quote(str(source))} {place}"]
        if service.get("read_only"):
            script.append(f"mount -o remount,bind,ro {root}")
        command = words(service.get("entrypoint", engine.entrypoint))
        command += words(service.get("command", [] if "entrypoint" in service else engine.command))
        script.append(f"exec {shlex.join(self.as_user(command))}")
        network = [] if self.is_on_host else ["nsenter", f"--net=/run/netns/{self.network}"]
        self.folder.mkdir(parents=True)
        with open(self.folder / "log", "w") as log:
            self.process = subprocess.Popen(
                [*network, "unshare", "--mount", "--uts", "--pid", "--kill-child", "sh", "-ec", "\n".join(script)],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        if not self.is_on_host:
            self.listeners = [forward((self.address, inner), port=outer) for inner, outer in self.ports.items()]

    def first_process(self):
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        return children.read_text().strip() if self.process.poll() is None else ""

    def execute(self, command):
        enter = ["nsenter", "--target", self.first_process() or "0", "--mount", "--uts", "--pid", "--net"]
        return subprocess.run(enter + self.as_user(command), capture_output=True, text=True, stdin=subprocess.DEVNULL)

    def log(self):
        return (self.folder / "log").read_text(errors="replace")

    def check_health(self):
        test = self.service.get("healthcheck", {}).get("test", ["CMD", *self.project.engine.health])
        test = ["CMD-SHELL", test] if isinstance(test, str) else test
        assert "troika ready" in self.log(), f"{self.name} has not started"
        result = self.execute(["/bin/sh", "-c", test[1]] if test[0] == "CMD-SHELL" else test[1:])
        assert result.returncode == 0, f"{self.name} is not healthy: {result}"

    def remove(self):
        for listener in self.listeners:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()
        if self.process:
            if first := self.first_process():
                os.kill(int(first), signal.SIGTERM)
            try:
                self.process.wait(10)
            except subprocess.TimeoutExpired:
                os.kill(int(first), signal.SIGKILL)
                self.process.wait()
            shutil.rmtree(self.folder)


class Project:
    """`up` on entry, and `down` on exit."""

    def __init__(self, engine, folder, services):
        self.engine, self.folder = engine, folder
        self.containers = [Container(self, number, *item) for number, item in enumerate(services.items())]

    def hosts(self):
        lines = [f"{container.address} {' '.join(container.names())}\n" for container in self.containers]
        return "127.0.0.1 localhost\n" + "".join(lines)

    def until(self, attempt):
        limit = time.monotonic() + WAIT_S
        while True:
            try:
                return attempt()
            except (AssertionError, OSError):
                if time.monotonic() > limit or any(it.process.poll() is not None for it in self.containers):
                    raise
                time.sleep(0.1)

    def __enter__(self):
        for container in self.containers:
            container.start()
        return self

    def __exit__(self, kind, error, trace):
        for container in reversed(self.containers):
            if error:
                error.add_note(f"log of {container.name}:\n{container.log()}")
            container.remove()
