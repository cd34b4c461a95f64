"""Troika's own settings for LDAP, with a real directory: groups, spellings, TLS, and servers that fail."""

import contextlib
import signal
import subprocess

import logins_brokers
from logins_ldap import GROUPS, ODD, PASSWORD, PEOPLE, ROOT, SERVICE, Slapd, group
from scenario import run

RIGHTS = f"""
group_base = "{GROUPS}"
[[logins.ldap.groups]]
name = "Everybody"
tags = ["management"]
permissions = [{{ vhost = "*", configure = "^{{username}}-" }}]
[[logins.ldap.groups]]
name = "admins"
tags = ["administrator"]
[[logins.ldap.groups]]
name = "{group('shop-users').upper()}"
tags = ["monitoring"]
"""
BY_PATTERN = f'user_dn = "uid=${{username}},{PEOPLE}"'
BY_SEARCH = f"""
search_dn = "{SERVICE[0]}"
search_password_file = "@CONF@/password"
user_base = "{ROOT}"
user_filter = "(&(mail=*@example.*)(|(uid=${{username}})(mail=${{username}})(uid=${{ad_user}})))"
"""


@contextlib.contextmanager
def server(s, urls, settings, password=SERVICE[1], timeout_ms=30_000, sections="", **variables):
    text = f"logins.timeout_ms = 90000\n[logins.ldap]\nservers = {urls}\ntimeout_ms = {timeout_ms}\n{settings}{RIGHTS}"
    text += sections
    files = {"troika.toml": text, "password": f"{password}\n"}
    with contextlib.closing(logins_brokers.troika(s, files, **variables)) as broker:
        yield broker.wait()
        s.check("s3cret" not in broker.output(), "a password is in the log")


def check(s, broker, *options):
    """What `troika user check` prints."""
    command = [s.args["troika"], "user", "check", "ann", *options, "--data-dir", broker.dir / "data"]
    done = subprocess.run(command, input=f"{PASSWORD}\n", text=True, capture_output=True, check=False)
    return done.stdout + done.stderr


def groups_and_spellings(s, slapd):
    nested = "group:developers group:everybody group:shop-users group:staff management monitoring"
    for how, url, settings, aliases in [
        ("a pattern and StartTLS", f"ldap://localhost:{slapd.port}", f"{BY_PATTERN}\nstart_tls = true", []),
        ("a search and memberOf", f"ldaps://localhost:{slapd.tls_port}", f"{BY_SEARCH}member_of_attribute = 'memberOf'",
         ["Ann@Example.com", "CORP\\ann"]),
    ]:
        with server(s, [url], f"{settings}\ntls.ca = '{slapd.ca}'") as broker:
            for name in ["ann", "Ann", " ann ", "ａｎｎ", *aliases]:
                s.equal(f"ann {nested}", broker.whoami((name, PASSWORD)), f"{name!r} by {how}")
            s.check(broker.whoami(("carl", PASSWORD)).startswith("Carl administrator "), "the directory's spelling")
            s.equal("bob group:everybody group:staff management", broker.whoami(("bob", PASSWORD)), "another `admins`")
            for name, queue, expected in [("ANN", "ann-1", "allowed"), ("a.n", "ann-1", "refused"),
                                          (ODD, f"{ODD}-1", "allowed"), ("*", "ann-1", "login refused"),
                                          ("ann)(uid=ann", "ann-1", "login refused")]:
                found = broker.amqp((name, PASSWORD), "/", lambda it, q=queue: it.queue_declare(q, durable=True))
                s.equal(expected, found, f"{name!r} by {how}")
            s.equal("login refused", broker.amqp(("ann", "")), "an empty password")
        s.ok(how)


def mistakes(s, slapd):
    plain, secure = f"ldap://localhost:{slapd.port}", f"ldaps://localhost:{slapd.tls_port}"
    for url, settings, password, expected in [
        (secure, BY_PATTERN, "-", "TLS has failed"),
        (plain, f"{BY_PATTERN}\nstart_tls = true\ntls = {{ ca = '{slapd.ca}', server_name = 'other' }}", "-",
         "TLS has failed"),
        (plain, BY_SEARCH, "wrong", "the account for searches"),
    ]:
        with server(s, [url], settings, password) as broker:
            s.equal("login refused", broker.amqp(("ann", PASSWORD)), expected)
            text = check(s, broker)
            s.check(expected in text, f"user check: {text}")
    s.ok("an unknown authority, another name, and a wrong password of the account")


def authority_of_the_system(s, slapd):
    url = f"ldaps://localhost:{slapd.tls_port}"
    with server(s, [url], BY_PATTERN, SSL_CERT_FILE=str(slapd.ca)) as broker:
        s.equal("allowed", broker.amqp(("ann", PASSWORD)), "a login")
    with contextlib.closing(Slapd(s)) as other:
        settings = f"{BY_PATTERN}\ntls.ca = '{other.ca}'"
        with server(s, [url], settings, SSL_CERT_FILE=str(slapd.ca)) as broker:
            s.equal("login refused", broker.amqp(("ann", PASSWORD)), "a login with another authority in tls.ca")
    s.ok("SSL_CERT_FILE counts unless an authority is configured")


def rules_of_activemq(s, slapd):
    rule = "[[activemq.authorization]]\nqueue = 'ann-1'\nadmin = ['developers']\n"
    with server(s, [f"ldap://localhost:{slapd.port}"], BY_PATTERN, sections=rule) as broker:
        for queue, expected in [("ann-1", "may configure"), ("ann-2", "may not configure")]:
            text = check(s, broker, "--queue", queue)
            s.check("activemq: " in text and expected in text, f"user check: {text}")
    s.ok("user check with ActiveMQ's rules")


def failing_servers(s, first):
    with contextlib.closing(Slapd(s)) as second:
        urls = [f"ldap://127.0.0.1:{it.port}" for it in (first, second)]
        with server(s, urls, BY_SEARCH, timeout_ms=2000) as broker:
            def logs_in():
                return broker.amqp(("ann", PASSWORD)) == "allowed"

            s.until("a login", logs_in)
            first.process.send_signal(signal.SIGSTOP)
            s.until("a login while the first server hangs", logs_in)
            first.stop()
            second.stop()
            s.check(not logs_in(), "a login without a server")
            first.start()
            s.until("a login after its start", logs_in)
    s.ok("servers that hang, end and return")


def directory(s):
    with contextlib.closing(Slapd(s)) as slapd:
        for part in (groups_and_spellings, mistakes, authority_of_the_system, rules_of_activemq, failing_servers):
            part(s, slapd)


run(directory)
