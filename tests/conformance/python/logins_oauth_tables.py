"""The table of `logins_tables` for OAuth 2."""

import base64
import hmac
import json
import subprocess
import tempfile
import time
from pathlib import Path

from logins_ldap_tables import declares, enters, publishes, whoami

ALL = "rabbitmq.configure:*/* rabbitmq.write:*/* rabbitmq.read:*/*"


def encoded(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=")


class OauthByKeys:
    """Static keys, two resource servers, and scopes in all their places."""

    backend = "oauth2"

    def __init__(self, _):
        self.dir = tempfile.TemporaryDirectory()
        for name in ("key", "other"):
            self.openssl("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=provider",
                         "-keyout", name, "-out", f"{name}-certificate.pem")
        self.openssl("pkey", "-in", "key", "-pubout", "-out", "public.pem")
        self.conf = f"""
auth_oauth2.resource_server_id = rabbitmq
auth_oauth2.resource_server_type = broker
auth_oauth2.signing_keys.k = {self.dir.name}/public.pem
auth_oauth2.default_key = k
auth_oauth2.additional_scopes_key = extra realm_access.roles
auth_oauth2.preferred_username_claims.1 = email
auth_oauth2.preferred_username_claims.2 = sub
auth_oauth2.scope_aliases.watcher = rabbitmq.tag:monitoring rabbitmq.read:*/*
auth_oauth2.scope_aliases.1.alias = api://shop.all
auth_oauth2.scope_aliases.1.scope = rabbitmq.configure:shop/*
auth_oauth2.resource_servers.billing.scope_prefix = b:
auth_oauth2.resource_servers.billing.oauth_provider_id = other
auth_oauth2.oauth_providers.other.signing_keys.k = {self.dir.name}/other-certificate.pem
auth_oauth2.oauth_providers.other.algorithms.1 = RS512"""
        self.rows = [*self.validity(), *self.scopes(), *self.renewals()]

    def openssl(self, *words, data=None):
        return subprocess.check_output(["openssl", *words], cwd=self.dir.name, input=data, stderr=subprocess.DEVNULL)

    def token(self, scope=ALL, alg="RS256", key="key", kid="k", **changes):
        claims = {"sub": "ann", "aud": "rabbitmq", "exp": int(time.time()) + 3600, "scope": scope, **changes}
        parts = [{"alg": alg, "kid": kid}, claims]
        parts = [{name: value for name, value in part.items() if value is not None} for part in parts]
        signed = b".".join(encoded(json.dumps(part).encode()) for part in parts)
        if alg == "none":
            signature = b""
        elif alg == "HS256":
            signature = hmac.digest(Path(self.dir.name, "public.pem").read_bytes(), signed, "sha256")
        else:
            signature = self.openssl("dgst", f"-sha{alg[2:]}", "-sign", key, data=signed)
        return (signed + b"." + encoded(signature)).decode()

    def validity(self):
        def logs_in(**claims):
            return enters("any", password=self.token(**claims))

        billing = {"aud": "billing", "scope": "b:read:*/*", "key": "other"}
        return [
            ("a token", logs_in(), "allowed"),
            ("no key id", logs_in(kid=None), "allowed"),
            ("an unknown key id", logs_in(kid="x"), "login refused"),
            ("another key", logs_in(key="other"), "login refused"),
            ("no signature", logs_in(alg="none"), "login refused"),
            ("the public key as a secret", logs_in(alg="HS256"), "login refused"),
            ("expired", logs_in(exp=int(time.time()) - 1), "login refused"),
            ("not valid yet", logs_in(nbf=int(time.time()) + 3000), "allowed", "login refused"),
            ("another audience", logs_in(aud="other"), "login refused"),
            ("no audience", logs_in(aud=None), "login refused"),
            ("one of its audiences", logs_in(aud=["other", "rabbitmq"]), "allowed"),
            ("two resource servers", logs_in(aud=["billing", "rabbitmq"]), "login refused"),
            ("the second resource server", logs_in(alg="RS512", **billing), "allowed"),
            ("an algorithm that it does not allow", logs_in(**billing), "login refused"),
            ("the key of the first", logs_in(**{**billing, "alg": "RS512", "key": "key"}), "login refused"),
            ("a password", enters("any", password="sesame"), "login refused"),
        ]

    def scopes(self):
        def has(scope, ask, **claims):
            """`ask` is for a user with a password, whom the token replaces."""
            login = ("any", self.token(" ".join(f"rabbitmq.{one}" for one in scope.split()), **claims))
            return lambda broker: ask(WithLogin(broker, login))

        def claims(ask, **claims):
            login = ("any", self.token(**{"scope": None, **claims}))
            return lambda broker: ask(WithLogin(broker, login))

        def detail(location, *actions, kind="broker"):
            return [{"type": kind, "locations": [location], "actions": actions}]

        shop, who, topic = enters("", "shop"), whoami(""), publishes("", "amq.topic", "eu.new")
        return [
            ("no scope", has("", enters("")), "vhost refused"),
            ("only a tag", has("tag:administrator", enters("")), "vhost refused"),
            ("another virtual host", has("read:%2F/*", shop), "vhost refused"),
            ("any right admits", has("read:sh*/q", shop), "allowed"),
            ("a wildcard", has("configure:%2F/a*-*z", declares("", "a1-2z")), "allowed"),
            ("it must match to the end", has("configure:%2F/a*z", declares("", "az1")), "refused"),
            ("its end occurs twice", has("configure:%2F/*-q", declares("", "a-q-q")), "refused", "allowed"),
            ("an escaped star", has("configure:%2F/a%2A", declares("", "ab")), "refused"),
            ("another action", has("read:*/* write:*/*", declares("", "q")), "refused"),
            ("too many parts", has("read:*/* configure:*/*/*/*", declares("", "q")), "refused"),
            ("a claim", has("configure:*/{sub}-*", declares("", "ann-1")), "allowed"),
            ("another's name", has("configure:*/{sub}-*", declares("", "bob-1")), "refused"),
            ("a claim with a star", has("configure:*/{sub}-*", declares("", "bob-1"), sub="*"), "allowed", "refused"),
            ("the default exchange", has("write:*/amq.default", publishes("", "", "q")), "allowed"),
            ("a topic", has("write:*/amq.topic/eu.*", topic), "allowed"),
            ("another topic", has("write:*/amq.topic/us.*", topic), "refused"),
            ("a topic without a third part", has("write:*/*", topic), "refused"),
            ("tags", has("tag:management tag:policymaker", who, email="a@b"), "a@b management policymaker"),
            ("no tag", has("read:*/*", who), "401"),
            ("another prefix", claims(shop, scope="other.read:*/* read:*/*"), "vhost refused"),
            ("a list", claims(shop, scope=["openid", "rabbitmq.read:*/*"]), "allowed"),
            ("an alias", claims(who, scope="watcher"), "ann monitoring"),
            ("an alias with a dot, in a role", claims(shop, realm_access={"roles": ["api://shop.all"]}), "allowed"),
            ("scopes by resource server", claims(shop, extra={"rabbitmq": ["read:*/*"]}), "allowed"),
            ("those of another", claims(shop, extra={"other": ["read:*/*"]}), "vhost refused"),
            ("Keycloak's", claims(shop, authorization={"permissions": [{"scopes": ["rabbitmq.read:*/*"]}]}), "allowed"),
            ("details", claims(shop, authorization_details=detail("cluster:rabbit*/vhost:shop", "read")), "allowed"),
            ("a tag", claims(who, authorization_details=detail("cluster:rabbitmq", "management")), "ann management"),
            ("their cluster", claims(shop, authorization_details=detail("cluster:other", "read")), "vhost refused"),
            ("their type", claims(shop, authorization_details=detail("cluster:*", "read", kind="x")), "vhost refused"),
        ]

    def renewals(self):
        def renews(**claims):
            first, new = self.token(), self.token(**claims)

            def action(channel):
                channel.connection.update_secret(new, "renewal")
                channel.queue_declare("renewed", durable=True)

            return lambda broker: broker.amqp(("any", first), "/", action).partition(" (host=")[0]

        refused = "ConnectionClosedByBroker: (530) 'NOT_ALLOWED - New secret was refused by one of the backends'"
        return [
            ("a renewal", renews(), "allowed"),
            ("a narrower one", renews(scope="rabbitmq.read:*/*"), "refused"),
            ("another user's", renews(sub="bob"), refused),
            ("a forged one", renews(key="other"), refused),
        ]

    def close(self):
        self.dir.cleanup()


class WithLogin:
    """A broker whose clients all have one login."""

    def __init__(self, broker, login):
        self.amqp = lambda _, *rest: broker.amqp(login, *rest)
        self.whoami = lambda _: broker.whoami(login)
