"""Plays the conversations in `mqtt/scripts` packet by packet, side by side.

`== NAME [3.1.1 5]` begins a conversation, which is played in each of these versions; the default is those two. `~` is a
word that only this play uses. A line that begins with `3:` or `5:` is for those versions, and one with `compared:` for
comparisons. `mqtt_wire` has the words of packets.

    a > PACKET          client `a` sends it. A CONNECT opens a new socket; `kept` asks for a session that stays
    a < PACKET          it must arrive next; `A & B` come in any order. `$x` names a value, `*` is any, `1..5` a range.
                        Identifiers, and properties outside a PUBLISH, count only if named. `dup?` is free
    a < closed          in version 5, an error may precede that
    a < nothing         also checked for each open connection at the end
    a connects, subscribes, unsubscribes, publishes, receives    the packet with its whole handshake
    a leaves, drops     ends the connection with DISCONNECT, or without
    wait SECONDS        lets something expire
    kill                all conversations with this line share one `kill -9` of the server

The outcome of a conversation is its first deviation. With `original=NAME`, outcomes are printed without a verdict.
"""

import contextlib
import re
import shlex
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from mqtt_wire import PROPERTIES, decode, encode
from scenario import run, slowdown
from timeouts import ANSWER_S

SCRIPTS = Path(__file__).parent.parent / "mqtt" / "scripts"
AS_WRITTEN = "as written"
QUIET_S = 0.3
# A comparison expects that some packets never come.
COMPARED_ANSWER_S = 6
PLAYS_AT_ONCE = 24


class Deviation(Exception):
    pass


def key(word):
    return word.partition("=")[0] if "=" in word else ""


class Client:
    def __init__(self, play, name):
        self.play, self.name = play, name
        self.socket, self.input, self.unread, self.last_id = None, b"", [], 100

    def send(self, kind, *words):
        if self.socket is None:
            self.socket, self.input = socket.create_connection(self.play.address, ANSWER_S), b""
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        own = [f"client={self.play.word}{self.name}"] * (kind == "CONNECT")
        words = [re.sub(r"(?<==)\$\w+", lambda name: self.play.values[name[0]], word) for word in words]
        # The next read reports a closed connection.
        with contextlib.suppress(ConnectionError):
            self.socket.sendall(encode([kind, *own, *words], self.play.version))

    def read(self, limit_s):
        if self.unread:
            return self.unread.pop(0)
        while not (found := decode(self.input, self.play.version)):
            self.socket.settimeout(limit_s)
            try:
                more = self.socket.recv(1 << 20)
            except TimeoutError:
                return ["nothing"]
            except ConnectionError:
                more = b""
            if not more:
                self.close()
                return ["closed"]
            self.input += more
        self.input = self.input[found[1]:]
        return found[0]

    def close(self):
        if self.socket:
            self.socket.close()
        self.socket = None

    def expect(self, *words, ignored=()):
        """Returns the last packet."""
        wanted = [[]]
        if "dup?" in words:
            words, ignored = [word for word in words if word != "dup?"], ["dup"]
        for word in words:
            wanted.append([]) if word == "&" else wanted[-1].append(word)
        while wanted:
            found = self.read(QUIET_S if words == ("nothing",) else self.play.answer_s())
            is_error = found[0] in ("CONNACK", "DISCONNECT") and any(word.startswith("code=0x") for word in found)
            if words == ("closed",) and is_error:
                continue
            kept = [word for word in found if word not in ignored]
            match = next((one for one in wanted if self.play.matches(one, kept)), None)
            if match is None:
                raise Deviation(" ".join(self.play.comparable(wanted[0], kept)))
            wanted.remove(match)
        return found

    def next_id(self):
        self.last_id += 1
        return f"id={self.last_id}"

    def connects(self, *words):
        self.send("CONNECT", *words)
        self.expect("CONNACK", ignored=["present"])

    def subscribes(self, *words):
        self.send("SUBSCRIBE", identifier := self.next_id(), *words)
        # Retained messages may precede the SUBACK. They are read after it.
        early = []
        while (found := self.read(self.play.answer_s()))[0] == "PUBLISH":
            early.append(found)
        self.unread = [found, *early]
        self.expect("SUBACK", *[word.split(",")[1] for word in words if not key(word)], identifier)

    def unsubscribes(self, *filters):
        self.send("UNSUBSCRIBE", identifier := self.next_id(), *filters)
        self.expect("UNSUBACK", *["0"] * len(filters) * (self.play.version == "5"), identifier)

    def publishes(self, *words):
        self.send("PUBLISH", *words, identifier := self.next_id())
        if "qos=2" in words:
            self.expect("PUBREC", identifier, ignored=["code=0x10"])
            self.send("PUBREL", identifier)
            self.expect("PUBCOMP", identifier)
        elif "qos=1" in words:
            self.expect("PUBACK", identifier, ignored=["code=0x10"])
        else:
            self.send("PINGREQ")
            self.expect("PINGRESP")

    def receives(self, *words):
        identifier = [word for word in self.expect("PUBLISH", *words) if key(word) == "id"]
        if "qos=2" in words:
            self.send("PUBREC", *identifier)
            self.expect("PUBREL", *identifier)
            self.send("PUBCOMP", *identifier)
        elif "qos=1" in words:
            self.send("PUBACK", *identifier)

    def leaves(self, *words):
        self.send("DISCONNECT", *words)
        self.drops()

    def drops(self):
        """Returns when the server has noticed it."""
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_WR)
        self.expect("closed")


