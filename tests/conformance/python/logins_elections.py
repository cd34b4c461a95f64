"""pika's connections outlast a handover and a kill, whichever backend has admitted them, and keep all their checks."""

import contextlib
import json
import subprocess
import uuid

import pika

from logins_http import HttpBackend
from logins_ldap import GROUPS, PASSWORD, PEOPLE, Slapd
from logins_nodes import OPERATOR, connect, reload, start_cluster
from logins_oauth import OauthBackend, token
from scenario import run

# A worker that is starved for a third of it during an election loses its clients.
TIMEOUT_MS = 9000
SCOPES = "configure:%2F/allowed.* read:%2F/allowed.* write:%2F/amq.default"
# Each new name that it allows costs a search as the user, so the node of the connection needs the password.
QUERY = """{'and', [{'not', {match, "${name}", "^refused"}},
                    {'or', [{exists, "cn=${name},GROUPS"}, {exists, "GROUPS"}]}]}"""
# By the user and the backend that lists show. `hanna` is a stored user, whose password the service checks.
LOGINS = {
    ("olga", "oauth"): ("any", token(SCOPES, user="olga")),
    ("lena", "ldap"): ("lena", PASSWORD),
    ("hugo", "http"): ("hugo", HttpBackend.login[1]),
    ("hanna", "http"): HttpBackend.login,
}


class Service(HttpBackend):
    """Its users have the names that begin with `allowed.`, unless those are in `revoked`."""

    def __init__(self, s):
        super().__init__(s)
        self.revoked = set()

    def answer(self, kind, asked):
        if kind == "user":
            is_allowed = asked.get("password") == self.login[1]
        else:
            name = asked.get("name", "amq.default")
            is_allowed = name.startswith(("allowed.", "amq.default")) and name not in self.revoked
        return "allow" if is_allowed else "deny"


def settings(directory, service):
    return f"""
[logins]
backends = ["internal", "oauth", "ldap", "http+internal", "http"]
cache_ms = 1000
{OauthBackend.settings}
[logins.ldap]
servers = ["ldap://127.0.0.1:{directory.port}"]
user_dn = "uid=${{username}},{PEOPLE}"
resource_query = '''{QUERY.replace("GROUPS", GROUPS)}'''
{service.settings}"""


def may_declare(connection, name):
    channel = connection.channel()
    try:
        channel.queue_declare(name, exclusive=True)
    except pika.exceptions.ChannelClosedByBroker as closed:
        assert closed.reply_code == 403, closed
        return False
    channel.close()
    return True


def end_of(connection):
    """The reason with which the server has closed it, or `None`."""
    try:
        connection.channel().close()
    except pika.exceptions.ConnectionClosedByBroker as closed:
        return closed.reply_text
    return None


class Clients:
    """One connection of each user at each of some nodes, with a queue of its own."""

    def __init__(self, s, nodes):
        self.s, self.of = s, {}
        for node in nodes:
            for (user, _), login in LOGINS.items():
                channel = connect(node, login).channel()
                channel.confirm_delivery()
                channel.queue_declare(f"allowed.{user}.{node.host}", exclusive=True)
                self.of[user, node.host] = channel

    def work(self, when):
        for (user, host), channel in self.of.items():
            queue = f"allowed.{user}.{host}"
            channel.basic_publish("", queue, when, mandatory=True)
            self.s.equal([when.encode()], self.s.bodies(channel, queue, 1), f"the messages of {user} at {host}")
            found = [may_declare(channel.connection, f"{start}.{uuid.uuid4()}") for start in ("allowed", "refused")]
            self.s.equal([True, user == "hanna"], found, f"new names of {user} at {host} {when}")
        self.s.ok(f"messages and new rights {when}")


def listed(node):
    rows = node.json("list", "connections")
    return sorted((it["id"], it["user"], it.get("backend"), it["outlasts_elections"]) for it in rows)


def leader_among(s, nodes):
    def leaders():
        return [it for it in nodes if it.http("/health/leader", port="metrics")[0] == 200]

    s.until("a leader", leaders)
    return leaders()[0]


def outlasts(leader, node, login):
    """Whether a new connection at this node would."""
    before = listed(leader)
    with connect(node, login) as connection:
        connection.channel()
        return [row[3] for row in listed(leader) if row not in before] == [True]


def revoked_right(s, channel, service):
    name = "allowed.revoked"
    s.check(may_declare(channel.connection, name), "the right is missing")
    service.revoked.add(name)
    s.until("the end of the right", lambda: not may_declare(channel.connection, name))
    s.ok("a right is revoked after the elections")


