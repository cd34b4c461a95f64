"""Declares queues whose options hold for every protocol; `openwire.DeclaredQueues` uses them."""

from scenario import run


def declare(s):
    connection = s.open()
    channel = connection.channel()
    for name, arguments in (
        ("single-active", {"x-single-active-consumer": True}),
        ("drop-head", {"x-max-length": 2}),
        ("reject-publish", {"x-max-length": 2, "x-overflow": "reject-publish"}),
    ):
        channel.queue_declare(s.name(name), durable=True, arguments=arguments)
    connection.close()
    print("READY", flush=True)


run(declare)
