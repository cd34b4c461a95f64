"""Traces with a real collector and the clients' own instrumentation.

A single server, `edge`, exports over HTTP, and a cluster of three, `core`, over gRPC. `only` chooses steps by name.
"""

import contextlib
import json
import os
import re
import socket
import struct
import subprocess
import tempfile
import urllib.request
from pathlib import Path

import pika

from bridge_brokers import PASSWORD, USER, Troika, free_ports
from mqtt_steps import Device
from otel_collector import GUARDED, Collector, SpanStore
from scenario import Scenario, run
from stomp_peer import Peer

PARENT = "00f067aa0ba902b7"
QUICK = {"OTEL_BSP_SCHEDULE_DELAY": 20}
BODY = "a body that no span has"


class Member(Troika):
    """A node of a cluster cannot answer before the others have started."""

    def start(self):
        self.process = subprocess.Popen([*GUARDED, *self.command], stdout=self.log, stderr=self.log)

    def put(self, path, **body):
        pass

    def status(self):
        return json.loads(self.run(self.s.args["troika"], "cluster", "status", "--json", *self.place).stdout or "{}")


def clients_of(broker):
    """The scenario for the helpers of other protocols."""
    return Scenario([f"{name}={port}" for name, port in broker.ports.items()])


def context(sampled=1):
    """A new trace id, and the properties for it."""
    trace = os.urandom(16).hex()
    return trace, {"traceparent": f"00-{trace}-{PARENT}-0{sampled}", "tracestate": "a=1,b=2", "baggage": "k=v%20w;p"}


def publish(broker, key, headers, exchange="", count=1, **properties):
    broker.publish(key, [BODY] * count, exchange, pika.BasicProperties(headers=headers, delivery_mode=2, **properties))


def bind(broker, queue, key):
    broker.declare(queue)
    with broker.channel() as channel:
        channel.queue_bind(queue, "amq.topic", key)


def metric(broker, name):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{broker.ports['metrics']}/metrics") as answer:
        return int(re.search(f"^troika_{re.escape(name)} (.*)", answer.read().decode(), re.MULTILINE)[1])


def check_arrivals(broker, queue, sent):
    found = [properties.headers for _, properties, _ in broker.take(queue, len(sent))]
    found = [{name: headers.get(name) for name in sent[0]} for headers in found]
    broker.s.equal(sorted(sent, key=str), sorted(found, key=str), f"the contexts in {queue}")


