"""Shovels of a Troika within itself, and from and to a peer: a second Troika, or RabbitMQ (see `bridge_brokers`).

The parts about keys hold for RabbitMQ's own shovels, too. They run on both brokers, so that the original checks them.
"""

import contextlib
import time

import pika
from bridge_brokers import PASSWORD, USER, Rabbitmq, with_brokers
from scenario import run

LOCAL = "amqp://"


def numbers(count, first=0, size=0):
    return [str(number).encode().ljust(size) for number in range(first, first + count)]


def definition(source, target, **keys):
    value = {"src_uri": source, "dest_uri": target, "reconnect_delay": 1, **keys}
    return {key.replace("_", "-"): item for key, item in value.items()}


def add(broker, name, source, target, **keys):
    broker.put(f"parameters/shovel/%2F/{name}", value=definition(source, target, **keys))


@contextlib.contextmanager
def shovel(broker, name, source, target, **keys):
    add(broker, name, source, target, **keys)
    yield
    broker.s.equal(204, broker.http("DELETE", f"parameters/shovel/%2F/{name}")[0], "the deletion of a shovel")


def await_deleted(broker, name):
    # The list has no passwords, which the shovel's own route shows to its creator.
    def is_listed():
        return any(it["name"] == name for it in broker.http("GET", "parameters/shovel/%2F")[1])

    broker.s.until(f"the end of {name}", lambda: not is_listed())


def is_old(broker):
    return broker.http("GET", "overview")[1]["rabbitmq_version"].startswith("3.10.")


def layouts(here, peer):
    """A name, the broker that runs the shovel, and broker and URI of its source and its target."""
    yield "local", here, (here, LOCAL), (here, LOCAL)
    yield "push", here, (here, LOCAL), (peer, peer.uri())
    yield "pull", here, (peer, peer.uri()), (here, LOCAL)
    yield (
        "remote",
        here,
        (peer, peer.uri()),
        (peer, peer.uri("/%2F?heartbeat=5&frame_max=8192&auth_mechanism=amqplain")),
    )
    if isinstance(peer, Rabbitmq):
        yield "their-push", peer, (peer, LOCAL), (here, here.uri())
        yield "their-pull", peer, (here, here.uri()), (peer, LOCAL)


def queues(s, here, peer):
    sent = pika.BasicProperties(
        delivery_mode=2, content_type="text/plain", priority=3, correlation_id="c", headers={"n": [1, "x"]}
    )
    for name, runner, (source, from_uri), (target, to_uri) in layouts(here, peer):
        a, b, bodies = f"{name}.a", f"{name}.b", [b"", *numbers(150), b"x" * 300_000]
        source.declare(a)
        source.publish(a, bodies, properties=sent)
        keys = {"src_queue": a, "dest_queue": b, "src_prefetch_count": 20, "dest_queue_args": {"x-max-length": 1000}}
        with shovel(runner, name, from_uri, to_uri, **keys):
            target.expect(b, len(bodies))
            if runner is here:
                here.await_link(name, "running", forwarded=len(bodies), unconfirmed=0, reconnects=0)
        taken = target.take(b)
        s.check(bodies == [body for _, _, body in taken], "the bodies and their order")
        s.equal(("", b, vars(sent)), (taken[0][0].exchange, taken[0][0].routing_key, vars(taken[0][1])), "a message")
        target.declare(b, x_max_length=1000)
        s.equal(0, source.ready(a), "messages left at the source")
        s.ok(f"{name}: a queue is moved in order into one that the shovel declares")


def await_bound(broker, exchange, is_bound):
    path = f"exchanges/%2F/{exchange}/bindings/source"
    broker.s.until(f"{exchange} is bound: {is_bound}", lambda: bool(broker.http("GET", path)[1]) == is_bound)


