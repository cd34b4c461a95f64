"""Users with permissions: who may enter a virtual host, what each operation needs, topic permissions, limits, and
the end of a user."""

import pika

from scenario import run

NOBODY = ("", "", "")
EVERYTHING = (".*", ".*", ".*")


class Client:
    """A user of an operator's making, who logs in with its name as password."""

    def __init__(self, s, base):
        self.s, self.name = s, s.name(base)
        s.operate("user", "add", self.name, f"--password={self.name}")

    def permit(self, permissions):
        self.s.operate("permission", "set", self.name, *permissions)

    def open(self):
        return self.s.open(credentials=pika.PlainCredentials(self.name, self.name))

    def refused(self, action, code, text):
        """On a new connection, `action(channel)` must be refused with this text."""
        connection = self.open()
        self.s.closes_channel(connection, code, text, action)
        connection.close()

    def stays_out(self, text):
        try:
            self.open()
        except pika.exceptions.ProbableAccessDeniedError as denied:
            found = str(denied).replace("\\'", "'")
            self.s.check("(530)" in found and text in found, f"expected {text}, found {denied}")
            self.s.ok(f"530 {text}")
            return
        raise AssertionError(f"{self.name} may enter")


def entry(s):
    ann = Client(s, "ann")
    ann.stays_out(f"NOT_ALLOWED - access to vhost '/' refused for user '{ann.name}'")
    ann.permit(NOBODY)
    ann.open().close()
    s.operate("permission", "delete", ann.name)
    ann.stays_out(f"NOT_ALLOWED - access to vhost '/' refused for user '{ann.name}'")


def matrix(s):
    """Each operation without the permission that is checked last, and all of them with every permission."""
    bob, channel = Client(s, "bob"), s.open().channel()
    queue, new, exchange, other = (s.name(name) for name in ("perm-q", "perm-new", "perm-x", "perm-y"))
    channel.queue_declare(queue)
    for name in (exchange, other):
        channel.exchange_declare(name, "direct")
    dead_letters, alternate = {"x-dead-letter-exchange": other}, {"alternate-exchange": other}
    for permissions, right, kind, name, action in (
        (NOBODY, "configure", "queue", new, lambda c: c.queue_declare(new)),
        (NOBODY, "configure", "queue", queue, lambda c: c.queue_declare(queue, passive=True)),
        (NOBODY, "configure", "queue", queue, lambda c: c.queue_delete(queue)),
        (NOBODY, "configure", "exchange", new, lambda c: c.exchange_declare(new)),
        (NOBODY, "configure", "exchange", new, lambda c: c.exchange_delete(new)),
        ((new, "", ""), "read", "queue", new, lambda c: c.queue_declare(new, arguments=dead_letters)),
        ((new, "", new), "write", "exchange", other, lambda c: c.queue_declare(new, arguments=dead_letters)),
        ((new, "", ""), "read", "exchange", new, lambda c: c.exchange_declare(new, arguments=alternate)),
        ((new, "", new), "write", "exchange", other, lambda c: c.exchange_declare(new, arguments=alternate)),
        (NOBODY, "write", "queue", queue, lambda c: c.queue_bind(queue, exchange, "k")),
        (("", queue, ""), "read", "exchange", exchange, lambda c: c.queue_bind(queue, exchange, "k")),
        (("", queue, ""), "read", "exchange", exchange, lambda c: c.queue_unbind(queue, exchange, "k")),
        (NOBODY, "write", "exchange", other, lambda c: c.exchange_bind(other, exchange, "k")),
        (NOBODY, "write", "exchange", exchange, lambda c: c.basic_publish(exchange, "k", b"")),
        (NOBODY, "write", "exchange", "amq.default", lambda c: c.basic_publish("", queue, b"")),
        (NOBODY, "write", "exchange", "missing", lambda c: c.basic_publish("missing", "", b"")),
        (NOBODY, "read", "queue", queue, lambda c: c.basic_get(queue)),
        (NOBODY, "read", "queue", queue, lambda c: c.basic_consume(queue, lambda *_: None)),
        (NOBODY, "read", "queue", queue, lambda c: c.queue_purge(queue)),
    ):
        bob.permit(permissions)
        bob.refused(action, 403, f"ACCESS_REFUSED - {right} access to {kind} '{name}' in vhost '/' refused for user "
                                 f"'{bob.name}'")
    for permissions in ((queue, "", ""), ("", queue, ""), ("", "", queue)):
        bob.permit(permissions)
        s.equal(0, s.ready(bob.open().channel(), queue), "a passive declaration with one permission")
    bob.permit(EVERYTHING)
    permitted = bob.open().channel()
    permitted.queue_declare(new, arguments=dead_letters)
    permitted.queue_bind(new, exchange, "k")
    permitted.basic_publish(exchange, "k", b"permitted")
    s.equal([b"permitted"], s.bodies(permitted, new, 1), "with every permission")
    for name in (queue, new):
        permitted.queue_delete(name)
    for name in (exchange, other):
        permitted.exchange_delete(name)


