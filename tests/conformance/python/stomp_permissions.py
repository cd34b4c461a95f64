"""stomp.py in ActiveMQ's dialect, while an operator limits its topics and deletes its queues."""

import re

from scenario import run
from stomp_peer import Peer


def add_reader(s, name, topics="^(?!.*secret)"):
    """Returns the login of a user who may do everything, but read only these topics."""
    user = s.name(name)
    s.operate("user", "add", user, f"--password={user}")
    s.operate("permission", "set", user, ".*", ".*", ".*")
    s.operate("permission", "set-topic", user, "amq.topic", ".*", topics)
    return {"login": user, "passcode": user}


def hidden_topics(s):
    login, news, sender = add_reader(s, "reader"), s.name("news"), Peer(s)
    for wildcard in ("*", ">", "#", f">,/topic/{news}.>.twice"):
        reader = Peer(s, headers=login)
        reader.subscribe(f"/topic/{news}.{wildcard}")
        for topic in ("secret", "open"):
            sender.send(f"/topic/{news}.{topic}", topic)
        s.equal(["open"], reader.bodies(1), f"the topics of {wildcard}")
        reader.close()
    sender.close()
    s.ok("no wildcard opens a forbidden topic")


def excluded_words(s):
    sender = Peer(s)
    for number, (word, wanted) in enumerate([
        (r"(?!\w*[a-z])", ["7"]),
        (r"[^a-z]+$", ["7"]),
        (r"(?![a-z%])", ["7"]),
        (r"[!-9]$", ["7"]),
        (r"(7|\W)$", ["7"]),
        (r"#$", ["secret", "7"]),
        (r"(7|#)$", ["secret", "7"]),
    ]):
        news = s.name(f"words{number}")
        reader = Peer(s, headers=add_reader(s, f"reader{number}", rf"{re.escape(news)}\.{word}"))
        reader.subscribe(f"/topic/{news}.>")
        for topic in ("secret", "7"):
            sender.send(f"/topic/{news}.{topic}", topic)
        s.equal(wanted, reader.bodies(len(wanted)), f"the topics that {word} permits")
        reader.close()
    sender.close()
    s.ok("only a permission that names a wildcard opens all its topics")


def two_wildcards(s):
    sender = Peer(s)
    for number, (words, wanted) in enumerate([
        (r"\*\.(?!secret)", ["secret.a", "a.a"]),
        (r"(?!secret)[^.]+\.#$", ["a.secret", "a.a"]),
        (r"\*\.#$", ["secret.a", "a.secret", "a.a"]),
    ]):
        news = s.name(f"pair{number}")
        reader = Peer(s, headers=add_reader(s, f"second{number}", rf"{re.escape(news)}\.{words}"))
        reader.subscribe(f"/topic/{news}.*.>")
        for topic in ("secret.a", "a.secret", "a.a"):
            sender.send(f"/topic/{news}.{topic}", topic)
        s.equal(wanted, reader.bodies(len(wanted)), f"the topics that {words} permits")
        reader.close()
    sender.close()
    s.ok("a named wildcard opens no other one")


def foreign_subscription(s):
    login, news = add_reader(s, "stranger"), s.name("kept")
    client, durable = {"client-id": news}, {"activemq.subscriptionName": "all"}
    owner = Peer(s, headers=client)
    owner.subscribe(f"/topic/{news}.*", durable)
    owner.close()
    stranger = Peer(s, headers={**client, **login})
    stranger.subscribe(f"/topic/{news}.*", durable)
    sender = Peer(s)
    sender.send(f"/topic/{news}.secret", "secret", {"persistent": "true"})
    s.check("another user's subscription" in stranger.answer("ERROR").headers["message"], "the stranger is told")
    stranger.close()
    owner = Peer(s, headers=client)
    owner.subscribe(f"/topic/{news}.*", durable)
    s.equal(["secret"], owner.bodies(1), "the owner's message")
    for peer in (owner, sender):
        peer.close()
    s.ok("a forbidden message stays in another user's subscription")


def lost_right(s):
    login, queue = add_reader(s, "revoked"), s.name("returning")
    reader, sender = Peer(s, headers=login), Peer(s)
    reader.subscribe(f"/queue/{queue}")
    s.operate("queue", "delete", queue)
    s.operate("permission", "set", login["login"], "", "", "")
    sender.send(f"/queue/{queue}", "again")
    s.check("not authorized to read from" in reader.answer("ERROR").headers["message"], "the reader is told")
    for peer in (reader, sender):
        peer.close()
    s.ok("a subscriber is told if its queue returns after its right is gone")


def deleted_part(s):
    peer, topic, queue = Peer(s), s.name("/topic/part"), s.name("part")
    peer.subscribe(f"{topic},/queue/{queue}")
    s.operate("queue", "delete", queue)
    for destination in (topic, f"/queue/{queue}"):
        peer.send(destination, destination)
        s.equal([destination], peer.bodies(1), "after the deletion")
    peer.close()
    s.ok("a composite outlasts one of its queues")


run(hidden_topics, excluded_words, two_wildcards, foreign_subscription, lost_right, deleted_part)