def from_mqtt_to_jms(s, collector, edge, core):
    from opentelemetry import baggage, propagate, trace
    from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
    from opentelemetry.instrumentation.pika import PikaInstrumentor
    from opentelemetry.sdk.resources import Resource
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import SimpleSpanProcessor

    provider = TracerProvider(resource=Resource({"service.name": "python"}))
    provider.add_span_processor(SimpleSpanProcessor(OTLPSpanExporter(f"{collector.http}/v1/traces")))
    bind(edge, "uplink", "shop.orders")
    core.declare("done")
    shovel = {"src-uri": "amqp://", "src-queue": "uplink", "dest-uri": core.uri(), "dest-queue": "orders"}
    edge.put("parameters/shovel/%2F/up", value=shovel)
    [agent] = Path(s.args["otel_jars"]).glob("opentelemetry-javaagent*.jar")
    options = {
        "service.name": "java", "exporter.otlp.endpoint": collector.http, "bsp.schedule.delay": 20,
        "metrics.exporter": "none", "logs.exporter": "none", "javaagent.logging": "none",
        "instrumentation.common.default-enabled": "false", "instrumentation.jms.enabled": "true",
        "instrumentation.rabbitmq.enabled": "true"}
    java = [
        "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", f"-javaagent:{agent}",
        *(f"-Dotel.{name}={value}" for name, value in options.items()),
        "-cp", f"{s.args['otel_jars']}/*:{s.args['java_classes']}", "troika.otel.Forwarder",
        f"amqp={core.amqp}", f"openwire={core.ports['openwire']}"]
    with subprocess.Popen([*GUARDED, *java], stdin=subprocess.PIPE), core.channel() as channel:
        # Paho has no instrumentation, so an application injects the context.
        device, carrier, seen = Device(clients_of(edge), "sensor"), {}, []
        with provider.get_tracer("shop").start_as_current_span("send shop/orders", kind=trace.SpanKind.PRODUCER) as own:
            propagate.inject(carrier, trace.set_span_in_context(own, baggage.set_baggage("customer", "c/1")))
            s.equal(0, device.publish("shop/orders", BODY, UserProperty=list(carrier.items())), "PUBACK")
        device.leave()
        PikaInstrumentor.instrument_channel(channel, provider)
        channel.basic_consume("done", lambda *_: seen.append(baggage.get_baggage("customer")), auto_ack=True)
        s.until("the end of the way", lambda: channel.connection.process_data_events(0) or seen)
        s.equal(["c/1"], seen, "the baggage")
        trace_id = carrier["traceparent"].split("-")[1]
        root = collector.store.find(trace_id, "python", "send shop/orders")

        def child(parent, service, name, protocol=None):
            span = collector.store.find(trace_id, service, name)
            s.equal(parent.id, span.parent, f"the parent of {name}")
            s.equal(protocol, span.fields.get("network.protocol.name") if protocol else None, f"protocol of {name}")
            s.check(abs(span.raw.end_time_unix_nano - root.raw.end_time_unix_nano) < 1e12, f"the time of {name}")
            return span

        stored = child(root, "edge", "store uplink", "mqtt")
        child(root, "edge", "wait uplink")
        child(root, "edge", "deliver uplink", "bridge")
        child(root, "edge", "settle uplink", "bridge")
        child(root, "core", "store orders", "amqp")
        child(root, "core", "wait orders")
        child(root, "core", "deliver orders", "openwire")
        settled = child(root, "core", "settle orders", "openwire")
        s.until("two spans of the agent", lambda: sum(it.service == "java" for it in collector.store.of(trace_id)) > 1)
        spans = {span.id: span for span in collector.store.of(trace_id)}
        published = spans[collector.store.find(trace_id, "core", "store done").parent]
        processed = spans[published.parent]
        s.equal(["jms", "rabbitmq"], [it.fields["messaging.system"] for it in (processed, published)], "the agent's")
        s.equal(root.id, processed.parent, "the parent of the JMS listener's span")
        s.until("pika's span", lambda: any(
            (it.service, it.parent) == ("python", published.id) for it in collector.store.of(trace_id)))
    expected = {
        "messaging.system": "troika", "messaging.operation.name": "store", "messaging.operation.type": "receive",
        "messaging.destination.name": "uplink", "messaging.message.body.size": len(BODY), "zone": "a b",
        "troika.routing_key": "shop.orders", "client.address": "127.0.0.1", "troika.vhost": "/"}
    s.equal(expected, {name: stored.fields.get(name) for name in expected}, "the attributes")
    s.equal("acknowledged", settled.fields["troika.outcome"], "the outcome")
    s.ok("one trace from MQTT over a shovel and a follower to JMS, and on to RabbitMQ's client and pika")


