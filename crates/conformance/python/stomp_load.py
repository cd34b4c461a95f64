"""stomp.py's load for the kill rounds: sends and ACKs with receipts, without and with transactions.

The harness's `delivery_check.rs` describes the records. `mode=load` works until it reads a line, and `mode=drain`
consumes what is left.
"""

import contextlib
import itertools
import logging
import queue
import sys
import threading
import time

import stomp
from scenario import run
from stomp_peer import Peer

BATCH = 5
PAUSE_S = 0.02
END = "end"

stopping = threading.Event()
logging.disable()


def repeat(s, name, role, work):
    """Does the work on one connection after the other, until it returns."""
    destination, numbers = s.name(f"/queue/neverlose.{name}"), itertools.count(1)
    with open(f"{s.args['records']}/{name}.{role}", "a", buffering=1) as record:
        while True:
            peer = None
            try:
                peer = Peer(s)
                work(s, peer, destination, name == "stomptx", numbers, record)
                peer.close()
                return
            except (OSError, queue.Empty, stomp.exception.StompException):
                time.sleep(5 * PAUSE_S)
            finally:
                if peer:
                    with contextlib.suppress(Exception):
                        peer.connection.transport.disconnect_socket()


def publish(s, peer, destination, is_transacted, numbers, record):
    while not stopping.wait(PAUSE_S):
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
    if s.args["mode"] == "drain":
        peer.send(destination, END, {"persistent": "true"})
    peer.subscribe(destination, {"ack": "client", "activemq.prefetchSize": str(4 * BATCH)})
    record.write("s\n")
    while not stopping.is_set():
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


def load(s):
    failures = []
    threading.excepthook = failures.append
    roles = {"consumed": consume} if s.args["mode"] == "drain" else {"consumed": consume, "published": publish}
    parts = [(s, name, role, work) for name in ("stomp", "stomptx") for role, work in roles.items()]
    threads = [threading.Thread(target=repeat, args=part, daemon=True) for part in parts]
    for thread in threads:
        thread.start()
    if s.args["mode"] != "drain":
        sys.stdin.readline()
        stopping.set()
    for thread in threads:
        thread.join()
    s.equal([], failures, "failures of threads")


run(load)
