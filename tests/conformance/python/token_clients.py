"""Clients whose password is a token: large ones, renewals, and the end of each connection when its token expires."""

import asyncio
import base64
import json
import time
import urllib.error
import urllib.request

import pika
import rstream
import stomp
from rstream.recovery import BackOffRecoveryStrategy

from logins_oauth import ALL, token
from mqtt_steps import Device
from scenario import run
from stomp_peer import Peer
from timeouts import ANSWER_S

rstream.constants.DEFAULT_REQUEST_TIMEOUT = ANSWER_S

REFUSED = "NOT_ALLOWED - New secret was refused by one of the backends"


def amqp(s, password):
    return s.open(credentials=pika.PlainCredentials("", password))


def closed_by_server(action):
    try:
        action()
    except pika.exceptions.ConnectionClosedByBroker as closed:
        return closed.reply_code, closed.reply_text
    return None


def stream(s, password):
    return rstream.Producer(s.host, int(s.args["stream"]), username="", password=password,
                            recovery_strategy=BackOffRecoveryStrategy(enable=False))


def api(s, path, authorization):
    request = urllib.request.Request(f"http://{s.host}:{s.args['management']}/api/{path}")
    request.add_header("Authorization", authorization)
    try:
        with urllib.request.urlopen(request, timeout=ANSWER_S) as answer:
            return json.load(answer)
    except urllib.error.HTTPError as refusal:
        with refusal:
            return refusal.code


def large_tokens(s):
    large = token(f"{ALL} tag:management", padding=23_000)
    s.check(30_000 < len(large) < 32_000, f"the token has {len(large)} bytes")
    with amqp(s, large) as connection:
        connection.update_secret(large, "again")
    for version, port in [("5", "mqtt"), ("3.1.1", "web_mqtt")]:
        device = Device(s, "large", version, port, login=("any", large))
        s.equal(0, device.code, f"MQTT {version}")
        device.leave()
    Peer(s, vhost="/", headers={"login": "any", "passcode": large}).connection.disconnect()

    async def create_stream():
        async with stream(s, large) as producer:
            await producer.create_stream(s.name("large"))

    asyncio.run(create_stream())
    for header in (f"Bearer {large}", "Basic " + base64.b64encode(f":{large}".encode()).decode()):
        s.equal("ann", api(s, "whoami", header)["name"], header[:6])
    s.equal(401, api(s, "whoami", f"Bearer {token()}"), "a token without a tag")
    s.ok("a token of 30 KB passes in each protocol")


def narrower_grants(s):
    kept, lost, cancelled = s.name("kept"), s.name("lost"), []
    with amqp(s, token()) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.add_on_cancel_callback(lambda frame: cancelled.append(frame.method.consumer_tag))
        for queue in (kept, lost):
            channel.queue_declare(queue, durable=True)
            channel.basic_consume(queue, lambda *_: None, consumer_tag=queue)
        channel.basic_publish("", kept, b"permitted")
        connection.update_secret(token("read:*/kept*"), "narrower")
        s.until("the cancel", lambda: connection.process_data_events(0) or cancelled)
        s.equal([lost], cancelled, "cancelled consumers")
        try:
            channel.basic_publish("", kept, b"no longer permitted")
            raise AssertionError("the old grant still holds")
        except pika.exceptions.ChannelClosedByBroker as closed:
            s.equal(403, closed.reply_code, "the publish")
        connection.update_secret(token(), "wider")
        connection.channel().queue_delete(lost)
    s.ok("the grants of a new token replace the old ones")


def refused_renewals(s):
    for new, text in [
        (token(user="bob"), REFUSED),
        (token(seconds=-5), REFUSED),
        (token(secret=b"forged"), REFUSED),
        ("guest", REFUSED),
        (token("read:other/*"), "NOT_ALLOWED - access to vhost '/' refused for user 'ann'"),
    ]:
        connection = amqp(s, token())
        s.equal((530, text), closed_by_server(lambda c=connection, new=new: c.update_secret(new, "test")), "the close")
    s.ok("a renewal needs a valid token of the same user")


def expiry(s):
    seconds = 2
    while True:
        short, begun = token(seconds=seconds), time.time()
        try:
            idle, renewed = amqp(s, short), amqp(s, short)
            renewed.update_secret(token(), "in time")
            channel = idle.channel()
            channel.basic_consume(channel.queue_declare("", exclusive=True).method.queue, lambda *_: None)
            devices = [Device(s, f"expiring-{version}", version, login=("any", short)) for version in ("5", "3.1.1")]
            peer = Peer(s, vhost="/", headers={"login": "any", "passcode": short})
            if time.time() < int(begun) + seconds:
                break
        except (pika.exceptions.AMQPError, stomp.exception.StompException, ConnectionError):
            s.check(time.time() >= int(begun) + seconds, "a login with a valid token has failed")
        # The machine is too busy for so short a life.
        seconds *= 2
    s.equal((320, "CONNECTION_FORCED - credential expired"), closed_by_server(channel.start_consuming), "AMQP")
    s.check(time.time() >= int(begun) + seconds, "the connection has ended early")
    s.equal(0xA0, devices[0].ends.get(timeout=ANSWER_S), "MQTT 5: maximum connect time")
    devices[1].ends.get(timeout=ANSWER_S)
    error = peer.answer("ERROR")
    s.check("credential expired" in f"{error.headers} {error.body}", f"STOMP: {error}")
    renewed.channel().queue_declare("", exclusive=True)
    renewed.close()
    s.ok("idle connections end with their token, and a renewed one stays")


run(large_tokens, narrower_grants, refused_renewals, expiry)