def bad_ends(s, collector, edge, _):
    edge.declare("dead")
    dead = {"x_dead_letter_exchange": "", "x_dead_letter_routing_key": "dead"}
    edge.declare("rejecting", **dead)
    edge.declare("expiring", x_message_ttl=1, **dead)
    edge.declare("dropping", x_message_ttl=1)
    with edge.channel() as channel:
        channel.exchange_declare("later", "x-delayed-message", arguments={"x-delayed-type": "fanout"})
        channel.queue_bind("dead", "later")
        unsampled, quiet = context(sampled=0)
        publish(edge, "dead", quiet)
        sent = {name: context() for name in ("rejecting", "expiring", "dropping", "later", "nowhere", "scheduled")}
        for queue in ("rejecting", "expiring", "dropping"):
            publish(edge, queue, sent[queue][1])
        channel.basic_reject(s.get(channel, "rejecting")[0].delivery_tag, requeue=False)
    publish(edge, "", {"x-delay": 10, **sent["later"][1]}, "later")
    publish(edge, "nowhere", sent["nowhere"][1], "amq.direct")
    stomp = Peer(clients_of(edge))
    stomp.send("/queue/dead", BODY, {"AMQ_SCHEDULED_DELAY": 10, "persistent": "true", **sent["scheduled"][1]})
    stomp.close()
    check_arrivals(edge, "dead", [quiet, *(sent[it][1] for it in ("rejecting", "expiring", "later", "scheduled"))])
    for way, name, field, value in [
        ("rejecting", "settle rejecting", "troika.outcome", "rejected"),
        ("rejecting", "dead-letter rejecting", "error.type", "dead_lettered"),
        ("rejecting", "settle dead", "troika.outcome", "acknowledged"),
        ("expiring", "remove expiring", "troika.reason", "expired"),
        ("expiring", "store dead", "troika.queues", 1),
        ("dropping", "drop dropping", "error.type", "dropped"),
        ("nowhere", "store amq.direct", "error.type", "unroutable"),
        ("later", "delay later", "messaging.operation.name", "delay"),
        ("later", "deliver dead", "messaging.operation.type", "send"),
        ("scheduled", "settle dead", "messaging.operation.type", "settle"),
    ]:
        span = collector.store.find(sent[way][0], "edge", name)
        s.equal([value, PARENT, "a=1,b=2"], [span.fields.get(field), span.parent, span.raw.trace_state], name)
        s.equal(2 * ("error.type" in span.fields), span.raw.status.code, f"the status of {name}")
    s.equal([], collector.store.of(unsampled), "spans of a message that is not sampled")
    s.ok("dead letters, delays, drops and a message without a route")


def replay(s, collector, edge, _):
    edge.declare("kept", x_history="1h")
    trace, headers = context()
    publish(edge, "kept", headers)
    check_arrivals(edge, "kept", [headers])
    done = edge.run(s.args["troika"], "queue", "replay", "kept", "--since", "1h", *edge.place)
    s.equal(0, done.returncode, done.stderr)
    check_arrivals(edge, "kept", [headers])
    collector.store.find(trace, "edge", "replay kept")
    s.ok("a replay")


def bridges(s, _, edge, core):
    login = f"{USER}:{PASSWORD}@127.0.0.1"
    targets = {
        "amqp091": {"dest-uri": core.uri(), "dest-queue": "amqp091"},
        "amqp10": {"dest-uri": core.uri(), "dest-address": "/queues/amqp10"},
        "openwire": {"dest-uri": f"tcp://{login}:{core.ports['openwire']}", "dest-queue": "openwire"},
        "rocketmq": {"dest-uri": f"rocketmq://127.0.0.1:{edge.ports['nameserver']}", "dest-topic": "Bridged"},
    }
    queues = [*targets, "federated", "networked"]
    for queue in queues:
        bind(edge, queue, "all")
        core.declare(queue)
    create_topic(edge, "Bridged")
    for protocol, target in targets.items():
        source = {"src-uri": "amqp://", "src-queue": protocol, "reconnect-delay": 1}
        edge.put(f"parameters/shovel/%2F/{protocol}", value={**source, "dest-protocol": protocol, **target})
    source = {"src-protocol": "rocketmq", "src-uri": targets["rocketmq"]["dest-uri"], "src-topic": "Bridged"}
    edge.put("parameters/shovel/%2F/topic", value={**source, "dest-uri": core.uri(), "dest-queue": "rocketmq"})
    core.put("parameters/federation-upstream/%2F/edge", value={"uri": edge.uri()})
    core.put("policies/%2F/federated", pattern="^federated$", definition={"federation-upstream": "edge"})
    sent = [context()[1] for _ in range(3)]
    publish(edge, "all", sent[0], "amq.topic")
    device, stomp = Device(clients_of(edge), "sensor"), Peer(clients_of(edge))
    device.publish("all", BODY, UserProperty=list(sent[1].items()))
    device.leave()
    stomp.send("/topic/all", BODY, {"persistent": "true", **sent[2]})
    stomp.close()
    for queue in queues:
        check_arrivals(core, queue, sent)
    s.ok("three formats over shovels of four protocols, federation and a network of brokers")


