"""stomp.py in ActiveMQ's dialect, while an operator limits its topics and deletes its queues."""

from scenario import run
from stomp_peer import Peer


def hidden_topics(s):
    user, news = s.name("reader"), s.name("news")
    s.operate("user", "add", user, f"--password={user}")
    s.operate("permission", "set", user, ".*", ".*", ".*")
    s.operate("permission", "set-topic", user, "amq.topic", ".*", "^(?!.*secret)")
    sender = Peer(s)
    for wildcard in ("*", ">", "#", f">,/topic/{news}.>.twice"):
        reader = Peer(s, headers={"login": user, "passcode": user})
        reader.subscribe(f"/topic/{news}.{wildcard}")
        for topic in ("secret", "open"):
            sender.send(f"/topic/{news}.{topic}", topic)
        s.equal(["open"], reader.bodies(1), f"the topics of {wildcard}")
        reader.close()
    sender.close()
    s.ok("no wildcard opens a forbidden topic")


def deleted_part(s):
    peer, topic, queue = Peer(s), s.name("/topic/part"), s.name("part")
    peer.subscribe(f"{topic},/queue/{queue}")
    s.operate("queue", "delete", queue)
    for destination in (topic, f"/queue/{queue}"):
        peer.send(destination, destination)
        s.equal([destination], peer.bodies(1), "after the deletion")
    peer.close()
    s.ok("a composite outlasts one of its queues")


run(hidden_topics, deleted_part)
