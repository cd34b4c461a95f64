"""Near the memory limit, transactions are refused and uploads take turns. Both end without an operator.
A backlog blocks its publisher, and a list that does not fit is streamed.

To be run with a memory limit of 128 MB.
"""

import json
from concurrent.futures import ThreadPoolExecutor
from urllib.error import HTTPError
from urllib.parse import urlsplit

from pika import BasicProperties
from pika.exceptions import ChannelClosedByBroker

from hog import watched
from scenario import run

PART = bytes(100_000)
# Far below the 64 MB that one connection may have in transactions.
PARTS = 200
UPLOAD = bytes(8_000_000)
UPLOADERS = 16
KEYED = [f"keyed-{number}" for number in range(100)]
PAD = "x" * 120_000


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


def backlog_findings(s):
    findings = json.load(s.request("/troika/diagnosis"))["findings"]
    return [it["text"] for it in findings if it["code"] == "backlog_blocks"]


def declare_until_refused(s):
    with s.open() as connection:
        channel = connection.channel()
        try:
            for number in range(500):
                channel.queue_declare(f"padded-{number}", durable=True, arguments={"pad": PAD})
        except ChannelClosedByBroker as refusal:
            s.check("limits.memory_bytes" in refusal.reply_text, "the refusal names the key")
        s.check(channel.is_closed, "a queue is refused")


def queues_are_refused_near_the_limit(s):
    """Their arguments take the user's share, so that few messages fill the rest."""
    with s.open() as connection:
        channel = connection.channel()
        channel.queue_declare("other", durable=True)
        for queue in KEYED:
            channel.queue_declare(queue, durable=True, arguments={"x-message-deduplication": True})
            channel.queue_bind(queue, "amq.fanout")
    s.operate_everywhere("rabbitmqctl", "set_vm_memory_high_watermark", "absolute", "64MB")
    declare_until_refused(s)
    s.ok("queues with large arguments are refused near the limit")


def request_long_list(s):
    """A follower cannot stream an answer. It advises to ask the leader."""
    path = "/queues?page=1&page_size=40&name=padded"
    try:
        return s.request(path)
    except HTTPError as refusal:
        if "follower" not in s.args:
            raise
        s.equal(503, refusal.code, "the status of the refusal")
        s.check("send the request to the leader" in json.load(refusal)["reason"], "the refusal has advice")
    leader = json.load(s.request("/troika/cluster"))["leader"]
    return s.request(path, host=urlsplit(f"//{leader}").hostname)


def a_list_that_does_not_fit_is_streamed(s):
    """The allocator returns the memory of the uploads only after seconds. Further queues must then take it."""
    page = {}

    def is_streamed():
        declare_until_refused(s)
        with request_long_list(s) as answer:
            page.update(json.load(answer))
            return answer.headers["Transfer-Encoding"] == "chunked"

    s.until("a streamed list", is_streamed)
    pads = [it["arguments"]["pad"] for it in page["items"]]
    s.check(pads == [PAD] * min(40, page["filtered_count"]), "the list has all arguments")
    s.ok(f"a list of {len(pads)} such queues is streamed")


def a_backlog_blocks_its_publisher_until_it_is_purged(s):
    other = s.open().channel()
    publisher, told = watched(s)
    channel, sent = publisher.channel(), 0

    def is_blocked():
        nonlocal sent
        if s.ready(other, KEYED[0]) == sent:
            for number in range(sent, sent + 100):
                properties = BasicProperties(headers={"x-deduplication-header": number})
                channel.basic_publish("amq.fanout", "", b"", properties)
            sent += 100
        return publisher.process_data_events(0) or told

    s.until("connection.blocked", is_blocked, lambda: sent)
    s.equal(["low on memory"], told, "the reason")
    s.check("the waiting messages of queue keyed-" in backlog_findings(s)[0], "the diagnosis names a queue")
    other.basic_publish("", "other", b"free")
    s.equal([b"free"], s.bodies(other, "other", 1), "the message of another connection")
    s.ok(f"a backlog blocks its publisher after {sent} messages, and no other")

    # The block ends with the first purge, and the publisher's unread messages would fill the other queues again.
    for queue in KEYED:
        other.queue_unbind(queue, "amq.fanout")
    for queue in KEYED:
        other.queue_purge(queue)
    s.until("connection.unblocked", lambda: publisher.process_data_events(0) or told[-1] == "over")
    s.equal([], backlog_findings(s), "the diagnosis")
    channel.basic_publish("", "other", b"again")
    s.equal([b"again"], s.bodies(other, "other", 1), "the message after the block")
    s.ok("a purge ends the block")


run(
    transactions_are_refused_until_others_end,
    uploads_beyond_the_limit_all_finish,
    queues_are_refused_near_the_limit,
    a_list_that_does_not_fit_is_streamed,
    a_backlog_blocks_its_publisher_until_it_is_purged,
)