def exchanges(s, here, peer):
    for name, runner, (source, from_uri), (target, to_uri) in layouts(here, peer):
        x, y, b = f"{name}.x", f"{name}.y", f"{name}.bound"
        with source.channel() as channel:
            channel.exchange_declare(x, "topic", durable=True)
        with target.channel() as channel:
            channel.exchange_declare(y, "direct", durable=True)
            channel.queue_declare(b, durable=True)
            channel.queue_bind(b, y, "k.1")
        keys = {
            "src_exchange": x,
            "src_exchange_key": "k.*",
            "dest_exchange": y,
            "dest_add_forward_headers": True,
            "add_timestamp_header": True,
            "dest_publish_properties": {"app_id": "moved", "delivery_mode": 1},
        }
        with shovel(runner, name, from_uri, to_uri, **keys):
            await_bound(source, x, True)
            sent = pika.BasicProperties(
                delivery_mode=2, app_id="a", type="t", headers={"x-shovelled": [{"earlier": 1}]}
            )
            for key in ["other", "k.2", "k.1"]:
                source.publish(key, [key.encode()], x, sent)
            [(method, got, body)] = target.take(b, 1)
            if runner is here:
                here.await_link(name, "running", forwarded=2, unroutable=1)
        s.equal((y, "k.1", b"k.1"), (method.exchange, method.routing_key, body), "the route")
        s.equal(("moved", 1, "t"), (got.app_id, got.delivery_mode, got.type), "the properties")
        s.check(abs(got.headers["x-shovelled-timestamp"] - time.time()) < 3600, "the timestamp is in seconds")
        entry = {
            "shovelled-by": runner.http("GET", "cluster-name")[1]["name"],
            "shovel-type": "dynamic",
            "shovel-name": name,
            "shovel-vhost": "/",
            "src-exchange": x,
            "src-exchange-key": "k.*",
            "dest-exchange": y,
            "src-uri": from_uri.replace(f"{USER}:{PASSWORD}@", ""),
            "dest-uri": to_uri.replace(f"{USER}:{PASSWORD}@", ""),
        }
        s.equal([entry, {"earlier": 1}], got.headers["x-shovelled"], "the path")
        await_bound(source, x, False)
        s.ok(f"{name}: an exchange is read by key, with forward headers and new properties")


def delete_after(s, here, peer):
    for name, runner, (source, from_uri), (target, to_uri) in layouts(here, peer):
        a, b = f"{name}.counted", f"{name}.moved"
        source.declare(a)
        source.publish(a, numbers(50))
        add(runner, name, from_uri, to_uri, src_queue=a, dest_queue=b, src_delete_after=20, src_prefetch_count=7)
        await_deleted(runner, name)
        source.expect(a, 30)
        s.equal(numbers(20), target.bodies(b), "the first messages")
        # With on-publish, a shovel of RabbitMQ 3.10 sometimes ends before its own queue has the acknowledgements.
        for mode in ["no-ack"] if is_old(runner) else ["on-publish", "no-ack"]:
            add(runner, name, from_uri, to_uri, src_queue=a, dest_queue=b, delete_after="queue-length", ack_mode=mode)
            await_deleted(runner, name)
            s.equal(numbers(30, 20), target.bodies(b, 30), "the other messages")
            s.equal(0, source.ready(a), "messages left at the source")
            source.publish(a, numbers(30, 20))
        s.ok(f"{name}: a shovel deletes itself after a count, and after the length of its queue")


def definitions(s, here, peer):
    valid = definition(LOCAL, LOCAL, src_queue="valid.a", dest_queue="valid.b")
    for broker in [here, peer]:
        for change in [
            {"src-exchange": "x"},
            {"dest-exchange": "x"},
            {"unknown": 1},
            {"ack-mode": "never"},
            {"src-uri": "http://a"},
            {"src-uri": 1},
            {"src-prefetch-count": "many"},
            {"src-delete-after": -1},
            {"reconnect-delay": "soon"},
            {"src-delete-after": 3, "ack-mode": "no-ack"},
            {"dest-publish-properties": {"colour": "red"}},
            {"dest-add-forward-headers": "yes"},
            {"src-delete-after-duration": 0},
        ]:
            status, _ = broker.http("PUT", "parameters/shovel/%2F/invalid", {"value": valid | change})
            s.equal(400, status, f"the answer to {change}")
        keys = {"src_consumer_args": {"x-priority": 1}, "src_queue_args": {"x-queue-type": "quorum"}}
        # RabbitMQ 3.10 lacks these keys and the protocol `local`.
        if not is_old(broker):
            keys |= {
                "src_protocol": "local",
                "dest_protocol": "local",
                "src_consumer_name": "tag",
                "src_delete_after_duration": 600,
                "dest_predeclared": True,
            }
        broker.declare("valid.b")
        with shovel(broker, "valid", [LOCAL], f"{LOCAL}/%2F", src_queue="valid.a", dest_queue="valid.b", **keys):
            broker.expect("valid.a", 0)
            broker.declare("valid.a", x_queue_type="quorum")
            broker.publish("valid.a", [b"1"])
            s.equal([b"1"], broker.bodies("valid.b", 1), "a message")
    s.ok("both brokers refuse and accept the same definitions")
    here.put("users/maker", password="maker", tags="policymaker")
    here.put("permissions/%2F/maker", configure="^own", write=".*", read="^own")
    for queue, status in [("foreign", 400), ("own", 201)]:
        value = definition(LOCAL, LOCAL, src_queue=queue, dest_queue="own.b")
        s.equal(
            status,
            here.http("PUT", "parameters/shovel/%2F/made", {"value": value}, "maker:maker")[0],
            f"reading {queue}",
        )
    here.bridge("delete", "made")
    s.ok("a local end needs the permissions of its creator")
    here.put("users/maker", password="maker", tags="administrator")
    value = definition(LOCAL, peer.uri(), src_queue="own", dest_queue="own")
    s.equal(201, here.http("PUT", "parameters/shovel/%2F/made", {"value": value}, "maker:maker")[0], "a remote end")
    here.await_link("made", "running")
    here.put("users/maker", password="maker", tags="policymaker")
    here.bridge("restart", "made")
    here.await_link("made", "retrying", "bridges.allow")
    here.http("DELETE", "users/maker")
    here.bridge("restart", "made")
    here.await_link("made", "retrying", 'user "maker" may not connect')
    here.bridge("delete", "made")
    s.ok("without its administrator, a shovel needs the allow-list; without its user, it stops")


