"""The stream client `rstream`, whose messages are any bytes.

With `original=NAME`, the steps that only Troika passes are left out, and outcomes are printed without a verdict.
`only=TEXT` chooses steps by name. `user=NAME` has the password `sesame`.
"""

import asyncio
import contextlib
import ssl
import sys
import tempfile
import time

import pika
import rstream
from rstream import ConsumerOffsetSpecification, OffsetType, RawMessage
from rstream.recovery import BackOffRecoveryStrategy

from scenario import run
from timeouts import ANSWER_S

rstream.constants.DEFAULT_REQUEST_TIMEOUT = ANSWER_S
rstream.connection.CONNECT_TIMEOUT = ANSWER_S

STEPS = []


def step(name, expected, is_compared=True):
    def register(body):
        STEPS.append((name, expected, is_compared, body))
        return body
    return register


def numbers(start, end):
    """Each number is the body and the publishing id of a message."""
    return [RawMessage(b"%d" % number, number) for number in range(start, end)]


class Reader(asyncio.Queue):
    async def body(self):
        return (await asyncio.wait_for(self.get(), ANSWER_S)).decode()

    async def bodies(self, count):
        return [await self.body() for _ in range(count)]

    async def in_order(self, start, end):
        return await self.bodies(end - start) == [str(number) for number in range(start, end)]


class Clients:
    """Makes clients for the stream of one step, which end with it."""

    def __init__(self, s, stream, stack):
        self.s, self.stream, self.stack = s, stream, stack
        user = s.args.get("user", "guest")
        self.options = {"host": s.host, "port": int(s.args.get("stream", "5552")), "username": user,
                        "password": user if user == "guest" else "sesame",
                        "recovery_strategy": BackOffRecoveryStrategy(enable=False)}

    async def open(self, kind, **options):
        return await self.stack.enter_async_context(kind(**self.options, **options))

    async def publish(self, messages, name=None, codec=None, **options):
        """Returns when all are confirmed."""
        answers = asyncio.Queue()

        def note(status):
            answers.put_nowait(status.is_confirmed)

        async with rstream.Producer(**self.options, default_batch_publishing_delay=0.01, **options) as producer:
            if codec:
                await producer.send_sub_entry(self.stream, messages, codec, name, note)
            else:
                await producer.send_batch(self.stream, messages, name, note)
            for _ in range(1 if codec else len(messages)):
                self.s.check(await asyncio.wait_for(answers.get(), ANSWER_S), "a message is refused")

    async def read(self, kind=OffsetType.FIRST, offset=None, **options):
        reader = Reader()
        reader.consumer = await self.open(rstream.Consumer)
        reader.id = await reader.consumer.subscribe(
            self.stream, lambda body, _: reader.put_nowait(body),
            offset_specification=ConsumerOffsetSpecification(kind, offset), **options)
        return reader

    async def store(self, offset):
        async with rstream.Consumer(**self.options) as consumer:
            await consumer.store_offset(self.stream, "billing", offset)
        while await self.stored() != offset:
            await asyncio.sleep(0.02)

    async def stored(self):
        async with rstream.Consumer(**self.options) as consumer:
            with contextlib.suppress(rstream.OffsetNotFound):
                return await consumer.query_offset(self.stream, "billing")


@step("de-duplication", "True")
async def deduplication(c):
    for start, end in [(1, 100), (50, 150), (149, 151)]:
        await c.publish(numbers(start, end), "meter")
    return await (await c.read()).in_order(1, 151)


@step("a batch with gzip", "(True, True)")
async def batch(c):
    await c.publish(numbers(0, 500), codec=rstream.CompressionType.Gzip)
    return await (await c.read()).in_order(0, 500), await (await c.read(OffsetType.OFFSET, 55)).in_order(55, 500)


@step("each kind of offset", "['0', '20', '7', '10', '21']")
async def offsets(c):
    await c.publish(numbers(0, 10))
    await asyncio.sleep(0.02)
    between = time.time_ns() // 10**6
    await asyncio.sleep(0.02)
    await c.publish(numbers(10, 20))
    await c.publish(numbers(20, 21))
    starts = [(OffsetType.FIRST,), (OffsetType.LAST,), (OffsetType.OFFSET, 7), (OffsetType.TIMESTAMP, between)]
    firsts = [await (await c.read(*start)).body() for start in starts]
    at_end = await c.read(OffsetType.NEXT)
    await c.publish(numbers(21, 22))
    return [*firsts, await at_end.body()]


@step("stored offsets", "(None, 3)")
async def stored_offsets(c):
    before = await c.stored()
    await c.store(39)
    await c.store(3)
    return before, await c.stored()


@step("filters", "['1', '4', '7']")
async def filters(c):
    async def colour(message):
        return ["green", "red", "blue"][message.publishing_id % 3]

    await c.publish(numbers(0, 9), filter_value_extractor=colour)
    red = rstream.FilterConfiguration(["red"], lambda body: int(body) % 3 == 1)
    return await (await c.read(filter_input=red)).bodies(3)


