"""Federation between a Troika and a peer: a second Troika, or RabbitMQ (see `bridge_brokers`), and sharding.

With RabbitMQ, each broker is the downstream once, so that the original checks the expected names and headers.
"""

import contextlib
import time
from urllib.parse import quote

import pika
from bridge_brokers import PASSWORD, Rabbitmq, with_brokers
from scenario import run

FROM = "x-received-from"


def roles(here, peer):
    """A prefix for names, the downstream and the upstream."""
    yield "ours", here, peer
    if isinstance(peer, Rabbitmq):
        yield "theirs", peer, here


def numbers(count):
    return [str(number).encode() for number in range(count)]


def path(*parts):
    return "/".join(quote(part, safe="") for part in parts)


def cluster(broker):
    return broker.http("GET", "cluster-name")[1]["name"]


def set_upstream(broker, name, uri, vhost="/", **keys):
    value = {key.replace("_", "-"): item for key, item in {"uri": uri, "reconnect_delay": 1, **keys}.items()}
    broker.put(path("parameters", "federation-upstream", vhost, name), value=value)


def set_policy(broker, name, definition, vhost="/"):
    """For the exchange and the queue with this name."""
    broker.put(path("policies", vhost, name), pattern=f"^{name}$", definition=definition)


def delete(broker, *parts):
    broker.s.equal(204, broker.http("DELETE", path(*parts))[0], f"the deletion of {parts}")


@contextlib.contextmanager
def federated(broker, name, uri, vhost="/", **keys):
    """Policy and upstream have the name of the exchange or queue."""
    set_upstream(broker, name, uri, vhost, **keys)
    set_policy(broker, name, {"federation-upstream": name}, vhost)
    yield
    delete(broker, "policies", vhost, name)
    delete(broker, "parameters", "federation-upstream", vhost, name)


def subscribe(broker, exchange, queue, *keys, vhost="/"):
    with broker.channel(vhost) as channel:
        channel.exchange_declare(exchange, "topic", durable=True)
        channel.queue_declare(queue, durable=True)
        for key in keys:
            channel.queue_bind(queue, exchange, key)


def await_bound(broker, exchange, *keys, vhost="/"):
    """Waits until the bindings of downstreams have exactly these keys. Returns the bindings."""
    found = []

    def has_come():
        status, bindings = broker.http("GET", path("exchanges", vhost, exchange, "bindings", "source"))
        found[:] = [it for it in bindings if it["destination_type"] == "exchange"] if status == 200 else []
        return sorted(it["routing_key"] for it in found) == sorted(keys)

    broker.s.until(f"the bindings {keys} of {exchange}", has_come)
    return found


def await_consumers(broker, queue, count):
    def consumers():
        with broker.channel() as channel, contextlib.suppress(pika.exceptions.ChannelClosedByBroker):
            return channel.queue_declare(queue, passive=True).method.consumer_count
        return None

    broker.s.until(f"{count} consumers of {queue}", lambda: consumers() == count)


def await_gone(broker, kind, name):
    broker.s.until(f"the end of {name}", lambda: broker.http("GET", path(kind, "/", name))[0] == 404)


def plain_uri(broker):
    return f"amqp://127.0.0.1:{broker.amqp}"


