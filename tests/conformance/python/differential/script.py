"""Scripts: commands with the answers of RabbitMQ, as text.

    == Title of a section
    # A comment.
    a: queue.declare q durable
      1 queue.declare-ok q 0 0
    a: basic.get q; basic.get q
      1 basic.get-empty
      1 basic.get-empty
"""

import re


class Step:
    """A command, its comment lines, and the answers to it."""

    def __init__(self, command, comments=(), answers=()):
        self.command, self.comments, self.answers = command, list(comments), list(answers)

    def text(self, answers=None):
        answers = self.answers if answers is None else answers
        return "\n".join([*self.comments, self.command, *("  " + line for line in answers)])


class Section:
    """`remarks` are the comment lines after the last step."""

    def __init__(self, title, steps=()):
        self.title, self.steps, self.remarks = title, list(steps), []

    def text(self, answers=None):
        """`answers` has those of each step, instead of the recorded ones."""
        answers = answers or [step.answers for step in self.steps]
        steps = [step.text(lines) for step, lines in zip(self.steps, answers)]
        return "\n".join([f"== {self.title}", *steps, *self.remarks])


def parse(text):
    """The introduction (comments before the first section) and the sections."""
    introduction, *parts = re.split(r"^== ", text, flags=re.MULTILINE)
    return introduction.strip(), [parse_section(part) for part in parts]


def parse_section(text):
    title, *lines = text.rstrip().splitlines()
    section, comments = Section(title), []
    for line in lines:
        if line.startswith("  "):
            section.steps[-1].answers.append(line[2:])
        elif line.startswith("#"):
            comments.append(line)
        elif line:
            section.steps.append(Step(line, comments))
            comments = []
    section.remarks = comments
    return section


def text(introduction, sections):
    parts = [introduction] if introduction else []
    return "\n\n".join(parts + [section.text() for section in sections]) + "\n"
