"""Finds how the answers to a section differ, and whether that is explained."""

import script


class Comparison:
    """The differing steps of a section, as a section of its own."""

    def __init__(self, name, section, answers):
        self.found = script.Section(name)
        self.first = None
        for step, lines in zip(section.steps, answers):
            if lines != step.answers:
                self.found.steps.append(script.Step(step.command, answers=lines))
                self.first = self.first or first_difference(step, lines)

    def verdict(self, explanation):
        """`same`, `explained`, or `different` with the reason to fail."""
        if explanation is None:
            return ("different", self.text()) if self.found.steps else ("same", "")
        if not self.found.steps:
            return "different", "explained.txt has a difference that does not exist any more"
        known = [(step.command, step.answers) for step in explanation.steps]
        if known and known != [(step.command, step.answers) for step in self.found.steps]:
            return "different", "other than explained:\n" + self.text()
        return "explained", reason(explanation)

    def text(self):
        return f"{self.first}\nTroika's answers:\n{self.found.text()}"


def first_difference(step, lines):
    """The first line of Troika that differs from the record."""
    for recorded, found in zip([*step.answers, "nothing"], [*lines, "nothing"]):
        if recorded != found:
            return f"{step.command}\n  recorded: {recorded}\n  Troika:   {found}"
    return f"{step.command}\n  recorded: {len(step.answers)} lines\n  Troika:   {len(lines)} lines"


def reason(explanation):
    comments = explanation.steps[0].comments if explanation.steps else explanation.remarks
    return " ".join(comment.lstrip("# ") for comment in comments)