def exchanges(s, here, peer):
    for role, down, up in roles(here, peer):
        x, a, b = f"{role}-x", f"{role}-a", f"{role}-b"
        subscribe(down, x, a, "red.*", "both")
        subscribe(down, x, b, "both", "blue")
        with federated(down, x, up.uri(), expires=3_600_000, message_ttl=600_000):
            bindings = await_bound(up, x, "red.*", "both", "blue")
            buffer = f"federation: {x} -> {cluster(down)}"
            collector = bindings[0]["destination"]
            s.check(collector in (f"{buffer} A", f"{buffer} B"), f"the name {collector}")
            [origin] = bindings[0]["arguments"]["x-bound-from"]
            s.equal(f"/:{x}{collector[-2:]}", origin.pop("exchange"), "the exchange of a binding")
            s.equal({"cluster-name": cluster(down), "vhost": "/", "hops": 1}, origin, "the origin of a binding")
            purpose = {"x-internal-purpose": "federation"}
            expected = {"x-expires": 3_600_000, "x-message-ttl": 600_000, "x-queue-type": "classic", **purpose}
            s.equal(expected, up.http("GET", path("queues", "/", buffer))[1]["arguments"], "the arguments of the queue")
            found = up.http("GET", path("exchanges", "/", collector))[1]
            expected = {"x-max-hops": 1, "x-downstream-name": cluster(down), "x-downstream-vhost": "/", **purpose}
            s.equal(
                ["x-federation-upstream", True, True, True, expected],
                [found[key] for key in ("type", "durable", "internal", "auto_delete", "arguments")],
                "the link's exchange",
            )
            s.equal("topic", up.http("GET", path("exchanges", "/", x))[1]["type"], "the type of the upstream exchange")
            s.ok(f"{role}: a link declares its queue and exchanges, and binds each key once")

            sent = pika.BasicProperties(delivery_mode=2, user_id="guest", message_id="m", headers={"n": 1})
            for key in ("green", "red.1", "blue", "both"):
                up.publish(key, [key.encode()], x, sent)
            s.equal([b"blue", b"both"], down.bodies(b, 2), "the messages of the second queue")
            (method, got, body), (_, _, second) = down.take(a, 2)
            s.equal([x, "red.1", b"red.1", b"both"], [method.exchange, method.routing_key, body, second], "the first")
            entry = {"uri": plain_uri(up), "exchange": x, "redelivered": False}
            entry |= {"cluster-name": cluster(up), "vhost": "/"}
            s.equal([None, "m", {"n": 1, FROM: [entry]}], [got.user_id, got.message_id, got.headers], "the properties")
            s.ok(f"{role}: messages arrive with their path, and without their user")

            with down.channel() as channel:
                channel.queue_unbind(a, x, "red.*")
                channel.queue_bind(a, x, "new")
                channel.queue_delete(b)
            await_bound(up, x, "both", "new")
            up.publish("new", numbers(300), x)
            s.equal(numbers(300), down.bodies(a, 300), "the bodies and their order")
            s.ok(f"{role}: the upstream follows the bindings")
        await_gone(up, "queues", buffer)
        await_gone(up, "exchanges", collector)
        s.ok(f"{role}: the end of the policy deletes queue and exchange of the link")
    s.check(cluster(here).startswith("troika-") and cluster(here) != cluster(peer), "the cluster has a name of its own")


def hops(s, here, peer):
    for broker in (here, peer):
        subscribe(broker, "ring", "ring-q", "#")
    with federated(here, "ring", peer.uri(), max_hops=3), federated(peer, "ring", here.uri(), max_hops=3):
        for broker in (here, peer):
            # A new name of a cluster restarts the link from it.
            s.until("the names", lambda broker=broker: cluster(broker) != "rabbit@localhost")
        for broker, other in ((here, peer), (peer, here)):
            await_consumers(other, f"federation: ring -> {cluster(broker)}", 1)
            await_bound(other, "ring", "#")
        for body in (b"first", b"second"):
            for broker in (here, peer):
                broker.publish("k", [body], "ring")
                s.equal([[body], [body]], [it.bodies("ring-q", 1) for it in (here, peer)], "a message in a ring")
        s.equal([0, 0], [it.ready("ring-q") for it in (here, peer)], "the messages that have returned")
    s.ok("in a ring, a message reaches each broker once")

    for role, down, up in roles(here, peer):
        x, far = f"{role}-chain", f"{role}-far"
        down.put(path("vhosts", far))
        down.put(path("permissions", far, "guest"), configure=".*", write=".*", read=".*")
        subscribe(down, x, f"{x}-q")
        subscribe(down, x, "q", "k", vhost=far)
        with federated(down, x, up.uri(), max_hops=2):
            with federated(down, x, "amqp:///%2F", far, max_hops=2):
                [binding] = await_bound(up, x, "k")
                origins = [(it["vhost"], it["hops"]) for it in binding["arguments"]["x-bound-from"]]
                s.equal([("/", 1), (far, 2)], origins, "the path of a binding")
                up.publish("k", [b"two hops"], x)
                [(_, got, _)] = down.take("q", 1, far)
                s.equal([cluster(down), cluster(up)], [it["cluster-name"] for it in got.headers[FROM]], "the path")
            await_bound(up, x)
            with federated(down, x, "amqp:///%2F", far):
                await_bound(down, x, "k", vhost="/")
                subscribe(down, x, f"{x}-q", "k")
                await_bound(up, x, "k")
                up.publish("k", [b"too far"], x)
                down.expect(f"{x}-q", 1)
                down.publish("k", [b"one hop"], x)
                s.equal([b"one hop"], down.bodies("q", 1, far), "the message within max-hops")
        delete(down, "vhosts", far)
        s.ok(f"{role}: bindings and messages travel as far as max-hops allows")


