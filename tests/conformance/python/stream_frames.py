"""Plays the conversations in `stream/scripts` frame by frame, side by side.

`== NAME` begins a conversation. `~` is a word that only it uses, `{3*a}` is `aaa`, and `$now` is the time in
milliseconds. `stream_wire` has the words of frames.

    a FRAME               client `a` sends it, on a connection that its first line opens as `guest`
    a dials               opens only the socket
    a opens KEY=VALUE     the whole handshake, with another `user`, `vhost`, `frame` or `heartbeat`
    a < FRAME             it must arrive next. `*` is any text, and a last word `...` allows further words anywhere.
                          Confirms, errors and messages may come in several frames
    a FRAME -> WORDS      both, for a request and its answer
    a < closed, nothing   `nothing` is also checked for each open connection at the end
    a drops               closes the socket
    has STREAM ENTRIES    creates a stream, and publishes each entry after the confirm of the one before
    put PATH JSON         a request to the HTTP API; `post` likewise
    mark                  sets `$mark` to a time after all earlier messages and before all later ones

The outcome of a conversation is its first deviation. With `original=NAME`, outcomes are printed without a verdict.
"""

import contextlib
import re
import shlex
import socket
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from fnmatch import fnmatchcase
from pathlib import Path

from scenario import run, slowdown
from stream_wire import decode, encode
from timeouts import ANSWER_S

SCRIPTS = Path(__file__).parent.parent / "stream" / "scripts"
AS_WRITTEN = "as written"
QUIET_S = 0.3
# A comparison expects that some frames never come. RabbitMQ delays the answer to a wrong login by 3 s.
COMPARED_ANSWER_S = 6
PLAYS_AT_ONCE = 24
# With the number of words before their lists.
DIVISIBLE = {"Confirm": 2, "PublishError": 2, "Deliver": 2}


class Deviation(Exception):
    pass


def matches(wanted, found):
    if wanted[-1] == "...":
        return all(any(fnmatchcase(word, pattern) for word in found) for pattern in wanted[:-1])
    return len(wanted) == len(found) and all(
        word == pattern or fnmatchcase(word, pattern) for word, pattern in zip(found, wanted, strict=True))


