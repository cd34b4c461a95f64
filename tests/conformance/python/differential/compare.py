"""Compares Troika with RabbitMQ by the scripts in `amqp/`.

The scripts have the recorded answers of RabbitMQ. `explained.txt` has the known differences, in the same form: a
section named `script: Title`, the reason as comment, and the steps with Troika's answers. Without steps, the whole
section can differ; this is for what Troika does not support. An explanation without a difference is an error.

With `script=NAME`, Troika alone is compared with the record. `troikactl=PATH` runs `troika rabbitmqctl` for it. With
`rabbitmq=PORT`, both brokers play all scripts:

    record=true    writes RabbitMQ's answers to the scripts
    filter=TEXT    only sections whose name contains this
    random=N       N random sequences instead of the scripts, from seed=S
"""

import sys
from pathlib import Path

import random_sequences
import script
from comparison import Comparison, reason
from player import Player

SCRIPTS = Path(__file__).parent / "amqp"
EXPLAINED = Path(__file__).parent / "explained.txt"

# How long each broker must be silent after its answers. RabbitMQ's queues and channels run concurrently.
RABBITMQ_QUIET_S = 0.1
TROIKA_QUIET_S = 0.01


class Arguments:
    def __init__(self, words):
        pairs = dict(word.split("=", 1) for word in words)
        self.script, self.filter = pairs.get("script"), pairs.get("filter", "")
        self.is_recording = pairs.get("record") == "true"
        self.random, self.seed = int(pairs.get("random", 0)), int(pairs.get("seed", 1))
        # In a cluster, deliveries and dead letters wait for other nodes.
        quiet_s = RABBITMQ_QUIET_S if "follower" in pairs else TROIKA_QUIET_S
        self.troika = Player(int(pairs["amqp"]), quiet_s, pairs.get("troikactl"))
        self.rabbitmq = None
        if "rabbitmq" in pairs:
            self.rabbitmq = Player(int(pairs["rabbitmq"]), RABBITMQ_QUIET_S, pairs.get("rabbitmqctl"))


def explanations():
    _, sections = script.parse(EXPLAINED.read_text())
    for section in sections:
        if not reason(section):
            raise ValueError(f"explained.txt: {section.title!r} has no reason")
    return {section.title: section for section in sections}


def scripts(only=None):
    """Path, introduction and sections of each script."""
    for path in sorted(SCRIPTS.glob(f"{only or '*'}.txt")):
        yield path, *script.parse(path.read_text())


def compare(arguments):
    """Plays all selected sections and prints a line for each; returns the number of failures."""
    known, failed = explanations(), 0
    for path, introduction, sections in scripts(arguments.script):
        names = [f"{path.stem}: {section.title}" for section in sections]
        for name, section in zip(names, sections):
            if arguments.filter in name:
                failed += not passes(name, section, known.get(name), arguments)
        for name in known:
            if name.startswith(f"{path.stem}: ") and name not in names:
                failed += 1
                print(f"different  {name}\n           is explained, but there is no such section")
        if arguments.is_recording:
            path.write_text(script.text(introduction, sections))
    return failed


def passes(name, section, explanation, arguments):
    """Plays a section and prints the verdict."""
    is_recorded = arguments.rabbitmq is None or recorded(name, section, arguments)
    answers = arguments.troika.play(section, explanation.steps if explanation else ())
    kind, details = Comparison(name, section, answers).verdict(explanation)
    print(f"{kind:9}  {name}", *details.splitlines(), sep="\n           ", flush=True)
    return is_recorded and kind != "different"


def recorded(name, section, arguments):
    """Has RabbitMQ play the section. Its answers must be as recorded, or are recorded now."""
    answers = arguments.rabbitmq.play(section)
    changes = Comparison(name, section, answers)
    for step, lines in zip(section.steps, answers):
        step.answers = lines
    if arguments.is_recording or not changes.found.steps:
        return True
    print(f"changed    {name}\n{changes.found.text()}\nRabbitMQ answers other than recorded; see --record")
    return False


def main():
    arguments = Arguments(sys.argv[1:])
    if arguments.random:
        failed = random_sequences.run(arguments)
    else:
        failed = compare(arguments)
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