def queues(s, here, peer):
    for role, down, up in roles(here, peer):
        q, x = f"{role}-q", f"{role}-qx"
        down.declare(q, x_max_length=5000)
        with federated(down, q, up.uri(), trust_user_id=True, prefetch_count=10):
            up.expect(q, 0)
            s.equal(5000, up.http("GET", path("queues", "/", q))[1]["arguments"]["x-max-length"], "the argument")
            subscribe_existing(up, x, q)
            sent = pika.BasicProperties(delivery_mode=2, user_id="guest", headers={"CC": ["other"]})
            up.publish("k", numbers(100), x, sent)
            s.equal([100, 0], [up.ready(q), down.ready(q)], "the messages without a consumer")
            taken = down.take(q, 100)
            s.equal(numbers(100), [body for _, _, body in taken], "the bodies and their order")
            method, got, _ = taken[0]
            expected = {
                FROM: [{"uri": plain_uri(up), "queue": q, "redelivered": False, "visit-count": 1}],
                "x-original-exchange": x,
                "x-original-routing-key": "k",
                "x-original-cc": ["other"],
            }
            s.equal(["", q, "guest", expected], [method.exchange, method.routing_key, got.user_id, got.headers], "it")
            await_consumers(up, q, 0)
            s.ok(f"{role}: a queue takes messages from its upstream only while it has a consumer")

            with down.channel() as waiting, up.channel() as own:
                waiting.basic_consume(q, lambda *_: None)
                await_consumers(up, q, 1)
                got = []
                own.basic_consume(q, lambda _c, _m, _p, body, got=got: got.append(body), auto_ack=True)
                up.publish(q, numbers(20))
                s.until("its own consumer", lambda own=own, got=got: own.connection.sleep(0.01) or len(got) == 20)
            await_consumers(up, q, 0)
            s.ok(f"{role}: the consumers of the upstream come first")

            with federated(up, q, down.uri()):
                down.publish(q, numbers(20))
                s.equal(numbers(20), up.bodies(q, 20), "the messages in the other direction")
                for broker in (down, up):
                    await_consumers(broker, q, 0)
            s.ok(f"{role}: two queues federate each other")


def subscribe_existing(broker, exchange, queue):
    with broker.channel() as channel:
        channel.exchange_declare(exchange, "fanout", durable=True)
        channel.queue_bind(queue, exchange)