@step("a single active consumer", "(True, 0, '10')")
async def single_active(c):
    def member(start):
        async def update(_, __):
            return rstream.OffsetSpecification(OffsetType.OFFSET, start)

        return c.read(properties={"single-active-consumer": "true", "name": "billing"}, consumer_update_listener=update)

    active, waiting = await member(0), await member(10)
    await c.publish(numbers(0, 10))
    await c.publish(numbers(10, 11))
    seen = await active.in_order(0, 11), waiting.qsize()
    await active.consumer.unsubscribe(active.id)
    return *seen, await waiting.body()


@step("a super stream", "(3, 30)")
async def super_stream(c):
    async def key(message):
        return str(message.publishing_id)

    name, reader, partitions = f"{c.stream} super", Reader(), set()
    producer = await c.open(rstream.SuperStreamProducer, super_stream=name, routing_extractor=key,
                            super_stream_creation_option=rstream.SuperStreamCreationOption(3),
                            routing=rstream.RouteType.Hash, default_batch_publishing_delay=0.01)
    for message in numbers(0, 30):
        await producer.send(message)
    consumer = await c.open(rstream.SuperStreamConsumer, super_stream=name)
    await consumer.subscribe(lambda body, at: (partitions.add(at.stream), reader.put_nowait(body)) and None)
    bodies = set(await reader.bodies(30))
    return len(partitions), len(bodies)


@step("a forwarded port", "True")
async def forwarded(c):
    """As Docker publishes a port under another number."""
    async def copy(source, target):
        with contextlib.closing(target), contextlib.suppress(ConnectionError):
            while data := await source.read(1 << 16):
                target.write(data)

    async def forward(from_client, to_client):
        from_server, to_server = await asyncio.open_connection(*server)
        await asyncio.gather(copy(from_client, to_server), copy(from_server, to_client))

    server = c.options["host"], c.options["port"]
    published = await asyncio.start_server(forward, "127.0.0.1")
    c.stack.callback(published.close)
    c.options.update(host="127.0.0.1", port=published.sockets[0].getsockname()[1])
    await c.publish(numbers(0, 5))
    # In this mode, it reconnects until the advertised address is that of the stream.
    c.options.update(load_balancer_mode=True)
    await c.publish(numbers(5, 10))
    return await (await c.read()).in_order(0, 10)


@step("bytes that are no AMQP message, read by pika", "[b'0', b'1']", is_compared=False)
async def to_pika(c):
    await c.publish(numbers(0, 2))
    with c.s.open(credentials=pika.PlainCredentials(c.options["username"], c.options["password"])) as connection:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=10)
        messages = channel.consume(c.stream, arguments={"x-stream-offset": "first"}, inactivity_timeout=ANSWER_S)
        return [next(messages)[2] for _ in range(2)]


@step("TLS", "True", is_compared=False)
async def encrypted(c):
    trust = ssl.create_default_context(cafile=f"{c.s.args['tls']}/ca.pem")
    c.options.update(host="localhost", port=int(c.s.args["streams"]), ssl_context=trust)
    await c.publish(numbers(0, 10))
    return await (await c.read()).in_order(0, 10)


async def fill(c):
    await c.publish(numbers(1, 101), "meter")
    await c.store(41)


async def what_is_kept(c):
    await c.publish(numbers(90, 120), "meter")
    return await c.stored(), await (await c.read()).in_order(1, 120)


@step("sequences and offsets after kill -9", "(41, True)", is_compared=False)
async def crash(c):
    await fill(c)
    c.s.kill_server()
    return await what_is_kept(c)


@step("sequences and offsets in a backup", "(41, True)", is_compared=False)
async def backup(c):
    await fill(c)
    with tempfile.TemporaryDirectory() as directory:
        c.s.operate("backup", directory)
        await c.publish(numbers(500, 510), "meter")
        await c.store(105)
        print("STOP ME restore", directory, "--replace", flush=True)
        c.s.equal("RESTARTED", sys.stdin.readline().strip(), "the harness's answer")
    return await what_is_kept(c)


async def play(s, name, expected, body):
    async with contextlib.AsyncExitStack() as stack:
        clients = Clients(s, s.name(f"python {name}"), stack)
        async with rstream.Producer(**clients.options) as producer:
            await producer.create_stream(clients.stream, {"max-length-bytes": 10**9})
        outcome = str(await body(clients))
    if "original" not in s.args:
        s.equal(expected, outcome, name)
    s.ok(f"{name} => {outcome}")


async def play_all(s):
    # A restored member would leave its cluster.
    chosen = [(name, expected, body) for name, expected, is_compared, body in STEPS
              if s.args.get("only", "") in name and (is_compared or "original" not in s.args)
              and not (body is backup and "follower" in s.args)]
    # Side by side, because the client sleeps whenever it closes a connection.
    await asyncio.gather(*(play(s, *one) for one in chosen if one[2] not in (crash, backup)))
    for one in chosen:
        if one[2] in (crash, backup):
            await play(s, *one)


run(lambda s: asyncio.run(play_all(s)))