def wrong_ends(s, here, peer):
    here.declare("kept")
    here.publish("kept", numbers(3))
    for uri, keys, reason in [
        (peer.uri(password=PASSWORD + "x"), {}, "ACCESS_REFUSED"),
        (peer.uri("/missing"), {}, "NOT_ALLOWED"),
        (f"amqp://127.0.0.1:{peer.management}?connection_timeout=2000", {}, "target: "),
        (peer.uri(), {"dest_queue": "missing", "dest_predeclared": True}, "NOT_FOUND - no queue 'missing'"),
        (peer.uri(), {"dest_exchange": "missing"}, "NOT_FOUND - no exchange 'missing'"),
        (LOCAL, {"dest_queue": "new", "dest_queue_args": {"x-max-length": "many"}}, "PRECONDITION_FAILED"),
    ]:
        add(here, "wrong", LOCAL, uri, src_queue="kept", reconnect_delay=0, **keys)
        s.check("HTTP" not in here.await_link("wrong", "stopped", reason)["reason"], "a reason quotes another protocol")
    s.equal(3, here.ready("kept"), "messages at the source")
    uris = [peer.uri("/missing"), peer.uri()]
    with shovel(here, "wrong", LOCAL, uris, src_queue="kept", dest_queue="found", reconnect_delay=600):
        peer.expect("found", 3)
        s.check(not any(method.redelivered for method, _, _ in peer.take("found")), "a message is marked")
    s.ok("a wrong target shows its reason and loses nothing; the next URI is tried")


def refusals(s, here, peer):
    for name, _, (source, from_uri), (target, to_uri) in list(layouts(here, peer))[:4]:
        a, b = f"{name}.waiting", f"{name}.full"
        with source.channel() as channel:
            channel.queue_declare(f"{name}.dead", durable=True)
        source.declare(a, x_dead_letter_exchange="", x_dead_letter_routing_key=f"{name}.dead")
        target.declare(b, x_max_length=3, x_overflow="reject-publish")
        source.publish(a, numbers(6))
        with shovel(here, name, from_uri, to_uri, src_queue=a, dest_queue=b):
            link = here.await_link(name, "blocked", "target: ", forwarded=3, unconfirmed=3)
            s.check(a in link["refused_message"], f"the refused message is named: {link}")
            here.bridge("skip", name)
            s.equal([b"3"], source.bodies(f"{name}.dead", 1), "the skipped message")
            s.equal([b"0", b"1", b"2", b"4", b"5"], target.bodies(b, 5), "the other messages")
            with target.channel() as channel:
                channel.queue_delete(b)
            source.publish(a, [b"6"])
            target.expect(b, 1)
            here.await_link(name, "running", forwarded=6, unconfirmed=0)
        s.ok(f"{name}: a full or deleted queue loses nothing, and a skip rejects one message")
    here.declare("claims")
    for body, user in [(b"before", None), (b"claim", "guest"), (b"after", None)]:
        here.publish("claims", [body], properties=pika.BasicProperties(user_id=user))
    with shovel(here, "claims", LOCAL, peer.uri(), src_queue="claims", dest_queue="claims"):
        s.check(
            "5 bytes" in here.await_link("claims", "blocked", "user_id", forwarded=1)["refused_message"], "the culprit"
        )
        here.bridge("skip", "claims")
        here.await_link("claims", "running", forwarded=2, unconfirmed=0, reconnects=0)
    s.equal([b"before", b"after"], list(dict.fromkeys(peer.bodies("claims"))), "the other messages")
    s.ok("a message that closes the peer's channel is found, and can be skipped")


