"""Fills the server's memory until publishers are told to rest, and empties it again when told to.

It says READY when the alarm is there to stay, and ends when everything it published has come back. To be run with a
memory limit of the server that a few tens of megabytes exceed, beside other load.
"""

import select
import struct
import sys
import time

from scenario import run

BODY_BYTES = 20_000
# An alarm that is over sooner was about memory that the server has given back meanwhile.
STAYS_S = 3
# Far more than the limit; an alarm that never comes is noticed here.
PUBLISHED_MAX = 10_000
# The sockets hold so many messages. The server does not read under an alarm, so one more could block the write.
UNREAD_MAX = 10


def body(number):
    return struct.pack(">I", number) * (BODY_BYTES // 4)


def watched(s):
    """A connection, and the list of what it is told about alarms."""
    told = []
    connection = s.open()
    connection.add_on_connection_blocked_callback(lambda c, frame: told.append(frame.method.reason))
    connection.add_on_connection_unblocked_callback(lambda c, frame: told.append("over"))
    return connection, told


class Hog:
    """Publishes to a queue without consumers whenever it is not blocked."""

    def __init__(self, s, queue, **flags):
        self.s, self.queue = s, queue
        self.connection, self.told = watched(s)
        self.channel, self.counting = self.connection.channel(), s.open().channel()
        self.channel.queue_declare(queue, durable=False, **flags)
        self.published = self.stored = 0

    def is_blocked(self):
        return self.told[-1:] not in ([], ["over"])

    def publish(self):
        self.s.check(self.published < PUBLISHED_MAX, "the alarm never came")
        self.channel.basic_publish("", self.queue, body(self.published))
        self.published += 1

    def step(self):
        self.connection.process_data_events(0.1 if self.is_blocked() else 0)
        if self.is_blocked():
            return
        if self.published - self.stored < UNREAD_MAX:
            self.publish()
        else:
            self.stored = self.s.ready(self.counting, self.queue)

    def fill(self):
        """Returns when the alarm has stayed."""
        alarms, since = 0, time.monotonic()
        while not self.is_blocked() or time.monotonic() < since + STAYS_S:
            self.step()
            if len(self.told) != alarms:
                alarms, since = len(self.told), time.monotonic()
        self.s.equal(["low on memory", "over"] * (alarms // 2) + ["low on memory"], self.told, "connection.blocked")


def fill_and_empty(s):
    hog = Hog(s, s.name("hog"))
    hog.fill()
    print("READY", flush=True)
    while not select.select([sys.stdin], [], [], 0)[0]:
        hog.step()
    consumer = s.open()
    drain = consumer.channel()
    drain.basic_qos(prefetch_count=50)
    seen = []

    def take(channel, method, properties, content):
        seen.append(struct.unpack(">I", content[:4])[0])
        channel.basic_ack(method.delivery_tag)

    drain.basic_consume(hog.queue, take)
    # What was blocked on its way arrives when the alarm is over.
    s.until(
        "everything has come, and connection.unblocked",
        lambda: consumer.process_data_events(0.02)
        or hog.connection.process_data_events(0)
        or len(seen) >= hog.published and not hog.is_blocked(),
        lambda: min(len(seen), hog.published),
    )
    s.equal(list(range(hog.published)), seen, "in order and once")
    consumer.close()
    hog.connection.close()


if __name__ == "__main__":
    run(fill_and_empty)
