"""widths.py TROIKA [--baseline FILE] [--only NAMES] [--rounds N]: the CPU time of many features, as a table.

It needs a network namespace of its own. Each measurement has new servers.
"""

import argparse
import contextlib
import importlib
import math
import resource
import signal
import subprocess
import sys
from typing import NoReturn

from nodes import ROWS, Nodes, Row

LIMIT_S = 120


def give_up(*_: object) -> NoReturn:
    raise TimeoutError(f"no end after {LIMIT_S} s")


def cost(row: Row, size: int, layout: str, server: str, generator: str) -> float:
    """In µs. It is no number if the load has failed."""
    signal.alarm(LIMIT_S)
    try:
        with contextlib.ExitStack() as stack:
            nodes = Nodes(stack, server, generator, layout)
            if row.is_short:
                row.load(nodes, max(row.size // 10, 4))
            row.load(nodes, size)
            return nodes.figure
    except (OSError, subprocess.CalledProcessError) as error:
        print(f"{row.name} at {size}, {layout}, {server}: {error!r} {getattr(error, 'stderr', '')}", file=sys.stderr)
        return math.nan
    finally:
        signal.alarm(0)


def cell(figure: float) -> str:
    return "–" if math.isnan(figure) else format(figure, ",.0f" if figure >= 100 else ".2f")


def main() -> int:
    parser = argparse.ArgumentParser()
    parser.add_argument("troika")
    parser.add_argument("--baseline")
    parser.add_argument("--only")
    parser.add_argument("--rounds", type=int, default=1)
    given = parser.parse_args()
    for subject in ("amqp", "operator", "jms", "rocketmq", "generator"):
        importlib.import_module("rows_" + subject)
    wanted = set(given.only.split(",") if given.only else (row.name for row in ROWS))
    if unknown := wanted - {row.name for row in ROWS}:
        parser.error(f"there is no row {', '.join(sorted(unknown))}")
    wanted |= {row.plain for row in ROWS if row.name in wanted}
    subprocess.check_call(["ip", "link", "set", "lo", "up"])
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    signal.signal(signal.SIGALRM, give_up)

    print("| row | load | n | µs at n | µs at 10 n | growth | plain | I/O threads | at a follower | baseline |")
    print("|---|---|" + "---:|" * 8)
    figures: dict[str | None, float] = {}
    has_failed = False
    for row in (it for it in ROWS if it.name in wanted):
        runs = [(row.size, "one", given.troika)]
        runs += [(10 * row.size, layout, given.troika) for layout in ("one", "threads", "follower")]
        runs += [(10 * row.size, "one", given.baseline)] if given.baseline else []
        rounds = [[cost(row, *run, given.troika) for run in runs] for _ in range(given.rounds)]
        has_failed |= any(math.isnan(it) for one in rounds for it in one[:4])
        small, large, threads, follower, baseline = [*map(min, zip(*rounds, strict=True)), math.nan][:5]
        figures[row.name] = large
        plain = figures.get(row.plain, math.nan)
        cells = [small, large, large / small, large / plain, threads / large, follower / large, large / baseline]
        print(f"| {row.name} | {row.text} | {row.size:,} | {' | '.join(map(cell, cells))} |", flush=True)
    return has_failed


if __name__ == "__main__":
    sys.exit(main())
