"""Consumers that send single POP requests or gRPC calls, so that a program decides about each acknowledgement."""

import base64
import json
import os
import queue
import re
import socket
import struct
import sys
import time
import uuid
from dataclasses import dataclass

import grpc
from google.protobuf.duration_pb2 import Duration

from scenario import Scenario
from timeouts import ANSWER_S

# The client makes a directory for its log below the home directory when it is imported.
os.environ["HOME"] = os.path.dirname(Scenario(sys.argv[1:]).args["tls"])

from rocketmq.grpc_protocol import definition_pb2 as types, service_pb2 as calls, service_pb2_grpc  # noqa: E402

BROKER = "broker-a"
# An invisible time that no step outlasts, in seconds.
LONG = 600


class Refused(Exception):
    def __init__(self, code):
        super().__init__(f"refused {code}")


@dataclass
class Leased:
    body: str
    attempt: int
    handle: str
    id: str = ""


def remoting(s, code, body=b"", **fields):
    """Returns the code, the fields and the body of the answer."""
    fields = {name: str(value) for name, value in fields.items()}
    header = json.dumps({"code": code, "extFields": fields, "language": "JAVA", "opaque": 1, "version": 479}).encode()
    body = body if isinstance(body, bytes) else json.dumps(body).encode()
    with socket.create_connection((s.host, int(s.args["remoting"])), ANSWER_S) as link, link.makefile("rb") as answer:
        link.sendall(struct.pack(">II", 4 + len(header) + len(body), len(header)) + header + body)
        total, length = struct.unpack(">II", answer.read(8))
        header = json.loads(answer.read(length))
        return header["code"], header.get("extFields", {}), answer.read(total - 4 - length)


def done(s, code, body=b"", **fields):
    result, fields, body = remoting(s, code, body, **fields)
    if result != 0:
        raise Refused(result)
    return fields, body


def records(data):
    """The queue, the offset, the count of redeliveries, the body and the properties of each message."""
    while data:
        size, queue_id, offset, count, length = struct.unpack_from(">i8xi4xq44xi8xi", data)
        rest = data[88 + length:size]
        properties = dict(re.findall("([^\1\2]+)\1([^\2]*)", rest[rest[0] + 3:].decode()))
        yield queue_id, offset, count, data[88:88 + length].decode(), properties
        data = data[size:]


class PopConsumer:
    name = "POP"

    def __init__(self, s, topic, group, is_ordered):
        self.s, self.topic, self.group, self.is_ordered = s, topic, group, is_ordered

    def receive(self, wait_s, count=32, invisible_s=LONG, tags="*", sql=None):
        code, answer, body = remoting(
            self.s, 200050, consumerGroup=self.group, topic=self.topic, queueId=-1, maxMsgNums=count, initMode=1,
            invisibleTime=invisible_s * 1000, pollTime=wait_s * 1000, bornTime=int(time.time() * 1000),
            expType="SQL92" if sql else "TAG", exp=sql or tags, order=str(self.is_ordered).lower())
        if code not in (0, 210):
            raise Refused(code)
        found = []
        for queue_id, offset, redeliveries, text, properties in records(body):
            start = re.search(f"(?:^|;)0 {queue_id} (\\d+)", answer["startOffsetInfo"])
            terms = " ".join(answer[name] for name in ("popTime", "invisibleTime", "reviveQid"))
            handle = properties.get("POP_CK") or f"{start[1]} {terms} 0 {BROKER} {queue_id} {offset}"
            counted = re.search(f"qo{queue_id}%{offset} (\\d+)", answer.get("orderCountInfo", ""))
            found.append(Leased(text, 1 + (int(counted[1]) if counted else redeliveries), handle))
        return found

    def fields(self, message):
        parts = message.handle.split()
        topic = self.topic if parts[4] == "0" else f"%RETRY%{self.group}_{self.topic}"
        return {"consumerGroup": self.group, "topic": topic, "queueId": parts[6], "offset": parts[7],
                "extraInfo": message.handle}

    def ack(self, message):
        done(self.s, 200051, **self.fields(message))

    def ack_batch(self, messages):
        """The messages are from one pop, and at most 8 offsets behind its first."""
        start, pop_time, invisible, revive, mark, _, queue_id, _ = messages[0].handle.split()
        bits = sum(1 << int(message.handle.split()[7]) - int(start) for message in messages)
        ack = {"c": self.group, "t": self.topic, "r": mark, "so": int(start), "q": int(queue_id), "rq": int(revive),
               "pt": int(pop_time), "it": int(invisible), "b": base64.b64encode(bytes([bits])).decode()}
        done(self.s, 200151, {"brokerName": BROKER, "acks": [ack]})

    def change(self, message, seconds):
        answer, _ = done(self.s, 200053, invisibleTime=seconds * 1000, **self.fields(message))
        parts = message.handle.split()
        terms = [answer[name] for name in ("popTime", "invisibleTime", "reviveQid")]
        return Leased(message.body, message.attempt, " ".join([parts[7], *terms, *parts[4:]]))