def selections(s, here, peer):
    subscribe(here, "sel", "sel-q", "k")
    set_policy(here, "sel", {"federation-upstream-pattern": "^sel-"})
    set_upstream(here, "sel-1", peer.uri(), exchange="sel-one")
    set_upstream(here, "other", peer.uri(), exchange="sel-other", resource_cleanup_mode="never")
    await_bound(peer, "sel-one", "k")
    entries = [{"upstream": "other"}, {"upstream": "sel-1"}, {"upstream": "sel-1", "exchange": "sel-two"}]
    here.put("parameters/federation-upstream-set/%2F/three", value=entries)
    set_policy(here, "sel", {"federation-upstream-set": "three"})
    for name in ("sel-one", "sel-two", "sel-other"):
        await_bound(peer, name, "k")
        peer.publish("k", [name.encode()], name)
        s.equal([name.encode()], here.bodies("sel-q", 1), "the message of an upstream")
    set_policy(here, "sel", {"federation-upstream-set": "all"})
    one, two, other = (f"federation: sel-{name} -> {cluster(here)}:sel" for name in ("one", "two", "other"))
    await_gone(peer, "queues", two)
    delete(here, "parameters", "federation-upstream", "/", "other")
    await_consumers(peer, other, 0)
    s.ok("a policy selects upstreams by pattern, by set, or all; mode never keeps the queue")

    here.bridge("pause", "sel-1")
    here.await_link("sel-1", "paused")
    peer.publish("k", [b"kept"], "sel-one")
    with here.channel() as channel:
        channel.queue_unbind("sel-q", "sel", "k")
        channel.queue_bind("sel-q", "sel", "#")
    with peer.channel() as channel:
        # As after an attempt that was interrupted.
        for suffix in "AB":
            if peer.http("GET", path("exchanges", "/", f"{one} {suffix}"))[0] == 404:
                channel.exchange_declare(f"{one} {suffix}", "fanout", durable=True)
                channel.exchange_bind(f"{one} {suffix}", "sel-one", "stale")
    here.bridge("resume", "sel-1")
    s.equal([b"kept"], here.bodies("sel-q", 1), "the message of a pause")
    await_bound(peer, "sel-one", "#")
    s.ok("a pause keeps the messages in the upstream, and a new connection leaves no stale binding")

    set_upstream(here, "sel-1", peer.uri(password="wrong"), exchange="sel-one")
    here.await_link("sel-1", "retrying", "ACCESS_REFUSED")
    peer.publish("k", [b"waits"], "sel-one")
    set_upstream(here, "sel-1", peer.uri(), exchange="sel-one", prefetch_count=5)
    s.equal([b"waits"], here.bodies("sel-q", 1), "the message of a refused login")
    here.await_link("sel-1", "running")
    set_upstream(here, "sel-1", peer.uri(), exchange="sel-one", queue_type="quorum")
    s.until("a quorum queue", lambda: peer.http("GET", path("queues", "/", one))[1].get("type") == "quorum")
    here.await_link("sel-1", "running")
    delete(here, "exchanges", "/", "sel")
    await_gone(peer, "queues", one)
    s.ok("a changed upstream keeps its queue, unless the queue must change; it ends with the exchange")
    delete(here, "policies", "/", "sel")
    delete(here, "parameters", "federation-upstream", "/", "sel-1")


def refusals(s, here, peer):
    for role, broker, _ in roles(here, peer):
        for component, value in [
            ("federation-upstream", {}),
            ("federation-upstream", {"uri": "http://localhost"}),
            ("federation-upstream", {"uri": peer.uri(), "ack-mode": "never"}),
            ("federation-upstream", {"uri": peer.uri(), "unknown": 1}),
            ("federation-upstream-set", [{"exchange": "x"}]),
            ("federation-upstream-set", [{"upstream": "u", "uri": f"amqp://u:{PASSWORD}@localhost"}]),
        ]:
            s.equal(400, broker.http("PUT", f"parameters/{component}/%2F/wrong", {"value": value})[0], f"{value}")
        for definition, text in [
            ({"federation-upstream": 1}, "1 is not a valid federation upstream name"),
            ({"federation-upstream-set": 1}, "1 is not a valid federation upstream set name"),
            ({"federation-upstream-pattern": "("}, "could not compile pattern ( to a regular expression"),
            ({"federation-upstream": "u", "federation-upstream-set": "all"}, "cannot specify federation-upstream,"),
            ({"routing-key": "k"}, "shards-per-node must be specified"),
        ]:
            status, answer = broker.http("PUT", "policies/%2F/wrong", {"pattern": "^$", "definition": definition})
            s.check(status == 400 and text in answer["reason"], f"{definition}: {answer}")
        s.ok(f"{role}: wrong upstreams, sets and policies are refused")


