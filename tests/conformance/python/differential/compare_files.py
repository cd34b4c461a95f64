"""Starts Troika with the files of another broker, and compares it with the answers recorded from that broker.

The cases are the sections of the scripts in `files`, and `twin_player.py` describes their steps. `explained_files.txt`
has the known differences. The arguments are:

- `troika`: the binary;
- `rabbitmq`, `activemq`, `rocketmq-VERSION`: the installed originals. With them, the original plays each case, too;
- `record=true`: writes the original's answers to the scripts;
- `script`: the beginning of the scripts' names, and `filter`: a part of the cases' names.
"""

import re
import sys
import tempfile
from pathlib import Path

import certificates
import script
from comparison import Comparison
from twin_player import play
from twins import TWINS

FOLDER = Path(__file__).parent
ROOT = FOLDER.parents[3]


def known_differences() -> dict[str, script.Section]:
    """The first step of each needs a comment `# PAGE: WORDS` that quotes the manual."""
    _, sections = script.parse((FOLDER / "explained_files.txt").read_text())
    for section in sections:
        quotes = [[found.groups() for line in step.comments if (found := re.fullmatch(r"# (docs/\S+): (.+)", line))]
                  for step in section.steps]
        if not quotes or not quotes[0]:
            sys.exit(f"explained_files.txt: {section.title} does not quote the manual")
        for page, words in (quote for of_step in quotes for quote in of_step):
            if words not in " ".join((ROOT / page).read_text().split()):
                sys.exit(f'explained_files.txt: {page} does not say "{words}"')
    return {section.title: section for section in sections}


def record(path: Path, played: script.Section) -> None:
    introduction, sections = script.parse(path.read_text())
    path.write_text(script.text(introduction, [played if it.title == played.title else it for it in sections]))


def show(verdict: str, name: str, details: str, section: script.Section, answers: list[list[str]],
         notes: list[list[str]]) -> None:
    print("ok" if verdict in ("same", "explained") else "FAILED", f"{verdict}: {name}")
    if verdict in ("different", "changed"):
        print(details)
        for step, lines, of_step in zip(section.steps, answers, notes, strict=True):
            if lines != step.answers:
                print(f"- {step.command}", *(f"recorded: {it}" for it in step.answers if it not in lines), *of_step,
                      sep="\n    ")
    sys.stdout.flush()


def compare(arguments: dict[str, str], tls: Path) -> int:
    """Returns the number of cases that have failed."""
    known, failed, played = known_differences(), 0, 0
    cases = {f"{path.stem}: {section.title}": (path, section) for path in sorted(FOLDER.glob("files/*.txt"))
             for section in script.parse(path.read_text())[1]}
    if unknown := known.keys() - cases.keys():
        sys.exit(f"explained_files.txt: there are no cases {unknown}")
    for name, (path, section) in cases.items():
        if not name.startswith(arguments.get("script", "")) or arguments.get("filter", "") not in name:
            continue
        broker = path.stem.split("-")[0]
        if any(key.split("-")[0] == broker for key in arguments):
            answers, notes = play(section, TWINS[broker], arguments, tls, is_original=True)
            if arguments.get("record") == "true":
                for step, lines, of_step in zip(section.steps, answers, notes, strict=True):
                    step.answers = lines
                    print(*of_step if lines == ["does not start"] else [], end="")
                record(path, section)
            elif (changed := Comparison(name, section, answers).found).steps:
                show("changed", name, changed.text(), section, answers, notes)
                failed += 1
        answers, notes = play(section, TWINS[broker], arguments, tls, is_original=False)
        verdict, details = Comparison(name, section, answers).verdict(known.get(name))
        show(verdict, name, details, section, answers, notes)
        failed, played = failed + (verdict == "different"), played + 1
    if not played:
        sys.exit("no case has such a name")
    return failed


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="twin-tls-") as tls:
        certificates.create(Path(tls))
        failed = compare(dict(word.partition("=")[::2] for word in sys.argv[1:]), Path(tls))
    print(f"FAILED {failed} cases" if failed else "passed")
    sys.exit(1 if failed else 0)


main()
