"""Definitions as RabbitMQ 4.3 exports them: users log in with their old passwords, and find what was declared."""

import json
import os
import tempfile

import pika

from scenario import run


def document(s, vhost, user):
    return {
        "rabbitmq_version": "4.3.6",
        "rabbitmq_definition_format": "cluster",
        "users": [
            {
                "name": user,
                # "test12", the example in RabbitMQ's documentation.
                "password_hash": "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR",
                "hashing_algorithm": "rabbit_password_hashing_sha256",
                "tags": ["administrator"],
                "limits": {},
            }
        ],
        "vhosts": [
            {
                "name": vhost,
                "limits": {"max-queues": 3},
                "metadata": {"description": "moved", "tags": [], "default_queue_type": "classic"},
            }
        ],
        "permissions": [{"user": user, "vhost": vhost, "configure": ".*", "write": ".*", "read": ".*"}],
        "topic_permissions": [],
        "parameters": [],
        "global_parameters": [{"name": "cluster_tags", "value": []}],
        "policies": [
            {
                "vhost": vhost,
                "name": "short",
                "pattern": "^orders$",
                "apply-to": "queues",
                "definition": {"max-length": 2, "overflow": "reject-publish"},
                "priority": 0,
            }
        ],
        "queues": [
            {
                "vhost": vhost,
                "name": name,
                "type": "classic",
                "durable": True,
                "auto_delete": False,
                "arguments": {"x-queue-type": "classic", **arguments},
            }
            for name, arguments in (("orders", {}), ("letters", {"x-max-length": 1}))
        ],
        "exchanges": [
            {
                "vhost": vhost,
                "name": "events",
                "type": "topic",
                "durable": True,
                "auto_delete": False,
                "arguments": {"alternate-exchange": "amq.fanout"},
            }
        ],
        "bindings": [
            {
                "vhost": vhost,
                "source": source,
                "destination": queue,
                "destination_type": "queue",
                "routing_key": key,
                "arguments": {},
            }
            for source, queue, key in (("events", "orders", "order.#"), ("amq.fanout", "letters", ""))
        ],
    }


def moved(s):
    vhost, user = s.name("moved"), s.name("carol")
    with tempfile.TemporaryDirectory() as directory:
        path = os.path.join(directory, "definitions.json")
        with open(path, "w") as file:
            json.dump(document(s, vhost, user), file)
        s.operate("definitions", "import", path)
        s.operate("rabbitmqctl", "-q", "import_definitions", path)
    credentials = pika.PlainCredentials(user, "test12")
    connection = s.open(virtual_host=vhost, credentials=credentials)
    s.ok("the password of the definitions")
    channel = connection.channel()
    channel.queue_declare("letters", durable=True, arguments={"x-max-length": 1})
    s.ok("the same declaration matches")
    channel.confirm_delivery()
    for body in (b"1", b"2"):
        channel.basic_publish("events", "order.new", body)
        channel.basic_publish("events", "lost", body)
    try:
        channel.basic_publish("events", "order.new", b"3")
        raise AssertionError("the policy's limit has no effect")
    except pika.exceptions.NackError:
        s.ok("the policy limits the queue")
    s.equal([b"1", b"2"], s.bodies(channel, "orders", 2), "routed by the binding")
    s.equal([b"2"], s.bodies(channel, "letters", 1), "routed by the alternate exchange")
    s.closes_channel(connection, 406,
                     f"PRECONDITION_FAILED - inequivalent arg 'x-max-length' for queue 'letters' in vhost '{vhost}': "
                     "received none but current is the value '1' of type 'long'",
                     lambda c: c.queue_declare("letters", durable=True))
    connection.close()


run(moved)
