"""Two channels of one connection on a server whose disk is slow: a command that waits for the disk holds up its
own channel only."""

import queue
import threading

import pika

from scenario import run
from timeouts import ANSWER_S

ROUNDS = 3
# One round trip and no more fits into the time of a declaration if it holds up the connection.
TRIPS_MIN = 5


def quick_beside_slow(s):
    seen = queue.SimpleQueue()
    with pika.Connection(s.parameters()) as connection:
        slow, quick = connection.channel(), connection.channel()
        name = quick.queue_declare("", exclusive=True).method.queue
        quick.basic_consume(name, lambda channel, method, properties, body: seen.put(body), auto_ack=True)
        for number in range(ROUNDS):
            declared = s.name(f"slow{number}")
            thread = threading.Thread(target=slow.queue_declare, args=(declared,), kwargs={"durable": True})
            thread.start()
            trips = 0
            while thread.is_alive():
                quick.basic_publish("", name, b"%d" % trips)
                s.equal(b"%d" % trips, seen.get(timeout=ANSWER_S), "body")
                trips += 1
            s.check(trips >= TRIPS_MIN, f"only {trips} messages arrive while another channel declares a queue")
            s.equal(0, quick.queue_declare(declared, passive=True).method.message_count, "messages")
    s.ok("messages of one channel arrive while another one waits for the disk")


run(quick_beside_slow)