class GrpcConsumer:
    name = "gRPC"

    def __init__(self, s, topic, group, _is_ordered):
        self.s, self.topic, self.group = s, types.Resource(name=topic), types.Resource(name=group)
        self.metadata = [("x-mq-client-id", uuid.uuid4().hex), ("x-mq-language", "PYTHON")]
        self.dial()
        self.send_settings()

    def dial(self):
        options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
        channel = grpc.insecure_channel(f"{self.s.host}:{self.s.args['grpc']}", options)
        self.stub = service_pb2_grpc.MessagingServiceStub(channel)

    def send_settings(self):
        commands = queue.Queue()
        commands.put(calls.TelemetryCommand(settings=types.Settings(
            client_type=types.SIMPLE_CONSUMER, request_timeout=Duration(seconds=ANSWER_S),
            subscription=types.Subscription(group=self.group))))
        self.telemetry = self.stub.Telemetry(iter(commands.get, None), metadata=self.metadata, wait_for_ready=True)
        next(self.telemetry)

    def call(self, method, request):
        answer = method(request, metadata=self.metadata, timeout=ANSWER_S, wait_for_ready=True)
        if answer.status.code != types.OK:
            raise Refused(answer.status.code)
        return answer

    def receive(self, wait_s, count=32, invisible_s=LONG, tags="*", sql=None):
        request = calls.ReceiveMessageRequest(
            group=self.group, message_queue=types.MessageQueue(topic=self.topic, broker=types.Broker(name=BROKER)),
            filter_expression=types.FilterExpression(type=types.SQL if sql else types.TAG, expression=sql or tags),
            batch_size=count, invisible_duration=Duration(seconds=invisible_s),
            long_polling_timeout=Duration(seconds=wait_s))
        first, *rest = self.stub.ReceiveMessage(request, metadata=self.metadata, timeout=ANSWER_S)
        if first.status.code not in (types.OK, types.MESSAGE_NOT_FOUND):
            raise Refused(first.status.code)
        found = [(it.message.body.decode(), it.message.system_properties) for it in rest if it.HasField("message")]
        return [Leased(text, it.delivery_attempt, it.receipt_handle, it.message_id) for text, it in found]

    def ack(self, message):
        self.ack_batch([message])

    def ack_batch(self, messages):
        entries = [calls.AckMessageEntry(message_id=it.id, receipt_handle=it.handle) for it in messages]
        self.call(self.stub.AckMessage, calls.AckMessageRequest(group=self.group, topic=self.topic, entries=entries))

    def change(self, message, seconds):
        answer = self.call(self.stub.ChangeInvisibleDuration, calls.ChangeInvisibleDurationRequest(
            group=self.group, topic=self.topic, receipt_handle=message.handle, message_id=message.id,
            invisible_duration=Duration(seconds=seconds)))
        return Leased(message.body, message.attempt, answer.receipt_handle, message.id)

    def give_up(self, message):
        self.call(self.stub.ForwardMessageToDeadLetterQueue, calls.ForwardMessageToDeadLetterQueueRequest(
            group=self.group, topic=self.topic, receipt_handle=message.handle, message_id=message.id))

    def heartbeat(self):
        self.call(self.stub.Heartbeat, calls.HeartbeatRequest(group=self.group, client_type=types.SIMPLE_CONSUMER))