def remoting(broker, code, body=b"", **fields):
    """The header of the answer to one request of RocketMQ."""
    fields = {name: str(value) for name, value in fields.items()}
    header = json.dumps({"code": code, "extFields": fields, "language": "JAVA", "opaque": 1, "version": 479}).encode()
    with socket.create_connection(("127.0.0.1", broker.ports["remoting"])) as peer, peer.makefile("rb") as answer:
        peer.sendall(struct.pack(">II", 4 + len(header) + len(body), len(header)) + header + body)
        _, length = struct.unpack(">II", answer.read(8))
        header = json.loads(answer.read(length))
    broker.s.equal(0, header["code"], f"the answer to {code}: {header}")
    return header


def create_topic(broker, topic):
    remoting(broker, 17, topic=topic, defaultTopic="TBW102", readQueueNums=1, writeQueueNums=1, perm=6,
             topicFilterType="SINGLE_TAG", order="false")


def rocketmq_retry(s, collector, edge, _):
    trace, headers = context()
    properties = "".join(f"{name}\1{value}\2" for name, value in headers.items())
    create_topic(edge, "Retried")
    sent = remoting(
        edge, 10, BODY.encode(), producerGroup="P", topic="Retried", defaultTopicQueueNums=1, queueId=0, sysFlag=0,
        bornTimestamp=1, flag=0, defaultTopic="TBW102", properties=properties)
    offset = int(sent["extFields"]["msgId"][-16:], 16)
    for delay_level, topic in [(1, "%RETRY%G"), (-1, "%DLQ%G")]:
        remoting(edge, 36, offset=offset, group="G", delayLevel=delay_level)
        source = {"src-protocol": "local", "src-uri": "amqp://", "src-topic": topic, "reconnect-delay": 1}
        edge.declare("retried")
        target = {"dest-uri": "amqp://", "dest-queue": "retried"}
        edge.put(f"parameters/shovel/%2F/r{delay_level}", value=source | target)
        check_arrivals(edge, "retried", [headers])
        collector.store.find(trace, "edge", f"store {topic}")
    stored = collector.store.find(trace, "edge", "store Retried")
    s.equal("0", stored.fields["messaging.destination.partition.id"], "the partition")
    s.ok("a retry and a dead letter of RocketMQ")


def flood_and_outage(s, collector, edge, core):
    edge.declare("flood")
    edge.declare("light")
    publish(edge, "flood", context()[1], count=3000)
    trace, headers = context()
    publish(edge, "light", headers)
    collector.store.find(trace, "edge", "store light")
    s.check(metric(edge, "traced_messages_skipped_total") > 0, "the flood has a share")
    s.ok("a client that samples everything leaves room for another")
    collector.close()
    exported = metric(edge, "spans_exported_total")
    publish(edge, "light", context()[1])
    s.equal(2, len(edge.take("light", 2)), "messages without a collector")
    s.until("dropped spans", lambda: metric(edge, 'spans_dropped_total{reason="collector"}') > 0)
    s.equal(1, edge.output().count("spans do not reach the collector"), "warnings")
    collector.start()
    for broker, service in [(edge, "edge"), (core, "core")]:
        trace, headers = context()
        broker.declare("again")
        publish(broker, "again", headers)
        collector.store.find(trace, service, "store again")
    s.until("counted spans", lambda: metric(edge, "spans_exported_total") > exported)
    s.ok("a collector that is down costs counted spans")


