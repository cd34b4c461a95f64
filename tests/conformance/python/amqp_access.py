"""Logins from another machine. The argument `keys` tells whether a user is configured (needed) or nobody (ignored)."""

import pika

from scenario import run


def logins(s):
    accepted = ["ann:sesame"] if s.args["keys"] == "needed" else []
    for login in ("ann:sesame", "ann:wrong", "guest:guest", "admin:admin"):
        credentials = pika.PlainCredentials(*login.split(":"))
        try:
            s.open(credentials=credentials).close()
            s.check(login in accepted, f"{login} was accepted")
        except pika.exceptions.ProbableAuthenticationError as refused:
            s.check(login not in accepted, f"{login} was refused: {refused}")
        s.ok(login)


run(logins)
