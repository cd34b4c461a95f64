"""After a conversation of all three protocols, the server's own numbers must agree with it.

pika sends to a queue, from which a JMS client receives, and to a topic of RocketMQ.
"""

import json
import sys

import matrix
from matrix import COUNT, TAG
from scenario import run


def main(s):
    connection = s.open()
    channel = connection.channel()
    queue, topic = s.name("matrix-örders-🙂"), s.name("MatrixTopic")
    matrix.send(s, channel, "", queue)
    matrix.send(s, channel, topic, TAG)
    channel.basic_publish("amq.direct", "nowhere", b"")
    agrees(s, "queues", queue, published=COUNT, delivered=COUNT, acknowledged=COUNT, ready=0, unacknowledged=0)
    # The topic was created by a first message.
    agrees(s, "topics", topic, published=COUNT + 1, messages=COUNT + 1)
    agrees(s, "exchanges", "", published=COUNT, unroutable=0)
    agrees(s, "exchanges", "amq.direct", published=1, unroutable=1)
    sent = 2 * COUNT
    agrees(s, "channels", 1, key="number", published=sent + 1, confirmed=sent + 1, dropped=1, confirms=True)
    agrees(s, "connections", "AMQP", key="protocol", published=sent + 1, delivered=0, user="guest")
    connection.close()


def agrees(s, objects, name, key="name", **expected):
    """Waits until the row of this name has the expected values."""
    found = {}

    def holds():
        print("LIST", objects, flush=True)
        rows = [row for row in json.loads(sys.stdin.readline()) if row[key] == name]
        found.clear()
        found.update({field: rows[0][field] for field in expected} if rows else {})
        return found == expected

    try:
        s.until(f"{objects} {name!r}: {expected}", holds)
    except AssertionError as late:
        raise AssertionError(f"{late}, but {found}") from None
    s.ok(f"{objects} {name}")


run(main)
