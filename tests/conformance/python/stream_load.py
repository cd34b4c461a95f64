"""The load of `rstream` for kill rounds and clusters: a named publisher, and a consumer that stores its offset.

The publisher sends a frame again until it is confirmed, so the broker must recognize the copies. The harness's
`delivery_check.rs` describes the records. `mode=load` works until it reads a line, and `mode=drain` reads the stream
from its start. With `ways`, it is a part of a cluster's load, whose dialogue `cluster/load.rs` describes.
"""

import asyncio
import contextlib
import logging
import random
import sys
import time

import rstream
from rstream import OffsetType, exceptions, schema
from rstream.client import Client
from scenario import run
from timeouts import ANSWER_S

rstream.constants.DEFAULT_REQUEST_TIMEOUT = ANSWER_S
rstream.connection.CONNECT_TIMEOUT = ANSWER_S

FRAME = 5
PAUSE_S = 0.02
# In a cluster, a node that is silent for this time counts as dead.
CLUSTER_TIMEOUT_S = 3
# The name of the publisher, and of the stored offset.
NAME = "load"
END = b"end"

logging.disable()


class Flow:
    """The publisher and the readers of one stream."""

    def __init__(self, s, name, hosts=None):
        # The harness waits until the queues that have `-WAY` in their names are empty.
        self.stream, self.records = s.name(name.replace("-", "_")), f"{s.args['records']}/{name}"
        self.hosts, self.port = hosts or [s.host], int(s.args.get("stream", "5552"))
        self.login = ("ann", "sesame") if hosts else ("guest", "guest")
        self.timeout_s = CLUSTER_TIMEOUT_S if hosts else ANSWER_S
        self.pause_s = int(s.args["pause_ms"]) / 1000 if hosts else PAUSE_S
        self.is_publishing, self.first_unconfirmed = True, 1

    def write(self, role, text):
        with open(f"{self.records}.{role}", "a") as record:
            record.write(text)

    async def answer(self, client, awaited):
        """The client ends no wait when its connection is lost."""
        task, end = asyncio.ensure_future(awaited), time.monotonic() + self.timeout_s
        while not (await asyncio.wait([task], timeout=0.05))[0]:
            if not client.is_connection_alive() or time.monotonic() > end:
                task.cancel()
                raise ConnectionError("no answer")
        return task.result()

    async def repeat(self, role, work):
        """Does the work on one connection after the other, until it returns."""
        while True:
            client = Client(random.choice(self.hosts), self.port, frame_max=1 << 20, heartbeat=ANSWER_S)
            try:
                await self.answer(client, client.start())
                await self.answer(client, client.authenticate("/", *self.login))
                with contextlib.suppress(exceptions.StreamAlreadyExists):
                    await self.answer(client, client.create_stream(self.stream))
                return await work(client)
            except (OSError, exceptions.ServerError, exceptions.ClientError) as failure:
                self.write(f"{role}.errors", f"{time.strftime('%X')} {client.host} {failure!r}\n")
            finally:
                await close(client)

    async def send(self, client, messages):
        """Each is an id and a body."""
        answers = asyncio.Queue()
        client.add_handler(schema.PublishConfirm, answers.put_nowait)
        await client.send_publish_frame(schema.Publish(0, [schema.Message(n, None, body) for n, body in messages]))
        missing = {number for number, _ in messages}
        while missing:
            missing -= set((await self.answer(client, answers.get())).publishing_ids)

    async def publish(self, client):
        await self.answer(client, client.declare_publisher(self.stream, NAME, 0))
        while self.is_publishing:
            numbers = range(self.first_unconfirmed, self.first_unconfirmed + FRAME)
            await self.send(client, [(number, b"%d" % number) for number in numbers])
            self.write("published", "".join(f"c {number}\n" for number in numbers))
            self.first_unconfirmed += FRAME
            await asyncio.sleep(self.pause_s)

    async def chunks(self, client, offset):
        """Each is a list of offsets and bodies."""
        arrived = asyncio.Queue()
        client.add_handler(schema.Deliver, arrived.put_nowait, "0")
        await client.run_queue_listener_task(0, arrived.put_nowait)
        start = schema.OffsetSpec.from_params(OffsetType.OFFSET, offset)
        await self.answer(client, client.subscribe(self.stream, 0, start))
        while True:
            chunk = await self.answer(client, arrived.get())
            yield list(enumerate(chunk.get_messages(), chunk.chunk_first_offset))
            await client.credit(0, 1)

    async def stored_offset(self, client):
        with contextlib.suppress(exceptions.OffsetNotFound):
            return await self.answer(client, client.query_offset(self.stream, NAME))
        return 0

    async def consume(self, client):
        """It stores the offset of its next message. Only a query tells that this has arrived."""
        async for chunk in self.chunks(client, await self.stored_offset(client)):
            following = chunk[-1][0] + 1
            self.write("consumed", deliveries(chunk) + f"u 0 {following}\n")
            await client.store_offset(self.stream, NAME, following)
            if await self.stored_offset(client) == following:
                self.write("consumed", f"o 0 {following}\n")

    async def drain(self, client):
        await self.answer(client, client.declare_publisher(self.stream, "", 0))
        await self.send(client, [(0, END)])
        read = []
        async for chunk in self.chunks(client, 0):
            read += chunk
            if read[-1][1] == END:
                return self.write("drained", deliveries(read))


def deliveries(messages):
    return "".join(f"d {int(body)} 0 {offset}\n" for offset, body in messages if body != END)


async def close(client):
    with contextlib.suppress(Exception):
        await asyncio.wait_for(client.close(), 1)


async def work(flows):
    """Until the harness writes a line."""
    publishers = asyncio.gather(*(flow.repeat("published", flow.publish) for flow in flows))
    consumers = asyncio.gather(*(flow.repeat("consumed", flow.consume) for flow in flows))
    line = asyncio.ensure_future(asyncio.to_thread(sys.stdin.readline))
    ended, _ = await asyncio.wait([publishers, consumers, line], return_when=asyncio.FIRST_COMPLETED)
    for task in ended:
        task.result()
    for flow in flows:
        flow.is_publishing = False
    await publishers
    consumers.cancel()


async def drain(flows):
    await asyncio.gather(*(flow.repeat("drained", flow.drain) for flow in flows))


def load(s):
    # A failure ends the process at once, although a thread still waits for a line.
    complete = asyncio.new_event_loop().run_until_complete
    if "ways" in s.args:
        flows = [Flow(s, f"stream-{way}", s.args[way].split(",")) for way in s.args["ways"].split(",")]
        complete(work(flows))
        complete(drain(flows))
        print("READY", flush=True)
        sys.stdin.readline()
    else:
        complete((drain if s.args["mode"] == "drain" else work)([Flow(s, "stream")]))


run(load)
