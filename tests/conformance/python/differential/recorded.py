"""Plays the scripts of an HTTP API or of STOMP, and compares Troika's answers with those recorded from the original."""

import sys
from fnmatch import fnmatchcase
from pathlib import Path

import script
from comparison import Comparison

FOLDER = Path(__file__).parent
# This section of the explanations has patterns of commands, each with patterns of the fields that their answers lack.
LACKING = "Fields that Troika lacks"


def comparable(step, found, lacking):
    """Troika's answer, with a line for each missing field that is not listed. It may have more fields."""
    recorded = step.answers
    is_list = all(": " in line and line[0] not in '{["' for line in recorded[1:]) and len(recorded) > 1
    if not is_list or recorded[0] != found[0]:
        return found
    groups = [group for group in lacking if fnmatchcase(step.command, group.command)]
    patterns = [pattern for group in groups for line in group.answers for pattern in line.split()]
    wrong = []
    for line in recorded[1:]:
        name = line.rpartition(": ")[0].removeprefix("value.").removeprefix("MBEAN.").replace("[]", "")
        is_listed = any(fnmatchcase(name, pattern) for pattern in patterns)
        if is_listed == (line in found):
            wrong.append(f"listed as lacking, but with {line}" if is_listed else f"without {line}")
    return [found[0], *wrong] if wrong else recorded


def compare(api, troika, original, arguments, is_exact=False):
    """The scripts are in the folder `api`. `original` is `None` unless it plays them, too. Ends the process."""
    _, known = script.parse((FOLDER / f"explained_{api}.txt").read_text())
    known, failed = {section.title: section for section in known}, 0
    lacking = known[LACKING].steps if LACKING in known else []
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
                answers = [comparable(step, found, lacking) for step, found in zip(section.steps, answers)]
            verdict, details = Comparison(name, section, answers).verdict(known.get(name))
            print(f"{verdict:9}  {name}", *details.splitlines(), sep="\n           ", flush=True)
            failed += verdict == "different"
        if is_recording:
            path.write_text(script.text(introduction, sections))
    sys.exit(1 if failed else 0)
