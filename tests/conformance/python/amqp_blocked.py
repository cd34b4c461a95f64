"""connection.blocked and unblocked: a server with little memory blocks who publishes, and nobody else.

To be run with a memory limit of the server that its process always exceeds.
"""

from hog import BODY_BYTES, UNREAD_MAX, Hog, body, watched
from scenario import run


def publishers_are_blocked_until_consumers_have_drained(s):
    queue = "stomp-subscription-" + s.name("blocked")
    if "follower" in s.args:
        # The messages of a logged queue would not fill the memory. A cluster logs an auto-delete queue unless it has
        # this prefix, and a connection declares it that ends with its leader, as one with a limit of channels does.
        limit = "/user-limits/guest/max-channels"
        s.request(limit, "PUT", {"value": 100}).close()
        with s.open() as declaring:
            declaring.channel().queue_declare(queue, durable=False, auto_delete=True)
        s.request(limit, "DELETE").close()
    hog = Hog(s, queue, auto_delete=True)
    hog.fill()
    publisher, told = hog.connection, hog.told
    # Those before it have ended by themselves.
    del told[:-1]
    s.ok(f"blocked after {hog.published} messages of {BODY_BYTES} bytes")

    # A connection made under the alarm may do everything but publish.
    consumer, consumer_told = watched(s)
    drain = consumer.channel()
    s.check(s.ready(drain, queue) > 0, "messages wait")
    s.equal([], consumer_told, "a connection that only consumes")
    late, late_told = watched(s)
    late_channel = late.channel()
    late_queue = late_channel.queue_declare("", exclusive=True).method.queue
    s.equal([], late_told, "nothing was published on it yet")
    late_channel.basic_publish("", late_queue, b"late")
    s.until("the late one is blocked", lambda: late.process_data_events(0.02) or late_told)
    s.equal(["low on memory"], late_told, "the first publish shows a publisher")
    s.ok("who only consumes is not blocked, who publishes later is")

    drain.basic_qos(prefetch_count=50)
    seen = []

    def take(channel, method, properties, content):
        seen.append(content)
        channel.basic_ack(method.delivery_tag)

    drain.basic_consume(queue, take)

    def consume_until(what, holds):
        def has_come():
            consumer.process_data_events(0.02)
            publisher.process_data_events(0)
            late.process_data_events(0)
            return holds()

        s.until(what, has_come, lambda: min(len(seen), hog.published))

    consume_until("the alarm is over", lambda: "over" in told)
    s.equal(["low on memory", "over"], told, "told once each")
    consume_until("for the late one, too", lambda: late_told[-1] == "over")
    s.equal([b"late"], s.bodies(late_channel, late_queue, 1), "what the late one published")
    s.ok(f"unblocked after {len(seen)} messages were consumed")

    for _ in range(100):
        consume_until("room in the socket", lambda: hog.published - len(seen) < UNREAD_MAX)
        hog.publish()
    published = hog.published
    consume_until("everything", lambda: len(seen) >= published)
    s.check(seen == [body(n) for n in range(published)], "each message once, whole and in order")
    s.equal([], consumer_told, "the consumer heard of nothing")
    for connection in (publisher, consumer, late, hog.counting.connection):
        connection.close()
    s.ok(f"publishing goes on; {published} messages, nothing lost")


run(publishers_are_blocked_until_consumers_have_drained)
