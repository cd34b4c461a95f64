"""Measures how long a small client waits while another does something big.

`cargo xtask bench bystander` and `cargo xtask bench elections` run this in a network namespace of its own.
"""

import argparse
import contextlib
import resource
import signal
import sys
import time
from collections import namedtuple

from brokers import Cluster, Rabbitmq, Troika
from probe import Probe
from scenes import ONLY_TROIKA, SCENES

STALL_MS_MAX = 25
EXTRA_WAIT_MS_MAX = 5
# At full scale, RabbitMQ needs far longer for some scenes. They are cut off.
RABBITMQ_SCENE_S = 90
TROIKA_SCENE_S = 300
# Work that a step leaves behind counts for it during this time.
AFTERMATH_S = 0.7

Row = namedtuple("Row", "title transient_ms stall_ms persistent_ms is_whole")


class OutOfTime(Exception):
    pass


def interrupt(*_):
    raise OutOfTime("out of time")


class Stage:
    """Starts a broker, and plays one scene."""

    def __init__(self, broker, name, scale):
        self.broker, self.scale, self.rows, self.error = broker, scale, [], None
        signal.alarm(TROIKA_SCENE_S)
        broker.start()
        signal.alarm(TROIKA_SCENE_S if broker.is_troika else RABBITMQ_SCENE_S)
        try:
            SCENES[name](self)
        except (OutOfTime, OSError) as error:
            self.error = f"{name}: {error}"
        finally:
            signal.alarm(0)

    def scaled(self, number):
        return max(1, int(number * self.scale))

    @contextlib.contextmanager
    def watch(self, title):
        pid, is_whole = self.broker.processes[0].pid, False
        with Probe("transient", pid) as transient, Probe("persistent", pid) as persistent:
            try:
                yield
                is_whole = True
                time.sleep(AFTERMATH_S)
            finally:
                self.rows.append(Row(title, *transient.stop(), persistent.stop()[0], is_whole))


def show(*cells):
    print("|", " | ".join(f"{it:.1f}" if isinstance(it, float) else str(it) for it in cells), "|", flush=True)


def show_head(*cells):
    show(*cells)
    print("|---" * len(cells) + "|")


def verdict(is_met):
    return "yes" if is_met else "NO"


def show_comparison(ours, theirs):
    stall = [ours.title, ours.stall_ms, verdict(ours.stall_ms <= STALL_MS_MAX)]
    if not theirs:
        show(*stall, ours.transient_ms, "", "", ours.persistent_ms, "")
        return
    is_met = ours.transient_ms <= theirs.transient_ms + EXTRA_WAIT_MS_MAX
    wait = theirs.transient_ms if theirs.is_whole else f"{theirs.transient_ms:.1f}, cut off"
    show(*stall, ours.transient_ms, wait, verdict(is_met), ours.persistent_ms, theirs.persistent_ms)


def compare(names, options):
    """Yields the scenes that Troika has not finished. A missed goal is no failure, as it depends on the machine."""
    stall = ["stall, ms of CPU", f"at most {STALL_MS_MAX}"]
    transient = ["transient wait, ms", "RabbitMQ", f"at most {EXTRA_WAIT_MS_MAX} more"]
    show_head("step", *stall, *transient, "persistent wait, ms", "RabbitMQ")
    notes = []
    for name in names:
        with Troika(options.troika) as broker:
            ours, theirs = Stage(broker, name, options.scale), {}
            if ours.error:
                yield f"{ours.error}\n{broker.last_lines()}"
        if options.rabbitmq and name not in ONLY_TROIKA:
            with Rabbitmq(options.rabbitmq) as broker:
                stage = Stage(broker, name, options.scale)
            theirs = {row.title: row for row in stage.rows}
            if stage.error:
                notes.append(f"RabbitMQ has not finished {stage.error}")
        for row in ours.rows:
            if row.is_whole:
                show_comparison(row, theirs.get(row.title))
    print("", *notes, sep="\n")


def count_elections(names, options):
    """Yields the scenes that have caused an election, or were not finished."""
    show_head("scene", "longest turn of the leader, ms", "of a follower", "transient wait, ms", "elections", "none")
    for name in names:
        with Cluster(options.troika) as cluster:
            stage, statuses = Stage(cluster, name, options.scale), cluster.statuses()
            # A leader that has stepped down may have no successor yet.
            has_lost_lead = int(statuses[0]["role"] != "leader")
            elections = max(has_lost_lead, *(it["term"] - cluster.first_term for it in statuses))
            leader, *followers = (it["counters"]["longest_turn_us"] / 1e3 for it in statuses)
            wait = max((row.transient_ms for row in stage.rows), default="")
            show(name, leader, max(followers), wait, elections, verdict(not elections))
            if elections or stage.error:
                yield f"{stage.error or name}: {elections} elections\n{cluster.last_lines()}"


def main():
    modes = {"bystander": compare, "elections": count_elections}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mode", choices=modes)
    parser.add_argument("troika", help="the absolute path of the binary")
    parser.add_argument("--rabbitmq", help="the prefix of its installation")
    parser.add_argument("--scale", type=float, default=1)
    parser.add_argument("--only", default="", help="parts of the names of scenes, separated by commas")
    options = parser.parse_args()
    names = [name for name in SCENES if any(part in name for part in options.only.split(","))]
    if not names:
        parser.error(f"the scenes are {', '.join(SCENES)}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    signal.signal(signal.SIGALRM, interrupt)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    sys.exit("\n\n".join(modes[options.mode](names, options)) or None)


if __name__ == "__main__":
    main()