def sharding(s, here, peer):
    for role, broker, _ in roles(here, peer):
        x = f"{role}-shards"
        with broker.channel() as channel:
            channel.exchange_declare(x, "x-modulus-hash", durable=True)
        set_policy(broker, x, {"shards-per-node": 2, "routing-key": "1"})

        def shards(broker=broker, x=x):
            bindings = broker.http("GET", path("exchanges", "/", x, "bindings", "source"))[1]
            return sorted(it["destination"] for it in bindings if it["routing_key"] == "1")

        s.until("the shards", lambda: len(shards()) == 2)
        names = shards()
        s.equal([[f"sharding: {x}", n] for n in "01"], [name.split(" - ")[::2] for name in names], "their names")
        got = {}
        with broker.channel() as channel:
            for _ in names:
                channel.basic_consume(x, lambda _c, m, _p, b, got=got: got.setdefault(b, []).append(m.consumer_tag))
            for key in 2 * numbers(20):
                channel.basic_publish(x, key.decode(), key)
            s.until("all", lambda c=channel, got=got: c.connection.sleep(0.01) or sum(map(len, got.values())) == 40)
        s.equal({1}, {len(set(tags)) for tags in got.values()}, "the consumers of one key")
        s.equal(2, len({tags[0] for tags in got.values()}), "the consumers with messages")
        with broker.channel() as channel:
            try:
                channel.queue_purge(x)
            except pika.exceptions.ChannelClosedByBroker as refusal:
                got = refusal.reply_code
        s.equal(406, got, "the answer to a purge")
        delete(broker, "policies", "/", x)
        s.until("the end of the bindings", lambda: not shards())
        s.equal(40, sum(broker.ready(name) for name in names), "the messages that were not acknowledged")
        s.ok(f"{role}: consumers of a sharded exchange share its keys, and its queues outlive the policy")


def faults(s, here, peer):
    is_long = isinstance(peer, Rabbitmq)
    sent = numbers(3000 if is_long else 300)
    for role, down, up in roles(here, peer):
        x, q = f"{role}-fault", f"{role}-fault-q"
        subscribe(down, x, q, "k")
        with federated(down, x, up.uri("?heartbeat=1" if is_long else ""), prefetch_count=5):
            cases = {"upstream is killed": up.killed, "downstream is killed": down.killed}
            if is_long:
                cases |= {"upstream is paused": up.paused, "downstream is paused": down.paused}
                cases |= {"upstream is blocked": up.blocked, "downstream is blocked": down.blocked}
            for what, fault in cases.items():
                await_bound(up, x, "k")
                up.publish("k", sent, x)
                with fault():
                    # Longer than two heartbeats.
                    time.sleep(4 if is_long else 0)
                up.publish("k", [b"last"], x)
                got = []
                while b"last" not in got or not set(sent) <= set(got):
                    got += down.bodies(q, max(1, down.ready(q)))
                s.ok(f"{role}: the {what}: none of {len(sent)} messages is lost, {len(got) - len(sent) - 1} came twice")
                await_consumers(up, f"federation: {x} -> {cluster(down)}", 1)


def without_plugin(s, here, peer):
    if not isinstance(peer, Rabbitmq):
        return
    peer.ctl("eval", 'rabbit_registry:unregister(exchange, <<"x-federation-upstream">>).')
    subscribe(here, "old", "old-q", "k")
    with federated(here, "old", peer.uri()):
        [binding] = await_bound(peer, "old", "k")
        s.equal("fanout", peer.http("GET", path("exchanges", "/", binding["destination"]))[1]["type"], "its type")
        peer.publish("k", [b"too far"], "old", pika.BasicProperties(headers={FROM: [{"cluster-name": "c"}]}))
        peer.publish("k", [b"near"], "old")
        s.equal([b"near"], here.bodies("old-q", 1), "the message within max-hops")
    s.ok("an upstream without the plugin gets a fanout exchange, and the link counts the hops")


run(with_brokers(exchanges, hops, queues, selections, refusals, sharding, faults, without_plugin))