def tls_and_stop(s, *_):
    with tempfile.TemporaryDirectory() as folder:
        tls = Path(folder, "tls")
        subprocess.run([s.args["troika"], "certificates", tls, "--client", "ann"], check=True, capture_output=True)
        store = SpanStore(s, tls)
        options = {
            "ENDPOINT": f"localhost:{store.port}", "PROTOCOL": "grpc", "COMPRESSION": "gzip", "TIMEOUT": "soon",
            "HEADERS": f"authorization=Bearer%20{PASSWORD}", "CERTIFICATE": tls / "ca.pem",
            "CLIENT_CERTIFICATE": tls / "ann.pem", "CLIENT_KEY": tls / "ann-key.pem"}
        variables = {f"OTEL_EXPORTER_OTLP_{name}": value for name, value in options.items()}
        with contextlib.closing(Troika(s, OTEL_BSP_SCHEDULE_DELAY=10**9, **variables)) as broker:
            trace, headers = context()
            broker.declare("last")
            publish(broker, "last", headers)
            broker.check_secrecy()
            broker.process.terminate()
            s.equal(0, broker.process.wait(), "the exit code")
            store.find(trace, "troika", "store last")
            s.equal(f"Bearer {PASSWORD}", store.headers["authorization"], "the header")
            s.check('OTEL_EXPORTER_OTLP_TIMEOUT="soon" is ignored' in broker.output(), broker.output())
    s.ok("gRPC with a client certificate, a header and gzip; the stop sends the last spans")


def start_core(s, stack, collector):
    """Returns a follower."""
    secret = Path(stack.enter_context(tempfile.TemporaryDirectory()), "secret")
    secret.write_text("the same text on all nodes")
    names = [f"127.0.0.1:{port}" for port in free_ports(3)]
    variables = {
        "OTEL_EXPORTER_OTLP_ENDPOINT": collector.grpc, "OTEL_EXPORTER_OTLP_PROTOCOL": "grpc",
        "OTEL_SERVICE_NAME": "core", "TROIKA__CLUSTER__ELECTION_TIMEOUT_MS": 30_000, **QUICK,
        # The agent rewrites the Java client's classes in the middle of its handshake.
        "TROIKA__AMQP__HANDSHAKE_TIMEOUT": 100_000}
    flags = ["--cluster-nodes", ",".join(names), "--cluster-secret-file", secret, "--cluster-advertise"]
    for kind, name in zip([Member, Member, Troika], names, strict=True):
        node = stack.enter_context(contextlib.closing(kind(s, *flags, name, **variables)))
    s.equal("follower", Member.status(node)["role"], "the role of the last node")
    return node


def start_edge(s, stack, collector, core):
    settings = Path(stack.enter_context(tempfile.TemporaryDirectory()), "troika.toml")
    settings.write_text(f"""[activemq]
        broker_name = "edge"
        [[activemq.network_connectors]]
        uri = "static:(tcp://127.0.0.1:{core.ports['openwire']})"
        static_bridge = true
        statically_included_destinations = ["queue://networked"]""")
    [mqtt] = free_ports(1)
    edge = Troika(
        s, "--mqtt-port", str(mqtt), "--config", settings, OTEL_EXPORTER_OTLP_ENDPOINT=collector.http,
        OTEL_EXPORTER_OTLP_COMPRESSION="gzip", OTEL_RESOURCE_ATTRIBUTES="service.name=edge,zone=a%20b",
        OTEL_BSP_EXPORT_TIMEOUT=3000, **QUICK)
    edge.ports["mqtt"] = mqtt
    return stack.enter_context(contextlib.closing(edge))


def traces(s):
    with contextlib.ExitStack() as stack:
        collector = stack.enter_context(contextlib.closing(Collector(s)))
        core = start_core(s, stack, collector)
        edge = start_edge(s, stack, collector, core)
        for step in [from_mqtt_to_jms, bad_ends, replay, bridges, rocketmq_retry, flood_and_outage, tls_and_stop]:
            try:
                if s.args.get("only", "") in step.__name__:
                    step(s, collector, edge, core)
            except BaseException:
                print(edge.output()[-1500:])
                raise
        exported = b"".join(span.raw.SerializeToString() for span in collector.store.spans)
        s.check(BODY.encode() not in exported and PASSWORD.encode() not in exported, "a body or password in a span")


run(traces)
