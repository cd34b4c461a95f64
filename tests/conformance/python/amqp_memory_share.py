"""Near the memory limit, transactions are refused and uploads take turns. Both end without an operator.

To be run with a memory limit of 128 MB.
"""

from concurrent.futures import ThreadPoolExecutor

from pika.exceptions import ChannelClosedByBroker

from scenario import run

PART = bytes(100_000)
# Far below the 64 MB that one connection may have in transactions.
PARTS = 200
UPLOAD = bytes(8_000_000)
UPLOADERS = 16


def begin_transaction(connection, queue):
    """Returns the refusal, or None."""
    channel = connection.channel()
    channel.tx_select()
    try:
        for _ in range(PARTS):
            channel.basic_publish("", queue, PART)
            channel.basic_qos(prefetch_count=1)
    except ChannelClosedByBroker as refusal:
        return refusal
    return None


def transactions_are_refused_until_others_end(s):
    other = s.open()
    channel = other.channel()
    queue = channel.queue_declare(s.name("share"), durable=True).method.queue
    holders, refusal = [], None
    while refusal is None:
        s.check(len(holders) < 6, "open transactions stay within the limit")
        holders.append(s.open())
        refusal = begin_transaction(holders[-1], queue)
    s.equal(406, refusal.reply_code, "the code of the refusal")
    s.check("limits.memory_bytes" in refusal.reply_text, "the refusal names the key")
    s.ok(f"the transaction of connection {len(holders)} is refused")

    channel.basic_publish("", queue, b"small")
    s.equal([b"small"], s.bodies(channel, queue, 1), "the message of a small connection")
    s.ok("a small connection goes on")

    for holder in holders:
        holder.close()
    s.until("a transaction fits again", lambda: begin_transaction(other, queue) is None)
    channel.queue_delete(queue)
    other.close()
    s.ok("the memory of closed connections is free again")


def uploads_beyond_the_limit_all_finish(s):
    connection = s.open()
    channel = connection.channel()
    queue = channel.queue_declare(s.name("uploads"), durable=True).method.queue

    def upload(sender):
        sender.confirm_delivery()
        sender.basic_publish("", queue, UPLOAD)
        sender.connection.close()

    with ThreadPoolExecutor(UPLOADERS) as pool:
        list(pool.map(upload, [s.open().channel() for _ in range(UPLOADERS)]))
    s.equal(UPLOADERS, channel.queue_delete(queue).method.message_count, "stored messages")
    connection.close()
    s.ok(f"{UPLOADERS} concurrent uploads are confirmed")


run(transactions_are_refused_until_others_end, uploads_beyond_the_limit_all_finish)
