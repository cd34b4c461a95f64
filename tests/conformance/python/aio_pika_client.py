"""aio-pika, unmodified: confirms, returns, iterators, its patterns, and the robust connection over a restart."""

import asyncio

import aio_pika
from aio_pika import DeliveryMode, ExchangeType, Message
from aio_pika.exceptions import DeliveryError
from aio_pika.patterns import RPC, JsonMaster

from scenario import run
from timeouts import ANSWER_S


def url(s):
    return f"amqp://guest:guest@{s.host}:{s.port}/"


async def open_robust(s):
    return await aio_pika.connect_robust(url(s), reconnect_interval=0.2, timeout=ANSWER_S)


async def exchange_and_iterator(s):
    async with await aio_pika.connect(url(s)) as connection:
        channel = await connection.channel()
        await channel.set_qos(prefetch_count=10)
        logs = await channel.declare_exchange(s.name("aio.logs"), ExchangeType.TOPIC, auto_delete=True)
        queue = await channel.declare_queue(exclusive=True)
        await queue.bind(logs, routing_key="*.error")
        for level in ("info", "error"):
            message = Message(level.encode(), delivery_mode=DeliveryMode.PERSISTENT, headers={"level": level})
            await logs.publish(message, routing_key=f"kern.{level}", mandatory=False)
        async with queue.iterator(timeout=ANSWER_S) as messages:
            async for message in messages:
                async with message.process():
                    s.equal((b"error", "error"), (message.body, message.headers["level"]), "the bound message")
                break
    s.ok("topic exchange, iterator")


async def returned_and_rejected(s):
    async with await aio_pika.connect(url(s)) as connection:
        channel = await connection.channel(publisher_confirms=True, on_return_raises=True)
        try:
            await channel.default_exchange.publish(Message(b"lost"), routing_key=s.name("aio.nowhere"))
            raise AssertionError("an unroutable message was not returned")
        except DeliveryError as returned:
            s.equal("NO_ROUTE", returned.message.delivery.reply_text, "reason")
        dead = await channel.declare_queue(exclusive=True)
        arguments = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead.name}
        queue = await channel.declare_queue(exclusive=True, arguments=arguments)
        await channel.default_exchange.publish(Message(b"poison"), routing_key=queue.name)
        first = await queue.get(timeout=ANSWER_S)
        await first.nack(requeue=True)
        try:
            async with (await queue.get(timeout=ANSWER_S)).process(requeue=False) as message:
                s.check(message.redelivered, "redelivered after the nack")
                raise RuntimeError("cannot be processed")
        except RuntimeError:
            pass
        buried = await next_message(dead)
        s.equal("rejected", buried.headers["x-death"][0]["reason"], "reason of the dead letter")
        await buried.ack()
    s.ok("return, requeue, dead letter")


async def next_message(queue):
    async with asyncio.timeout(ANSWER_S):
        while (message := await queue.get(fail=False)) is None:
            await asyncio.sleep(0.01)
    return message


async def patterns(s):
    """A remote call, and a queue of tasks for workers."""
    async with await open_robust(s) as connection:
        channel = await connection.channel()
        rpc = await RPC.create(channel)
        double = s.name("aio.double")

        async def multiply(*, x):
            return 2 * x

        await rpc.register(double, multiply, auto_delete=True)
        answers = await asyncio.gather(*(rpc.call(double, kwargs={"x": x}) for x in range(20)))
        s.equal([2 * x for x in range(20)], answers, "answers")
        await rpc.close()
        done = asyncio.Queue()
        master = JsonMaster(channel)

        async def work(*, task):
            await done.put(task)

        worker = await master.create_worker(s.name("aio.tasks"), work, auto_delete=True)
        for task in range(20):
            await master.create_task(s.name("aio.tasks"), {"task": task})
        finished = [await asyncio.wait_for(done.get(), ANSWER_S) for _ in range(20)]
        s.equal(list(range(20)), sorted(finished), "tasks")
        await worker.close()
    s.ok("patterns: RPC, master and worker")


async def survives_restart(s):
    connection = await open_robust(s)
    async with connection:
        channel = await connection.channel()
        queue = await channel.declare_queue(s.name("aio.robust"), durable=True)
        received = asyncio.Queue()
        await queue.consume(received.put, no_ack=True)
        await asyncio.to_thread(s.kill_server)
        async with asyncio.timeout(ANSWER_S):
            while True:
                try:
                    message = Message(b"after", delivery_mode=DeliveryMode.PERSISTENT)
                    await channel.default_exchange.publish(message, routing_key=queue.name)
                    break
                except (aio_pika.exceptions.AMQPError, ConnectionError, RuntimeError):
                    await asyncio.sleep(0.1)
        message = await asyncio.wait_for(received.get(), ANSWER_S)
        s.equal(b"after", message.body, "the consumer was restored")
        await queue.delete(if_unused=False, if_empty=False)
    s.ok("robust connection")


def synchronous(part):
    """The part as an ordinary function with the same name."""

    def call(s):
        asyncio.run(part(s))

    call.__name__ = part.__name__
    return call


if __name__ == "__main__":
    run(*map(synchronous, (exchange_and_iterator, returned_and_rejected, patterns, survives_restart)))
