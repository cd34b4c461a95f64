"""Troika, three nodes of it, and RabbitMQ. Each serves the default ports, with its files in a temporary folder."""

import contextlib
import json
import os
import secrets
import signal
import subprocess
import tempfile
from pathlib import Path

from clients import HOST, Amqp, until

MESSAGE_BYTES_MAX = 128 << 20
CERTIFICATE = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout key -out cert"


class Broker(contextlib.ExitStack):
    """The end of its `with` kills the processes and deletes the files."""

    is_troika = True

    def __init__(self, path):
        super().__init__()
        self.path, self.processes = path, []
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        subprocess.run(CERTIFICATE.split(), cwd=self.folder, capture_output=True, check=True)

    def spawn(self, words, folder, env=None):
        with open(self.folder / "log", "a") as log:
            process = subprocess.Popen(
                words, cwd=folder, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )
        self.processes.append(process)
        self.callback(process.wait)
        self.callback(lambda: process.poll() is None and os.killpg(process.pid, signal.SIGKILL))

    def answers(self):
        if any(process.poll() is not None for process in self.processes):
            raise OSError("the broker has ended")
        try:
            Amqp().close()
        except OSError:
            return False
        return True

    def last_lines(self):
        return "\n".join((self.folder / "log").read_text().splitlines()[-20:])

    def evict(self):
        """Drops the broker's files, and no others, from the page cache."""
        for path in filter(Path.is_file, self.folder.rglob("*")):
            with contextlib.suppress(OSError), open(path) as file:
                os.fdatasync(file)
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class Troika(Broker):
    def start(self):
        self.serve(self.folder, HOST)
        until(self.answers)

    def serve(self, folder, host, more=""):
        folder.mkdir(exist_ok=True)
        (folder / "troika.toml").write_text(
            f'listeners.bind = "{host}"\namqp.max_message_size = {MESSAGE_BYTES_MAX}\n'
            f'tls.certificate = "{self.folder}/cert"\ntls.key = "{self.folder}/key"\n{more}'
        )
        self.spawn([self.path, "serve"], folder)

    def run(self, *words, node="."):
        done = subprocess.run([self.path, *words], cwd=self.folder / node, capture_output=True, text=True)
        if done.returncode:
            raise OSError(f"troika {' '.join(words)}: {done.stdout}{done.stderr}")
        return done.stdout


class Cluster(Troika):
    """The first node leads, and has the clients."""

    HOSTS = {".": HOST, "second": "127.0.0.2", "third": "127.0.0.3"}

    def start(self):
        names, secret = [f"{host}:25000" for host in self.HOSTS.values()], self.folder / "secret"
        secret.touch(0o600)
        secret.write_text(secrets.token_hex())
        for (node, host), name in zip(self.HOSTS.items(), names, strict=True):
            section = f'[cluster]\nnodes = {names}\nadvertise = "{name}"\nlisten = "{name}"\nsecret_file = "{secret}"\n'
            self.serve(self.folder / node, host, section)
        until(lambda: self.answers() and self.is_led_by(names[0]))
        self.first_term = self.statuses()[0]["term"]

    def statuses(self):
        return [json.loads(self.run("cluster", "status", "--json", node=node)) for node in self.HOSTS]

    def is_led_by(self, name):
        with contextlib.suppress(OSError):
            statuses = self.statuses()
            if all(it["leader"] == name for it in statuses):
                return sum(it["is_voter"] for it in statuses[0]["members"]) == len(self.HOSTS)
            self.run("cluster", "lead", name)
        return False


class Rabbitmq(Broker):
    """`path` is the prefix of an installation from conda-forge."""

    is_troika = False

    def start(self):
        at = self.folder
        (at / "plugins").write_text("[rabbitmq_management,rabbitmq_prometheus,rabbitmq_stomp].")
        (at / "rabbitmq.conf").write_text(
            f"log.file.level = warning\nmax_message_size = {MESSAGE_BYTES_MAX}\nlisteners.ssl.default = 5671\n"
            f"ssl_options.certfile = {at}/cert\nssl_options.keyfile = {at}/key\nssl_options.verify = verify_none\n"
            "tcp_listen_options.backlog = 4096\ntcp_listen_options.nodelay = true\n"
            f"stomp.max_frame_size = {MESSAGE_BYTES_MAX}\n"
        )
        env = {
            "HOME": at,
            "LANG": "C.UTF-8",
            "PATH": f"{self.path}/bin:/usr/bin:/bin",
            "RABBITMQ_NODENAME": "rabbit@localhost",
            "RABBITMQ_MNESIA_BASE": at / "data",
            "RABBITMQ_LOG_BASE": at,
            "RABBITMQ_ENABLED_PLUGINS_FILE": at / "plugins",
            "RABBITMQ_CONFIG_FILE": at / "rabbitmq.conf",
            "RABBITMQ_CONF_ENV_FILE": "/dev/null",
        }
        self.spawn([f"{self.path}/bin/epmd", "-address", HOST], at, env)
        self.spawn([f"{self.path}/lib/rabbitmq/sbin/rabbitmq-server"], at, env)
        until(self.answers)