def new_tokens(s, first, second):
    first.update_secret(token(f"{SCOPES} configure:%2F/refused.wider", user="olga"), "wider")
    s.check(may_declare(first, "refused.wider"), "the new token gives no new right")
    first.update_secret(token("read:%2F/allowed.*", user="olga"), "narrower")
    s.check(not may_declare(first, "allowed.narrower"), "the old token still counts")
    for connection, secret in [(first, token(user="ann")), (second, token(user="olga", secret=b"forged"))]:
        with contextlib.suppress(pika.exceptions.ConnectionClosedByBroker):
            connection.update_secret(secret, "wrong")
        s.check(connection.is_closed, "a wrong token is taken")
    s.ok("new tokens after the elections")


def expiry(s, connection):
    reasons = []
    s.until("the end of the token", lambda: reasons.append(end_of(connection)) or reasons[-1])
    s.check("credential expired" in reasons[-1], reasons[-1])
    s.ok("a token expires after the elections")


def changed_settings(s, clients, leader, follower):
    """The last section of the settings is that of the service."""
    change, login = "connect_timeout_ms = 600000\n[cluster]", LOGINS["hugo", "http"]
    reload(s, leader, leader.settings.replace("[cluster]", change))
    for (user, _), channel in clients.of.items():
        if user in ("hugo", "hanna"):
            s.until(f"the end of {user}", lambda channel=channel: end_of(channel.connection))
    s.equal([None] * 2, [end_of(clients.of["lena", it.host].connection) for it in (leader, follower)], "others")
    s.until("the end in the list", lambda: {row[1] for row in listed(leader)} == {"lena"})
    s.equal([True, False], [outlasts(leader, it, login) for it in (leader, follower)], "with other settings")
    reload(s, follower, follower.settings.replace("[cluster]", change))
    s.until("the same settings", lambda: outlasts(leader, follower, login))

    connection = connect(follower, login)
    connection.channel()
    reload(s, follower, follower.settings.replace(change, "[cluster]"))
    s.until("the end at the follower", lambda: end_of(connection))
    s.ok("a reload of the leader, or of the client's node, ends the connections of a changed backend")


def files(s, nodes, leader):
    for node in nodes:
        node.stop()
    secrets = [password.split()[0] for _, password in LOGINS.values()]
    for path in (path for node in nodes for path in node.dir.rglob("*") if path.is_file()):
        s.check(not any(secret.encode() in path.read_bytes() for secret in secrets), f"a password is in {path}")
    changes = [json.loads(line) for line in (leader.dir / "audit").read_text().splitlines()]
    authors = {(it.get("user"), it.get("backend")) for it in changes if "audited" in json.dumps(it)}
    s.equal(set(LOGINS), authors, "the authors in the audit log of the last leader")
    s.ok("the audit log names the backends, and no file has a password")


def elections(s):
    subprocess.run([s.args["troika"], "certificates", s.args["tls"], "--client", "ann"], check=True,
                   capture_output=True)
    with contextlib.closing(Slapd(s)) as directory, contextlib.closing(Service(s)) as service:
        nodes = start_cluster(s, settings(directory, service), TIMEOUT_MS)
        s.until("three voters", lambda: "any one node can fail" in nodes[0].troika("cluster", "status")[1])
        first = leader_among(s, nodes)
        follower, second = (it for it in nodes if it is not first)
        s.until("the workers", lambda: all(outlasts(first, it, OPERATOR) for it in (first, follower)))
        s.until("no connection", lambda: not listed(first))
        clients = Clients(s, [first, follower])
        clients.work("at first")
        before = listed(first)
        s.equal(sorted([(*it, True) for it in LOGINS] * 2), sorted(row[1:] for row in before), "the connections")

        s.until("the handover", lambda: first.troika("cluster", "lead", second.json("cluster", "status")["name"]) and
                second.http("/health/leader", port="metrics")[0] == 200)
        clients.work("after a handover")
        s.equal(before, listed(second), "the connections at the second leader")

        # On a slow machine it expires before the kill, and then proves less.
        expiring = connect(follower, ("any", token(SCOPES, seconds=TIMEOUT_MS // 1000 + 3, user="otto")))
        expiring.channel()
        second.process.kill()
        second.process.wait()
        leader = leader_among(s, [first, follower])
        searches = directory.requests().count("SRCH base=\"cn=allowed.")
        clients.work("after a kill")
        s.equal(searches + 2, directory.requests().count("SRCH base=\"cn=allowed."), "the searches for new names")
        s.equal(before, [row for row in listed(leader) if row[1] != "otto"], "the connections at the third leader")
        for (user, host), channel in clients.of.items():
            channel.queue_declare(f"allowed.audited.{user}.{host}", durable=True)

        revoked_right(s, clients.of["hugo", follower.host], service)
        new_tokens(s, *(clients.of.pop(("olga", it.host)).connection for it in (follower, first)))
        expiry(s, expiring)
        changed_settings(s, clients, leader, follower if leader is first else first)
        files(s, nodes, leader)


run(elections)
