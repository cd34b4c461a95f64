"""Plays the scripts of an HTTP API or of STOMP, and compares Troika's answers with those recorded from the original."""

import sys
from pathlib import Path

import script
from comparison import Comparison

FOLDER = Path(__file__).parent


def comparable(recorded, found):
    """Troika's answer, with a line for each missing field instead of all others. It may have more fields."""
    is_list = all(": " in line and line[0] not in '{["' for line in recorded[1:]) and len(recorded) > 1
    if not is_list or recorded[0] != found[0]:
        return found
    missing = [f"without {line}" for line in recorded[1:] if line not in found]
    return [found[0], *missing] if missing else recorded


def compare(api, troika, original, arguments, is_exact=False):
    """The scripts are in the folder `api`. `original` is `None` unless it plays them, too. Ends the process."""
    _, known = script.parse((FOLDER / f"explained_{api}.txt").read_text())
    known, failed = {section.title: section for section in known}, 0
    is_recording = arguments.get("record") == "true"
    for path in sorted((FOLDER / api).glob(f"{arguments.get('script', '*')}.txt")):
        introduction, sections = script.parse(path.read_text())
        for section in sections:
            name = f"{path.stem}: {section.title}"
            if arguments.get("filter", "") not in name:
                continue
            if original:
                answers = original.play(section)
                if not is_recording and answers != [step.answers for step in section.steps]:
                    print(f"changed    {name}\n{Comparison(name, section, answers).found.text()}")
                    failed += 1
                for step, lines in zip(section.steps, answers):
                    step.answers = lines
            answers = troika.play(section)
            if not is_exact:
                answers = [comparable(step.answers, found) for step, found in zip(section.steps, answers)]
            verdict, details = Comparison(name, section, answers).verdict(known.get(name))
            print(f"{verdict:9}  {name}", *details.splitlines(), sep="\n           ", flush=True)
            failed += verdict == "different"
        if is_recording:
            path.write_text(script.text(introduction, sections))
    sys.exit(1 if failed else 0)
