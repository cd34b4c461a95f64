"""RabbitMQ's AMQP 1.0 client for Python, which is in the directory `rabbitmq_python`. Its time-outs are 60 s."""

import importlib
import sys

from scenario import Scenario, run

sys.path.insert(0, Scenario(sys.argv[1:]).args["rabbitmq_python"])
client = importlib.import_module("rabbitmq_amqp_python_client")
SendException = importlib.import_module("rabbitmq_amqp_python_client.qpid.proton.utils").SendException


class Enough(Exception):
    """Only an exception ends the loop of a consumer."""


class Worker(client.AMQPMessagingHandler):
    """Returns its first message with an annotation, and accepts the second."""

    def __init__(self):
        super().__init__()
        self.seen = []

    def on_amqp_message(self, event):
        self.seen.append((bytes(event.message.body), event.message.annotations.get("x-opt-reason")))
        if len(self.seen) == 1:
            self.delivery_context.requeue_with_annotations(event, {client.symbol("x-opt-reason"): "busy"})
        else:
            self.delivery_context.accept(event)
            raise Enough


def connect(s):
    connection = client.Environment(uri=f"amqp://guest:guest@{s.host}:{s.port}/").connection()
    connection.dial()
    return connection


def management(s):
    connection, exchange = connect(s), s.name("python.orders")
    manager = connection.management()
    manager.declare_exchange(client.ExchangeSpecification(name=exchange))
    publisher = connection.publisher(client.AddressHelper.exchange_address(exchange, "new"))

    def publish():
        try:
            return publisher.publish(client.Message(body=b"order")).remote_state
        except SendException as refused:
            return refused.state

    for kind, specification in (("classic", client.ClassicQueueSpecification),
                                ("quorum", client.QuorumQueueSpecification)):
        queue = s.name(f"python.{kind}")
        manager.declare_queue(specification(name=queue))
        binding = manager.bind(client.ExchangeToQueueBindingSpecification(exchange, queue, "new"))
        s.equal([client.OutcomeState.ACCEPTED] * 2, [publish(), publish()], "the outcomes")
        info = manager.queue_info(queue)
        s.equal((kind, 2), (info.queue_type.value, info.message_count), "the queue")
        s.equal(2, manager.purge_queue(queue), "purged messages")
        manager.unbind(binding)
        s.equal(client.OutcomeState.RELEASED, publish(), "the outcome without a binding")
        manager.delete_queue(queue)
        with s.open() as other:
            s.closes_channel(other, 404, f"NOT_FOUND - no queue '{queue}' in vhost '/'",
                             lambda channel, queue=queue: channel.queue_declare(queue, passive=True))
    publisher.close()
    manager.delete_exchange(exchange)
    connection.close()
    s.ok("queues, exchanges and bindings are managed")


def consuming(s):
    connection, queue, worker = connect(s), s.name("python.jobs"), Worker()
    connection.management().declare_queue(client.QuorumQueueSpecification(name=queue))
    address = client.AddressHelper.queue_address(queue)
    connection.publisher(address).publish(client.Message(body=b"job"))
    try:
        connection.consumer(address, message_handler=worker).run()
    except Enough:
        pass
    s.equal([(b"job", None), (b"job", "busy")], worker.seen, "the deliveries")
    s.ok("a message returns with an annotation")


run(management, consuming)
