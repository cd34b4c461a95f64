"""The rows of `widths.py` that are loads of `troika bench`."""

import subprocess

from nodes import ROWS, Nodes, Row, fresh


def add(name: str, text: str, size: int, plain: str | None, messages: int, options: str) -> None:
    def load(nodes: Nodes, n: int) -> None:
        words = ["bench", *options.format(n=n).split(), "--quiet", "--queue", fresh(), "--messages", str(messages)]
        with nodes.costs(messages):
            subprocess.run([nodes.generator, *words], cwd=nodes.folder, check=True, capture_output=True)

    ROWS.append(Row(name, text, size, plain, load, is_short=False))


WAITING = "--window 1 --producers {n} --consumers 4 --queues 4"

add("window", "AMQP 0-9-1 with a window of n", 100, None, 30000, "amqp --window {n}")
add("tls", "the same over TLS", 100, "window", 30000, "amqp --window {n} --tls-ca ca.pem")
add("amqp10", "AMQP 1.0 with a window of n", 100, "window", 30000, "amqp10 --window {n}")
add("convert", "from AMQP 1.0 to 0-9-1, with a window of n", 100, "window", 30000, "amqp10 --convert --window {n}")
add("stream", "a stream with a window of n", 1000, "window", 100000, "stream --window {n}")
add("jms", "OpenWire with n senders that wait", 4, None, 4000, "openwire " + WAITING)
add("xa", "the same, and each send and ack is an XA transaction", 4, "jms", 2000, "openwire --xa " + WAITING)
add("pull", "RocketMQ with n senders that wait", 4, None, 6000, "rocketmq " + WAITING)
add("pop", "the same with POP", 4, "pull", 6000, "rocketmq --pop " + WAITING)
add("grpc", "the same over gRPC", 4, "pull", 6000, "rocketmq --grpc 8081 " + WAITING)
add("batch", "RocketMQ with batches of n", 10, "pull", 30000, "rocketmq --batch {n} --consumers 2")
add("qos1", "MQTT at QoS 1, with 64 B and a window of n", 10, None, 10000, "mqtt --size 64 --window {n}")
add("qos2", "the same at QoS 2", 10, "qos1", 5000, "mqtt --qos 2 --size 64 --window {n}")
add("filters", "MQTT beside n filters that do not match", 1000, "qos1", 10000, "mqtt --size 64 --subscriptions {n}")
