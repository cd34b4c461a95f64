"""What must hold beside others and over restarts: a confirmed message is never deleted with an "empty" queue,
only messages that were delivered come as redelivered, and priorities stay.
"""

import sys
import threading
import time

import pika

from scenario import run

MESSAGES = 200
BACKLOG = 5000
PRIORITIES = 1000
# How far the marks can run ahead of three deliveries.
AHEAD_MAX = 16
PERSISTENT = pika.BasicProperties(delivery_mode=2)


def deleted_if_empty(s):
    """One client deletes the queue whenever it is empty, one consumes, one publishes with confirms."""
    race = s.name("race")
    consumed, done = set(), threading.Event()

    def clean():
        connection = s.open()
        channel = connection.channel()
        while not done.is_set():
            try:
                channel.queue_delete(race, if_empty=True)
            except pika.exceptions.ChannelClosedByBroker:
                channel = connection.channel()
            time.sleep(0.001)
        connection.close()

    def consume():
        connection = s.open()
        channel = connection.channel()
        is_empty_at_the_end = False
        while not is_empty_at_the_end:
            is_done = done.is_set()
            try:
                body = channel.basic_get(race, auto_ack=True)[2]
            except pika.exceptions.ChannelClosedByBroker:
                channel, body = connection.channel(), None
            if body is None:
                is_empty_at_the_end = is_done
                time.sleep(0.003)
            else:
                consumed.add(int(body))
        connection.close()

    threads = [threading.Thread(target=work) for work in (clean, consume)]
    for thread in threads:
        thread.start()
    connection = s.open()
    channel = connection.channel()
    channel.confirm_delivery()
    for number in range(MESSAGES):
        is_confirmed = False
        while not is_confirmed:
            try:
                channel.basic_publish("", race, str(number), PERSISTENT, mandatory=True)
                is_confirmed = True
            except pika.exceptions.UnroutableError:
                channel.queue_declare(race, durable=True)
    done.set()
    for thread in threads:
        thread.join()
    connection.close()
    s.equal([], sorted(set(range(MESSAGES)) - consumed), "confirmed and never consumed")
    s.ok("no confirmed message goes with an empty queue")


def restarted(how):
    print(how, flush=True)
    if sys.stdin.readline().strip() != "RESTARTED":
        raise AssertionError("the server was not restarted")


def fill(connection, queue, bodies):
    """Stores messages with one sync for all."""
    channel = connection.channel()
    channel.tx_select()
    for body in bodies:
        channel.basic_publish("", queue, body, PERSISTENT)
    channel.tx_commit()
    channel.close()


def redelivered(s):
    """How many of the messages that wait come as redelivered, after one of them was delivered."""
    for how, marked_max in (("STOP ME", 1), ("KILL ME", 1)):
        queue = s.name("backlog" + how[:4])
        connection = s.open()
        channel = connection.channel()
        channel.queue_declare(queue, durable=True)
        fill(connection, queue, map(str, range(BACKLOG)))
        held = channel.basic_get(queue)[0]
        s.check(not held.redelivered, "a new message is not redelivered")
        restarted(how)
        connection = s.open()
        channel = connection.channel()
        marked = []
        for number, (method, _, body) in enumerate(s.consumed(channel, queue, BACKLOG)):
            s.equal(number, int(body), "the order stays")
            if method.redelivered:
                marked.append(number)
        connection.close()
        s.check(marked[:1] == [0], "the delivered message comes as redelivered")
        s.check(len(marked) <= marked_max, f"{len(marked)} come as redelivered after {how}")
        s.ok(f"{how}: {len(marked)} of {BACKLOG} redelivered")


def priorities(s):
    """After a kill, messages come by priority as before, and the delivered ones as redelivered."""
    queue = s.name("priorities")
    channel = s.open().channel()
    channel.queue_declare(queue, durable=True, arguments={"x-max-priority": 9})
    properties = [pika.BasicProperties(delivery_mode=2, priority=priority) for priority in range(10)]
    s.publish_confirmed("", [(queue, str(number), properties[number % 10]) for number in range(PRIORITIES)])
    expected = sorted(range(PRIORITIES), key=lambda number: (-(number % 10), number))
    for number in expected[:3]:
        s.equal(str(number).encode(), channel.basic_get(queue)[2], "the highest priority first")
    restarted("KILL ME")
    connection = s.open()
    channel = connection.channel()
    found = s.consumed(channel, queue, PRIORITIES)
    s.equal(expected, [int(body) for _, _, body in found], "order")
    marked = [int(body) for method, _, body in found if method.redelivered]
    # After quick deliveries, some messages that were next in line are marked, too.
    s.equal(expected[:len(marked)], marked, "redelivered")
    s.check(3 <= len(marked) <= 3 + AHEAD_MAX, f"{len(marked)} come as redelivered")
    connection.close()
    s.ok("priorities survive a kill")


def rejected_before_a_stop(s):
    """Messages that are rejected right before a stop are dead letters after it, also if the server must read
    them from disk first."""
    dead, work = s.name("dead"), s.name("work")
    connection = s.open()
    channel = connection.channel()
    channel.queue_declare(dead, durable=True)
    arguments = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead}
    channel.queue_declare(work, durable=True, arguments=arguments)
    fill(connection, work, (f"{number:04}" * 500 for number in range(BACKLOG)))
    # After a start nothing is in memory.
    restarted("STOP ME")
    connection = s.open()
    channel = connection.channel()
    deliveries = channel.consume(work)
    for _ in range(BACKLOG):
        tag = next(deliveries)[0].delivery_tag
    channel.basic_nack(tag, multiple=True, requeue=False)
    # Its answer says that the server has read the nack, but not that the dead letters have arrived.
    s.equal(0, s.ready(channel, work), "all are rejected")
    restarted("STOP ME")
    connection = s.open()
    channel = connection.channel()
    s.equal((0, BACKLOG), (s.ready(channel, work), s.ready(channel, dead)), "work and dead letters")
    connection.close()
    s.ok("dead letters arrive before a stop")


run(deleted_if_empty, redelivered, priorities, rejected_before_a_stop)
