"""The tables of `logins_tables` for what happens in a directory or a web service while a client is connected."""

import base64
import contextlib
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pika

from logins_ldap import GROUPS, PASSWORD, PEOPLE, Slapd, group, user

# How long a service is away. Nothing is measured by it.
AWAY_S = 0.5
# Its thread stays, because a server ends with the thread that has started it.
LATER = ThreadPoolExecutor(1)


class OpenClient:
    """It has declared the queue `developers`."""

    def __init__(self, broker, login):
        # After a restart of the directory, RabbitMQ refuses logins until its pool has new connections.
        broker.s.until("a login", lambda: broker.amqp(login) == "allowed")
        credentials = pika.PlainCredentials(*login)
        parameters = pika.ConnectionParameters("127.0.0.1", broker.ports["amqp"], "/", credentials)
        self.connection = pika.BlockingConnection(parameters)
        self.channel = self.connection.channel()
        self.channel.queue_declare("developers", durable=True)

    def declare(self, queue):
        try:
            self.channel.queue_declare(queue, durable=True)
        except (pika.exceptions.ChannelClosedByBroker, pika.exceptions.ConnectionClosedByBroker) as closed:
            return {320: "closed", 403: "refused", 541: "error"}.get(closed.reply_code, repr(closed))
        return "allowed"

    def close(self):
        if self.connection.is_open:
            self.connection.close()


def declares(login, event, queue):
    """A connected client declares a queue during an event."""
    def ask(broker):
        with contextlib.closing(OpenClient(broker, login)) as client, event():
            return client.declare(queue)
    return ask


def enters(login, event):
    def ask(broker):
        with event():
            return broker.amqp(login)
    return ask


@contextlib.contextmanager
def between(begin, end):
    begin()
    try:
        yield
    finally:
        end()


@contextlib.contextmanager
def briefly(begin, end):
    begin()
    LATER.submit(time.sleep, AWAY_S)
    ended = LATER.submit(end)
    try:
        yield
    finally:
        ended.result()


class LdapEvents(Slapd):
    """Queries are made as the user, which is RabbitMQ's default. A user may declare the queue of each of its groups."""

    backend = "ldap"
    login = ("ann", PASSWORD)

    def __init__(self, s):
        super().__init__(s)
        self.conf = "\n".join(f"auth_ldap.{line}" for line in [
            "servers.1 = 127.0.0.1", f"port = {self.port}", f"user_dn_pattern = uid=${{username}},{PEOPLE}",
            f'queries.resource_access = {{in_group, "cn=${{name}},{GROUPS}"}}',
        ])
        ann, known, new = self.login, "developers", "shop-users"
        self.rows = [
            ("the directory is down: a login", enters(ann, self.down), "login refused"),
            ("the directory is down: a known right", declares(ann, self.down, known), "allowed"),
            ("it restarts: a new right", declares(ann, self.restarting, new), "refused", "allowed"),
            ("it has restarted: a new right", declares(ann, self.restarted, new), "allowed"),
            ("it is slow: a new right", declares(ann, self.slow, new), "allowed"),
            ("removed from a group: a new right", declares(ann, self.removed, new), "refused"),
            ("added to a group: a new right", declares(ann, self.added, "admins"), "allowed"),
            ("a new password: a login", enters(ann, self.renewed), "login refused"),
            ("a new password: a known right", declares(ann, self.renewed, known), "allowed"),
            ("a new password: a new right", declares(ann, self.renewed, new), "refused", "closed"),
            ("a new password: the failed binds of five connections", self.failed_binds, 5, 1),
        ]

    def modify(self, dn, operation, name, value):
        """The server restarts with the change."""
        self.stop()
        encoded = base64.b64encode(value.encode()).decode()
        ldif = f"dn: {dn}\nchangetype: modify\n{operation}: {name}\n{name}:: {encoded}\n"
        done = subprocess.run(self.command("-T", "modify"), input=ldif, text=True, capture_output=True, check=False)
        self.s.equal(0, done.returncode, f"slapmodify: {done.stderr}")
        self.start()

    def down(self):
        return between(self.stop, self.start)

    def restarting(self):
        return briefly(self.stop, self.start)

    def restarted(self):
        self.stop()
        return between(self.start, lambda: None)

    def slow(self):
        return briefly(*(lambda it=it: self.process.send_signal(it) for it in (signal.SIGSTOP, signal.SIGCONT)))

    def changed(self, dn, name, *changes):
        """Two changes of an attribute, of which the second undoes the first."""
        return between(*(lambda it=it: self.modify(dn, it[0], name, it[1]) for it in changes))

    def removed(self):
        return self.changed(group("shop-users"), "member", ("replace", user("bob")), ("replace", user("ann")))

    def added(self):
        return self.changed(group("admins"), "member", ("add", user("ann")), ("delete", user("ann")))

    def renewed(self):
        return self.changed(user("ann"), "userPassword", ("replace", "new"), ("replace", PASSWORD))

    def failed_binds(self, broker):
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(contextlib.closing(OpenClient(broker, self.login))) for _ in range(5)]
            stack.enter_context(self.renewed())
            for client in clients:
                client.declare("shop-users")
            return self.requests().count(" err=49 ")


class HttpEvents:
    """The service allows everything while its status is 200."""

    backend = "http"

    def __init__(self, _):
        self.status = 200
        service = self

        class Answers(BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(service.status if "username=web" in self.path else 403)
                self.send_header("Content-Length", "5")
                self.send_header("Connection", "close")
                self.end_headers()
                self.wfile.write(b"allow")

            def log_message(self, *_):
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Answers)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        self.conf = "\n".join(f"auth_http.{kind}_path = http://127.0.0.1:{self.server.server_port}/{kind}"
                              for kind in ("user", "vhost", "resource", "topic"))
        web = ("web", "sesame")
        self.rows = [
            ("the service is down: a login", enters(web, self.answering(503)), "login refused"),
            ("the service is down: a known right", declares(web, self.answering(503), "developers"), "allowed"),
            ("it restarts: a new right", declares(web, self.answering(503, briefly), "new"), "refused", "allowed"),
            ("the status 403: a new right", declares(web, self.answering(403), "new"), "refused"),
        ]

    def answering(self, status, how=between):
        return lambda: how(*(lambda it=it: setattr(self, "status", it) for it in (status, 200)))

    def close(self):
        self.server.shutdown()
        self.server.server_close()
