"""stomp.py's load for kill rounds and clusters: sends and ACKs with receipts, without and with transactions.

The harness's `delivery_check.rs` describes the records. `mode=load` works until it reads a line, and `mode=drain`
consumes what is left. With `ways`, it is a part of a cluster's load, whose dialogue `cluster/load.rs` describes.
"""

import contextlib
import itertools
import logging
import queue
import random
import sys
import threading
import time
import types

import stomp
from scenario import run
from stomp_peer import Peer

BATCH = 5
PAUSE_S = 0.02
HEART_BEAT_MS = 1000
TIMEOUT_S = 3
END = "end"

stopping = threading.Event()
logging.disable()


def connect(s, hosts):
    if not hosts:
        return Peer(s)
    node = types.SimpleNamespace(host=random.choice(hosts), args={})
    return Peer(node, heartbeats=(HEART_BEAT_MS, HEART_BEAT_MS), timeout=TIMEOUT_S)


def repeat(s, name, role, work, hosts=None):
    """Does the work on one connection after the other, until it returns."""
    destination, numbers = s.name(f"/queue/neverlose.{name}"), itertools.count(1)
    with open(f"{s.args['records']}/{name}.{role}", "a", buffering=1) as record:
        while True:
            peer = None
            try:
                peer = connect(s, hosts)
                work(s, peer, destination, name.startswith("stomptx"), numbers, record)
                peer.close()
                return
            except (OSError, queue.Empty, stomp.exception.StompException) as failure:
                if hosts:
                    with open(f"{record.name}.errors", "a") as errors:
                        print(time.strftime("%X"), repr(failure), file=errors)
                time.sleep(5 * PAUSE_S)
            finally:
                if peer:
                    with contextlib.suppress(Exception):
                        peer.drop()


def publish(s, peer, destination, is_transacted, numbers, record):
    pause_s = int(s.args["pause_ms"]) / 1000 if "ways" in s.args else PAUSE_S
    # A whole batch is skipped, so that each transaction keeps its own number.
    record.write(f"s {list(itertools.islice(numbers, BATCH))[0]}\n")
    while not stopping.wait(pause_s):
        if not is_transacted:
            number = next(numbers)
            peer.send(destination, str(number), {"persistent": "true"})
            record.write(f"c {number}\n")
            continue
        batch = list(itertools.islice(numbers, BATCH))
        count = batch[0] // BATCH
        transaction = {"transaction": str(count)}
        peer.write("BEGIN", transaction)
        for number in batch:
            peer.write("SEND", {"destination": destination, "persistent": "true", **transaction}, str(number))
        is_aborted = count % 5 == 4
        record.write(f"{'r' if is_aborted else 't'} {count} {batch[0]} {BATCH}\n")
        peer.request("ABORT" if is_aborted else "COMMIT", transaction)
        if not is_aborted:
            record.write(f"C {count}\n")


def consume(s, peer, destination, is_transacted, numbers, record):
    if s.args.get("mode") == "drain":
        peer.send(destination, END, {"persistent": "true"})
    exclusive = {"activemq.exclusive": "true"} if "ways" in s.args else {}
    peer.subscribe(destination, {"ack": "client", "activemq.prefetchSize": str(4 * BATCH), **exclusive})
    record.write("s\n")
    while "ways" in s.args or not stopping.is_set():
        frames = []
        with contextlib.suppress(queue.Empty):
            while len(frames) < BATCH:
                frames.append(peer.receive(0.2))
        held = [frame for frame in frames if frame.body.decode() != END]
        record.write("".join(f"d {int(frame.body)} {int('redelivered' in frame.headers)}\n" for frame in held))
        if frames and is_transacted:
            peer.write("BEGIN", {"transaction": "t"})
            peer.write("ACK", {"transaction": "t", **peer.naming(frames[-1])})
            peer.request("COMMIT", {"transaction": "t"})
        elif frames:
            peer.request("ACK", peer.naming(frames[-1]))
        record.write("".join(f"a {int(frame.body)}\n" for frame in held))
        if len(held) < len(frames):
            return


def start(*part):
    thread = threading.Thread(target=repeat, args=part, daemon=True)
    thread.start()
    return thread


def in_cluster(s):
    publishers = []
    for way, name in itertools.product(s.args["ways"].split(","), ("stomp", "stomptx")):
        hosts = s.args[way].split(",")
        publishers.append(start(s, f"{name}-{way}", "published", publish, hosts))
        start(s, f"{name}-{way}", "consumed", consume, hosts)
    sys.stdin.readline()
    stopping.set()
    for publisher in publishers:
        publisher.join()
    print("READY", flush=True)
    sys.stdin.readline()


def at_single_node(s):
    roles = {"consumed": consume} if s.args["mode"] == "drain" else {"consumed": consume, "published": publish}
    threads = [start(s, name, role, work) for name in ("stomp", "stomptx") for role, work in roles.items()]
    if s.args["mode"] != "drain":
        sys.stdin.readline()
        stopping.set()
    for thread in threads:
        thread.join()


def load(s):
    failures = []
    threading.excepthook = failures.append
    (in_cluster if "ways" in s.args else at_single_node)(s)
    s.equal([], failures, "failures of threads")


run(load)