class Client:
    def __init__(self, play):
        self.play, self.input = play, b""
        # The correlation ids of its requests without an answer, and of the server's.
        self.last_id, self.asked, self.to_answer = 0, set(), []
        self.socket = socket.create_connection(play.address, ANSWER_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def send(self, *words):
        self.last_id += 1
        is_answer = words[0] in ("ConsumerUpdate", "CloseAnswer")
        self.asked.add((words[0], self.last_id))
        # The next read reports a closed connection.
        with contextlib.suppress(ConnectionError):
            self.socket.settimeout(ANSWER_S)
            self.socket.sendall(encode(words, self.to_answer.pop(0) if is_answer else self.last_id))

    def read(self, limit_s):
        while len(self.input) < (end := 4 + int.from_bytes(self.input[:4], "big")):
            self.socket.settimeout(limit_s)
            try:
                more = self.socket.recv(1 << 20)
            except TimeoutError:
                return ["nothing"]
            except ConnectionError:
                more = b""
            if not more:
                self.drops()
                return ["closed"]
            self.input += more
        (words, correlation), self.input = decode(self.input[4:end]), self.input[end:]
        if words[0] in ("ConsumerUpdate", "CloseRequest"):
            self.to_answer.append(correlation)
        elif correlation is not None and (words[0], correlation) not in self.asked:
            words.append(f"to-no-request={correlation}")
        return words

    def expect(self, *wanted):
        limit_s = QUIET_S if wanted == ("nothing",) else self.play.answer_s()
        found = self.read(limit_s)
        while found == ["Heartbeat"] and wanted != ("Heartbeat",):
            found = self.read(limit_s)
        head = DIVISIBLE.get(found[0])
        while head and len(found) < len(wanted) and matches(wanted[:len(found)], found):
            more = self.read(limit_s)
            found += more[head:] if more[:head] == found[:head] else ["then", *more]
        if not matches(wanted, found):
            raise Deviation(" ".join(found))

    def ask(self, request, *answer):
        self.send(*request)
        self.expect(request[0], *answer)

    def dials(self):
        pass

    def opens(self, *words):
        given = {"user": "guest", "vhost": "/", "frame": "1048576", "heartbeat": "0"}
        given.update(word.split("=") for word in words)
        self.ask(["PeerProperties"], "ok", "...")
        self.ask(["SaslHandshake"], "ok", "...")
        self.ask(["SaslAuthenticate", "PLAIN", f"|{given['user']}|{given['user']}"], "ok")
        self.expect("Tune", "...")
        self.send("Tune", given["frame"], given["heartbeat"])
        self.ask(["Open", given["vhost"]], "ok", "...")

    def drops(self):
        if self.socket:
            self.socket.close()
        self.socket = None


class Play:
    def __init__(self, s, number, lines):
        self.s, self.lines, self.clients, self.mark_ms = s, lines, {}, 0
        self.word = s.name(f"play{number}x")
        self.address = (s.host, int(s.args.get("stream", "5552")))

    def answer_s(self):
        return COMPARED_ANSWER_S * slowdown() if "original" in self.s.args else ANSWER_S

    def has(self, stream, *entries):
        client = Client(self)
        client.opens()
        client.ask(["Create", stream], "ok")
        client.ask(["DeclarePublisher", "0", "", stream], "ok")
        for number, entry in enumerate(entries):
            client.send("Publish2" if ":" in entry else "Publish", "0", f"{number}:{entry}")
            client.expect("Confirm", "0", str(number))
        client.drops()

    def http(self, method, path, body):
        url = f"http://{self.s.host}:{self.s.args.get('management', '15672')}/api/{path}"
        headers = {"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q=", "Content-Type": "application/json"}
        request = urllib.request.Request(url, body.encode(), headers, method=method)
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=ANSWER_S).close()

    def follow(self, line):
        line = line.replace("~", self.word).replace("$port", str(self.address[1]))
        line = line.replace("$now", str(time.time_ns() // 10**6)).replace("$mark", str(self.mark_ms))
        name, *words = shlex.split(line)
        if name == "mark":
            time.sleep(0.02)
            self.mark_ms = time.time_ns() // 10**6
            time.sleep(0.02)
            return
        if name in ("put", "post"):
            self.http(name.upper(), *words)
            return
        if words[0] != "<":
            words = [re.sub(r"\{(\d+)\*(.)}", lambda run: int(run[1]) * run[2], word) for word in words]
        if name == "has":
            self.has(*words)
            return
        if name not in self.clients:
            self.clients[name] = Client(self)
            if words[0] not in ("dials", "opens"):
                self.clients[name].opens()
        client = self.clients[name]
        if "->" in words:
            client.ask(words[:words.index("->")], *words[words.index("->") + 1:])
        elif words[0] == "<":
            client.expect(*words[1:])
        elif words[0].islower():
            getattr(client, words[0])(*words[1:])
        else:
            client.send(*words)

    def outcome(self):
        try:
            for line in self.lines:
                self.follow(line)
            for name, client in self.clients.items():
                if client.socket:
                    self.follow(line := f"{name} < nothing")
            return AS_WRITTEN
        except Deviation as found:
            return f"{found} at `{line}`".replace(self.word, "~").replace(str(self.address[1]), "$port")
        finally:
            for client in self.clients.values():
                client.drops()


def all_conversations(s):
    texts = [text for path in sorted(SCRIPTS.iterdir()) for text in path.read_text().split("\n== ")[1:]]
    plays = {name: Play(s, number, [line for line in lines if line and not line.startswith("#")])
             for number, (name, *lines) in enumerate(text.splitlines() for text in texts)
             if s.args.get("only", "") in name}
    failed = []
    with ThreadPoolExecutor(PLAYS_AT_ONCE) as pool:
        for name, outcome in zip(plays, pool.map(Play.outcome, plays.values()), strict=True):
            if outcome == AS_WRITTEN or "original" in s.args:
                s.ok(f"{name} => {outcome}")
            else:
                failed.append(f"{name} => {outcome}")
    for failure in failed:
        print("FAILED", failure)
    s.check(plays and not failed, f"{len(failed)} of {len(plays)} conversations have failed")


if __name__ == "__main__":
    run(all_conversations)
