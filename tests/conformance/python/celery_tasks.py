"""Celery, unmodified: a worker process executes tasks and sends their results back over AMQP.

As a module it is the application that the worker loads.
"""

import os
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from datetime import datetime, timedelta, timezone

from celery import Celery, chain, group
from celery.exceptions import TaskRevokedError
from kombu import Queue

from timeouts import ANSWER_S

# Named as the module, so that both sides call the tasks the same.
app = Celery("celery_tasks", broker=os.environ.get("CELERY_BROKER"), backend="rpc://")
app.conf.task_queues = [Queue("celery"), Queue("urgent", routing_key="urgent", max_priority=9)]
app.conf.broker_connection_timeout = app.conf.worker_proc_alive_timeout = ANSWER_S


@app.task
def add(x, y):
    return x + y


@app.task(bind=True, max_retries=5, default_retry_delay=0)
def flaky(self, failures):
    if self.request.retries < failures:
        raise self.retry()
    return self.request.retries


@app.task(acks_late=True, reject_on_worker_lost=True)
def die_once(marker):
    """Takes its worker process with it the first time."""
    if not os.path.exists(marker):
        open(marker, "w").close()
        os._exit(1)
    return "done"


@app.task
def now():
    return time.time_ns()


# Remote control returns when the named workers have answered; without names it waits for more answers.
WORKERS = ["tasks@troika"]


def executes(s):
    app.conf.broker_url = f"amqp://guest:guest@{s.host}:{s.port}//"
    with tempfile.TemporaryDirectory() as folder, worker("--concurrency=2", "--queues=celery", "--hostname", *WORKERS):
        tasks(s, os.path.join(folder, "died"))


def prioritized(s):
    """The tasks wait until a worker starts, which executes one at a time."""
    waiting = [now.apply_async(queue="urgent", priority=priority) for priority in (0, 5, 9, 5, 1)]
    with worker("--pool=solo", "--queues=urgent"):
        times = [task.get(timeout=ANSWER_S) for task in waiting]
    s.equal([2, 1, 3, 4, 0], sorted(range(5), key=times.__getitem__), "the order of execution")
    s.ok("priorities")


@contextmanager
def worker(*options):
    """A running worker. Its log is printed if the scenario fails."""
    command = [sys.executable, "-m", "celery", "-A", "celery_tasks", "worker", *options]
    environment = dict(os.environ, CELERY_BROKER=app.conf.broker_url, C_FORCE_ROOT="1")
    folder = os.path.dirname(os.path.abspath(__file__))
    with tempfile.TemporaryFile("w+") as log:
        process = subprocess.Popen(command, cwd=folder, env=environment, stdout=log, stderr=log)
        try:
            yield
        except BaseException:
            log.seek(0)
            print(log.read())
            raise
        finally:
            process.terminate()
            process.wait()


def tasks(s, marker):
    s.until("the worker answers", lambda: app.control.ping(WORKERS, timeout=1))
    s.equal(5, add.delay(2, 3).get(timeout=ANSWER_S), "a task")
    s.equal(2, flaky.delay(2).get(timeout=ANSWER_S), "retries")
    sums = group(add.s(n, n) for n in range(50))().get(timeout=ANSWER_S)
    s.equal([2 * n for n in range(50)], sums, "a group")
    s.equal(7, chain(add.s(1, 1), add.s(5))().get(timeout=ANSWER_S), "a chain")
    later(s)
    s.equal("done", die_once.delay(marker).get(timeout=ANSWER_S), "a task whose worker process dies")
    s.ok("tasks are executed")
    s.check(app.control.inspect(WORKERS, timeout=ANSWER_S).registered(), "the worker can be inspected")
    s.ok("remote control")


def later(s):
    """The worker holds tasks with a time unacknowledged until they are due."""
    begun = datetime.now(timezone.utc)
    due = begun + timedelta(seconds=1.5)
    late = [add.apply_async((n, n), eta=due) for n in range(20)]
    s.equal(2, add.apply_async((1, 1), countdown=0.5).get(timeout=ANSWER_S), "a task with a countdown")
    expired = add.apply_async((1, 1), eta=due, expires=begun + timedelta(seconds=1))
    s.equal([2 * n for n in range(20)], [task.get(timeout=ANSWER_S) for task in late], "tasks with an ETA")
    s.check(datetime.now(timezone.utc) >= due, "no task runs before its time")
    try:
        expired.get(timeout=ANSWER_S)
        raise AssertionError("an expired task was executed")
    except TaskRevokedError:
        s.ok("tasks with a time")


if __name__ == "__main__":
    from scenario import run

    run(executes, prioritized)
