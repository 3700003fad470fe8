"""A run as data, and as lines of Python that repeat it."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import groupby
from typing import Literal, NamedTuple

from checkers.laws.offers import Choice

NAMES = "abcdefghijklmnopqrstuvwxyz"
LOOP_FROM = 4
"""So many equal lines in a row are written as a loop."""
TAKES_A_MESSAGE = ("hear", "receive")


class Step(NamedTuple):
    """One call of the replica with the number `at`.  `message` is the number of the message that it sends or hears."""

    method: Literal["do", "tell", "hear", "restart", "requests", "connect", "send", "receive", "sync", "settle"]
    at: int
    message: int = -1
    argument: str = ""
    """The argument of `do` or `requests` as Python, from before the call: the type may change the object."""
    choice: Choice | None = None
    """Which of the offered requests that was.  A script that a person wrote has none."""
    peer: int | None = None
    """The other replica in a step of a sync protocol."""
    answer: int | None = None
    """The number of the message that the replica has made while it heard or restarted."""


class Script(NamedTuple):
    """The steps of `size` replicas."""

    size: int
    steps: list[Step]

    def message_names(self) -> dict[int, str]:
        """The variable of each message that some replica hears."""
        heard = sorted({step.message for step in self.steps if step.method in TAKES_A_MESSAGE})
        return {number: f"m{place}" for place, number in enumerate(heard, 1)}

    def lines(self, kind: str, meaning: str | None) -> Iterator[str]:
        """Yield the Python.  `kind` is the name of the class, and `meaning` is what replaces the class's meaning."""
        imported = ["Mesh"]
        arguments = [kind, str(self.size)]
        if meaning is not None:
            arguments.append(f"meaning={meaning}")
            if meaning.startswith("meanings."):
                imported.append("meanings")
        members = ", ".join(NAMES[: self.size]) if self.size > 1 else "(a,)"
        if any(step.method == "settle" for step in self.steps):
            members += " = mesh"
        yield f"from knhk import {', '.join(imported)}"
        yield f"{members} = Mesh({', '.join(arguments)})"
        names = self.message_names()
        for line, equal in groupby(_line(step, names) for step in self.steps):
            times = len(list(equal))
            if times >= LOOP_FROM:
                yield f"for _ in range({times}): {line}"
            else:
                yield from [line] * times


def _line(step: Step, names: dict[int, str]) -> str:
    if step.method == "settle":
        return "mesh.settle()"
    argument = step.argument if step.peer is None else NAMES[step.peer]
    result: int | None = step.message
    if step.method in TAKES_A_MESSAGE:
        argument = names[step.message]
    if step.method in (*TAKES_A_MESSAGE, "restart"):
        result = step.answer
    call = f"{NAMES[step.at]}.{step.method}({argument})"
    return f"{names[result]} = {call}" if result in names else call