def topics(s):
    cid, exchange, queue = Client(s, "cid"), s.name("perm-t"), s.name("perm-tq")
    cid.permit(EVERYTHING)
    channel = cid.open().channel()
    channel.exchange_declare(exchange, "topic")
    channel.queue_declare(queue)
    s.operate("permission", "set-topic", cid.name, exchange, "^{username}\\.", "^{username}\\.")
    own, copies = f"{cid.name}.a", pika.BasicProperties(headers={"CC": ["copy"]})
    for right, key, action in (
        ("write", "a", lambda c: c.basic_publish(exchange, "a", b"")),
        ("write", "copy", lambda c: c.basic_publish(exchange, own, b"", copies)),
        ("read", "#", lambda c: c.queue_bind(queue, exchange, "#")),
        ("read", "#", lambda c: c.queue_unbind(queue, exchange, "#")),
    ):
        cid.refused(action, 403, f"ACCESS_REFUSED - {right} access to topic '{key}' in exchange '{exchange}' in vhost "
                                 f"'/' refused for user '{cid.name}'")
    channel = cid.open().channel()
    channel.queue_bind(queue, exchange, own)
    channel.basic_publish(exchange, own, b"own")
    s.equal([b"own"], s.bodies(channel, queue, 1), "a permitted key")
    s.operate("permission", "delete-topic", cid.name)
    channel = cid.open().channel()
    channel.queue_bind(queue, exchange, "a")
    channel.queue_delete(queue)
    channel.exchange_delete(exchange)


def taken(s):
    """A consumer that was attached is cancelled."""
    dan, queue = Client(s, "dan"), s.name("perm-taken")
    dan.permit(EVERYTHING)
    connection, bodies, cancels = dan.open(), [], []
    channel = connection.channel()
    channel.queue_declare(queue)
    channel.add_on_cancel_callback(cancels.append)
    channel.basic_consume(queue, lambda _c, _m, _p, body: bodies.append(body), auto_ack=True)
    dan.permit(NOBODY)
    s.until("basic.cancel", lambda: connection.process_data_events(0.1) or cancels)
    operator = s.open().channel()
    operator.confirm_delivery()
    operator.basic_publish("", queue, b"private")
    s.equal((b"private", []), (operator.basic_get(queue)[2], bodies), "after the permission was taken")
    operator.queue_delete(queue)


def limits(s):
    eve = Client(s, "eve")
    eve.permit(EVERYTHING)
    s.operate("user", "limits", eve.name, "--max-connections=1", "--max-channels=1")
    connection = eve.open()
    eve.stays_out(f"NOT_ALLOWED - connection refused for user '{eve.name}': user connection limit (1) is reached")
    connection.channel()
    try:
        connection.channel()
        raise AssertionError("a second channel was opened")
    except pika.exceptions.ConnectionClosedByBroker as closed:
        text = f"NOT_ALLOWED - number of channels opened for user '{eve.name}' has reached the maximum allowed user " \
               "limit of 1"
        s.equal((530, text), (closed.reply_code, closed.reply_text), "the second channel")
        s.ok(text)
    s.operate("user", "limits", eve.name, "--max-connections=-1", "--max-channels=-1")
    for _ in range(2):
        eve.open().channel()


def end(s):
    flo = Client(s, "flo")
    flo.permit(EVERYTHING)
    connection = flo.open()
    s.operate("user", "delete", flo.name)
    try:
        s.until("the end of the connection", lambda: connection.process_data_events(0.1))
    except pika.exceptions.ConnectionClosedByBroker as closed:
        text = f"CONNECTION_FORCED - user '{flo.name}' is deleted"
        s.equal((320, text), (closed.reply_code, closed.reply_text), "the end")
        s.ok(text)
    try:
        flo.open()
        raise AssertionError("a deleted user logs in")
    except pika.exceptions.ProbableAuthenticationError:
        s.ok("a deleted user cannot log in")


run(entry, matrix, topics, taken, limits, end)
