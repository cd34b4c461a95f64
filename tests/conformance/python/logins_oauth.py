"""Tokens for the backend `oauth`, signed with a shared secret. `token_provider.js` has a real provider."""

import base64
import hmac
import json
import time

SECRET = b"a secret of the scenarios, and of nobody else"
ALL = "configure:*/*/* write:*/*/* read:*/*/*"


def token(scopes=ALL, seconds=3600, user="ann", padding=0, secret=SECRET):
    def encoded(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")

    claims = {"sub": user, "aud": "troika", "exp": int(time.time()) + seconds, "groups": "x" * padding,
              "scope": [f"troika.{scope}" for scope in scopes.split()]}
    signed = b".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "HS256"}, claims))
    return (signed + b"." + encoded(hmac.digest(secret, signed, "sha256"))).decode()


class OauthBackend:
    """See `logins` for what a backend has."""

    name = "oauth"
    user = "olga"
    settings = f'[logins.oauth]\naudience = "troika"\nsecret = "{SECRET.decode()}"\n'

    def __init__(self, _):
        scopes = " ".join(["tag:management", "write:%2F/amq.topic/allowed.*", "read:%2F/amq.topic/allowed.*",
                           *(f"{action}:%2F/allowed.*/*" for action in ("configure", "write", "read"))])
        self.login = ("any", token(scopes, user=self.user, padding=7000))
        self.wrong = ("any", token(scopes, user=self.user, secret=b"forged"))

    def close(self):
        pass