def orders(s, here, peer):
    here.declare("ordered")
    add(here, "ordered", LOCAL, peer.uri(), src_queue="ordered", dest_queue="ordered", src_delete_after=10)
    here.publish("ordered", numbers(4))
    here.await_link("ordered", "running", remaining=6)
    here.bridge("restart", "ordered")
    here.bridge("pause", "ordered")
    here.await_link("ordered", "paused")
    here.publish("ordered", numbers(10, 4))
    with here.killed():
        pass
    here.await_link("ordered", "paused", remaining=6)
    here.bridge("resume", "ordered")
    await_deleted(here, "ordered")
    here.expect("ordered", 4)
    s.equal(numbers(10), peer.bodies("ordered"), "the counted messages")
    s.ok("a pause and the count survive a crash")


def faults(s, here, peer):
    """A ring of three shovels is in full flow when each fault begins."""
    count = 3000 if isinstance(peer, Rabbitmq) else 600
    # RabbitMQ's classic queues confirm without a sync.
    for broker, queue in [(here, "f.1"), (here, "f.2"), (peer, "f.3"), (here, "f.4")]:
        broker.declare(queue, x_queue_type="quorum", x_delivery_limit=1000)
    peer.persist_queues()
    remote, keys = peer.uri("?heartbeat=1"), {"src_prefetch_count": 5, "reconnect_delay": 0.05}
    add(here, "f.local", LOCAL, LOCAL, src_queue="f.1", dest_queue="f.2", **keys)
    add(here, "f.push", LOCAL, remote, src_queue="f.2", dest_queue="f.3", **keys)
    add(here, "f.pull", remote, LOCAL, src_queue="f.3", dest_queue="f.4", **keys)
    names = ["f.local", "f.push", "f.pull"]

    def expect_retrying(reason):
        return lambda: [here.await_link(name, "retrying", reason) for name in names[1:]]

    def expect_blocked(name):
        return lambda: here.await_link(name, "blocked", "disk")

    for what, fault, meanwhile in [
        ("the peer is killed", peer.killed, expect_retrying("cannot connect")),
        (
            "the peer is paused",
            peer.paused,
            lambda: [here.await_link(name, "starting", "no heartbeat") for name in names[1:]],
        ),
        ("the peer is blocked", peer.blocked, expect_blocked("f.push")),
        ("Troika is killed", here.killed, lambda: None),
        ("Troika is paused", here.paused, lambda: time.sleep(3 if isinstance(peer, Rabbitmq) else 0.1)),
        ("Troika is blocked", here.blocked, expect_blocked("f.pull")),
    ]:
        for name in names:
            here.bridge("restart", name)
            here.await_link(name, "running")
        sent = numbers(count, size=200)
        here.publish("f.1", sent)
        s.until("the first message", lambda: here.ready("f.4"))
        with fault():
            if fault == peer.blocked:
                # A broker blocks a connection when it publishes.
                sent.append(b"late")
                here.publish("f.1", sent[-1:])
            meanwhile()
        here.publish("f.1", [b"last"])
        got = []
        while b"last" not in got or not set(sent) <= set(got):
            got += here.bodies("f.4", max(1, here.ready("f.4")))
        for name in names:
            here.await_link(name, "running", unconfirmed=0)
        got += here.bodies("f.4")
        repeats = len(got) - len(sent) - 1
        s.equal({*sent, b"last"}, set(got), "the messages")
        s.ok(f"{what}: none of {len(sent)} messages is lost, {repeats} came twice")
    for name in names:
        here.bridge("delete", name)


if __name__ == "__main__":
    run(with_brokers(queues, exchanges, delete_after, definitions, wrong_ends, refusals, orders, faults))
