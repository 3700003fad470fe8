"""Text in Markdown.  Names and messages come from files and from nodes, and must stay text."""

from __future__ import annotations

import re

from checkers.words import clip
from harness.support.output import plain

LINE_MAX = 240
"""Text is cut after so many characters.  A command is never cut."""


def fenced(lines: list[str]) -> list[str]:
    """A code block of Markdown.  Its fence is longer than any in the lines, so that a command stays as it is."""
    fence = "`" + max(["``", *re.findall("`+", " ".join(lines))], key=len)
    return [fence, *map(plain, lines), fence]


def literal(text: str, *, width: int = LINE_MAX) -> str:
    return re.sub(r"([\\`*_{}\[\]<>|#~&])", r"\\\1", plain(clip(text, width)))
