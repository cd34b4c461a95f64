"""Virtual hosts: the same names in two of them, what stays inside, refusals with their texts, and the end of one."""

import subprocess

import pika

from scenario import run


def create(s, name, *options):
    s.operate("vhost", "add", name, *options)
    return name


def refused(s, vhost, text):
    """connection.open must be refused with exactly this text."""
    try:
        s.open(virtual_host=vhost)
    except pika.exceptions.ProbableAccessDeniedError as denied:
        found = str(denied).replace("\\'", "'")
        s.check("(530)" in found and text in found, f"expected {text}, found {denied}")
        s.ok(f"530 {text}")
        return
    raise AssertionError(f"{vhost} was opened")


def names(s):
    ours = create(s, s.name("ours"))
    queue, exchange = s.name("same"), s.name("same-x")
    there, here = s.open(virtual_host=ours), s.open()
    for connection, where in ((there, b"ours"), (here, b"default")):
        channel = connection.channel()
        channel.queue_declare(queue, durable=True)
        channel.exchange_declare(exchange, "fanout", durable=True)
        channel.queue_bind(queue, exchange)
        channel.basic_publish(exchange, "", where)
    s.equal([b"ours"], s.bodies(there.channel(), queue, 1), "in the new virtual host")
    s.equal([b"default"], s.bodies(here.channel(), queue, 1), "in the default one")
    s.closes_channel(there, 404, f"NOT_FOUND - no queue 'none' in vhost '{ours}'",
                     lambda c: c.queue_declare("none", passive=True))
    s.closes_channel(there, 404, f"NOT_FOUND - no exchange 'none' in vhost '{ours}'",
                     lambda c: c.basic_publish("none", "", b""))
    s.closes_channel(there, 406,
                     f"PRECONDITION_FAILED - inequivalent arg 'durable' for queue '{queue}' in vhost '{ours}': "
                     "received 'false' but current is 'true'",
                     lambda c: c.queue_declare(queue))
    channel = here.channel()
    channel.queue_delete(queue)
    channel.exchange_delete(exchange)
    s.equal(0, s.ready(there.channel(), queue), "the other queue stays")


def inside(s):
    """Dead letters, alternate exchanges and bindings between exchanges do not leave their virtual host."""
    ours = create(s, s.name("inside"))
    caught, other, main, dying = (s.name(name) for name in ("caught", "other", "main", "dying"))
    there, here = s.open(virtual_host=ours).channel(), s.open().channel()
    for channel in (there, here):
        channel.exchange_declare(other, "fanout")
        channel.queue_declare(caught)
        channel.queue_bind(caught, other)
    there.exchange_declare(main, "direct", arguments={"alternate-exchange": other})
    there.basic_publish(main, "unbound", b"alternate")
    there.queue_declare(dying, arguments={"x-dead-letter-exchange": other, "x-message-ttl": 0})
    there.basic_publish("", dying, b"dead")
    there.exchange_bind(other, main, "bound")
    there.basic_publish(main, "bound", b"bound")
    s.equal([b"alternate", b"bound", b"dead"], sorted(s.bodies(there, caught, 3)), "inside")
    s.empty(here, caught)
    here.queue_delete(caught)
    here.exchange_delete(other)


def limits(s):
    few = create(s, s.name("few"), "--max-connections=1", "--max-queues=1")
    connection = s.open(virtual_host=few)
    refused(s, few, f"NOT_ALLOWED - access to vhost '{few}' refused for user 'guest': connection limit (1) is reached")
    connection.channel().queue_declare("one")
    s.operate("vhost", "add", few, "--max-connections=-1")
    try:
        connection.channel().queue_declare("two")
    except pika.exceptions.ChannelClosedByBroker as closed:
        text = f"PRECONDITION_FAILED - cannot declare queue 'two': queue limit in vhost '{few}' (1) is reached"
        s.equal((406, text), (closed.reply_code, closed.reply_text), "the second queue")
        s.ok(text)
    else:
        raise AssertionError("the limit of queues has no effect")
    s.open(virtual_host=few).close()


def end(s):
    name = create(s, s.name("short-lived"))
    connection = s.open(virtual_host=name)
    connection.channel().queue_declare("q", durable=True)
    s.operate("vhost", "delete", name)
    try:
        s.until("the end of the connection", lambda: connection.process_data_events(0.1))
    except pika.exceptions.ConnectionClosedByBroker as closed:
        text = f"CONNECTION_FORCED - vhost '{name}' is deleted"
        s.equal((320, text), (closed.reply_code, closed.reply_text), "the end")
        s.ok(text)
    refused(s, name, f"NOT_ALLOWED - vhost {name} not found")
    create(s, name)
    s.closes_channel(s.open(virtual_host=name), 404, f"NOT_FOUND - no queue 'q' in vhost '{name}'",
                     lambda c: c.queue_declare("q", passive=True))


def deletion(s):
    """`rabbitmqctl` deletes a queue in its virtual host only, and keeps a full one if asked to."""
    vhosts = [create(s, s.name(base)) for base in ("deleting", "keeping")]
    channels = [s.open(virtual_host=vhost).channel() for vhost in vhosts]
    for channel in channels:
        channel.confirm_delivery()
        channel.queue_declare("q", durable=True)
        channel.basic_publish("", "q", b"waiting")
    words = ["delete_queue", "-p", vhosts[0], "q"]
    refusal = subprocess.run([s.args["troikactl"], *words, "--if-empty"], capture_output=True)
    s.equal((69, 1), (refusal.returncode, s.ready(channels[0], "q")), "exit code and messages")
    s.equal("Queue was successfully deleted with 1 ready messages\n", s.rabbitmqctl(*words), "the answer")
    s.equal([b"waiting"], s.bodies(channels[1], "q", 1), "in the other virtual host")


def survives(s):
    kept = create(s, s.name("kept"))
    channel = s.open(virtual_host=kept).channel()
    channel.queue_declare("q", durable=True)
    channel.confirm_delivery()
    channel.basic_publish("", "q", b"kept", pika.BasicProperties(delivery_mode=2))
    s.kill_server()
    s.equal([b"kept"], s.bodies(s.open(virtual_host=kept).channel(), "q", 1), "after a kill")


run(names, inside, limits, end, deletion, survives)
