"""Puts into words why a program has failed, for both backends."""

from __future__ import annotations

from harness.subjects.maelstrom.lines import Lines
from harness.subjects.maelstrom.messages import shown
from harness.subjects.maelstrom.shell import Shell


def why_not_started(shell: Shell, lines: Lines, seconds: float) -> str:
    """Return what a program that is not ready has failed to do in `seconds`, with the likely mistake."""
    why = f"has not answered {shell.awaits} in {seconds:g} s"
    if lines.unfinished:
        return f"{why}; a line break must follow {shown(bytes(lines.unfinished))}"
    if shell.awaits == "init":
        return f"{why}; a program must flush its output after each line"
    return why