class Play:
    """One conversation in one version."""

    def __init__(self, s, number, version, lines):
        self.s, self.version = s, version
        conditions = ["", version[0], *["compared"] * ("original" in s.args)]
        self.lines = [rest for condition, _, rest in (line.rpartition(": ") for line in lines)
                      if condition in conditions]
        self.word = s.name(f"play{number}v{version.replace('.', '')}")
        self.address = (s.host, int(s.args.get("mqtt", "1883")))
        self.clients, self.values = {}, {}

    def answer_s(self):
        return COMPARED_ANSWER_S * slowdown() if "original" in self.s.args else ANSWER_S

    def comparable(self, wanted, found):
        """The words that count, with the patterns of `wanted` in place of the values that fit them."""
        patterns = {key(word): word.partition("=")[2] for word in wanted}
        free = {"id", *(PROPERTIES if found[0] != "PUBLISH" else [])} - set(patterns)
        words = []
        for word in (word for word in found if key(word) not in free):
            pattern, value = patterns.get(key(word), "") if key(word) else "", word.partition("=")[2]
            low, is_range, high = pattern.partition("..")
            fits = (pattern == "*" or (pattern.startswith("$") and self.values.get(pattern, value) == value)
                    or (is_range and int(low) <= int(value) <= int(high)))
            words.append(f"{key(word)}={pattern}" if fits else word)
        return words

    def matches(self, wanted, found):
        # Only user properties have an order.
        def ordered(words):
            return sorted(words, key=lambda word: word if key(word) == "subscription" else key(word))

        if ordered(wanted) != ordered(self.comparable(wanted, found)):
            return False
        values = {key(word): word.partition("=")[2] for word in found}
        self.values.update({word.partition("=")[2]: values[key(word)] for word in wanted if "=$" in word})
        return True

    def follow(self, line, crash):
        name, *words = shlex.split(line.replace("~", self.word))
        if name == "wait":
            time.sleep(float(words[0]))
        elif name == "kill":
            crash.wait()
            for client in self.clients.values():
                client.close()
        else:
            client = self.clients.setdefault(name, Client(self, name))
            getattr(client, {">": "send", "<": "expect"}.get(words[0], words[0]))(*words[1:])

    def outcome(self, crash=None):
        try:
            for line in self.lines:
                self.follow(line, crash)
            for name, client in self.clients.items():
                if client.socket:
                    self.follow(line := f"{name} < nothing", crash)
            return AS_WRITTEN
        except Deviation as found:
            if crash:
                crash.abort()
            return f"{found} at `{line}`".replace(self.word, "~")
        except threading.BrokenBarrierError:
            return "not finished"
        finally:
            for client in self.clients.values():
                client.close()


def conversations(s):
    """The plays of each conversation."""
    found = {}
    texts = [text for path in sorted(SCRIPTS.iterdir()) for text in path.read_text().split("\n== ")[1:]]
    for number, (title, *lines) in enumerate(text.splitlines() for text in texts):
        name, _, versions = title.removesuffix("]").partition(" [")
        lines = [line for line in lines if line and not line.startswith("#")]
        versions = versions.split() or ["3.1.1", "5"]
        # One conversation shows that ActiveMQ lacks version 5.
        if s.args.get("original") == "activemq" and name != "each version connects":
            versions = [version for version in versions if version != "5"]
        if s.args.get("only", "") in name and versions and not ("original" in s.args and "kill" in lines):
            found[name] = [Play(s, number, version, lines) for version in versions]
    return found


def all_conversations(s):
    found, failed = conversations(s), []
    plays = [play for some in found.values() for play in some]
    crashing = [play for play in plays if "kill" in play.lines]

    def report(outcomes):
        for name, some in found.items():
            if some[0] in outcomes:
                each = {play.version: outcomes[play].result() for play in some}
                different = [f"{version}: {outcome}" for version, outcome in each.items() if outcome != AS_WRITTEN]
                outcome = each[some[0].version] if len(set(each.values())) == 1 else "; ".join(different)
                if different and "original" not in s.args:
                    failed.append(f"{name} => {outcome}")
                else:
                    s.ok(f"{name} => {outcome}")

    with ThreadPoolExecutor(PLAYS_AT_ONCE) as pool:
        report({play: pool.submit(play.outcome) for play in plays if play not in crashing})
    if crashing:
        crash = threading.Barrier(len(crashing), s.kill_server)
        with ThreadPoolExecutor(len(crashing)) as pool:
            report({play: pool.submit(play.outcome, crash) for play in crashing})
    for failure in failed:
        print("FAILED", failure)
    s.check(found and not failed, f"{len(failed)} of {len(found)} conversations have failed")


run(all_conversations)
