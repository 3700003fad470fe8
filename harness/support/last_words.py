"""Finds the line of a program's output that says why the program has ended.  It is the headline of a crash.

A dying program first says why, and then prints stacks, dumps and further errors.  So the headline is

    1. the first fatal line (`log_text`);
    2. else the last exception with a stack, since a program may log exceptions that it handles;
    3. else the last line outside of a stack.

A line does not count if the program has gone on after it.  Give this module only the output of one start.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Sequence

from checkers.words import clip
from harness.support.log_text import Severity, has_time, readable, severity_of

OUTPUT_MAX = 2 << 20
"""So much of the end of the output is searched.  The stacks of a thousand goroutines fit."""
LINES_MAX, LINE_MAX, HEADLINE_MAX = 50_000, 2000, 500
GONE_ON = 30
"""A program has gone on if it has logged so many ordinary lines."""
FRAMES_READ = 100
_TRAILERS = ("note: ", "stack backtrace:", "Node.js v", "}", "Usage", "usage:")
"""Rust, Node and parsers of options print lines with these beginnings after the cause."""
_PYTHON_FRAME = re.compile(r'\s+File "(?:.*/)?([^/"]+)", line (\d+)')
_NOT_THE_USERS = re.compile(r'-packages/|/lib/python3[\d.]*/|File "<|/pkg/mod/|/go[\d.-]*/src/|/vendor/')
"""A frame of a library, or of Python or Go itself."""
_JAVA_FRAME = re.compile(r"\s+at (?!java\.|jdk\.|sun\.)\S+\((\w+\.\w+):(\d+)\)")
_GO_FRAME = re.compile(r"\t(?!\S*\bruntime/\w+\.)(?:\S*/)?(\w+\.go):(\d+)")
_JAVA_EXCEPTION = re.compile(r"(?:[\w$]+\.)+[\w$]*(?:Exception|Error)\b")


class Output:
    """Keeps the end of what one start of a program has printed."""

    def __init__(self) -> None:
        self._pieces: deque[str] = deque()
        self._size = 0

    def add(self, text: str) -> None:
        self._pieces.append(text)
        self._size += len(text)
        while self._size - len(self._pieces[0]) >= OUTPUT_MAX:
            self._size -= len(self._pieces.popleft())

    def text(self) -> str:
        return "".join(self._pieces)

    def last_words(self) -> str:
        return last_words(self.text())


def last_words(output: str) -> str:
    """Return the headline, or "" if the program has said nothing."""
    lines = [line[:LINE_MAX] for line in output.splitlines()[-LINES_MAX:] if line.strip()]
    return _printable(_fatal_line(lines) or _last_exception(lines) or _last_line(lines))


def _fatal_line(lines: Sequence[str]) -> str:
    """Search backwards, until the program is seen to have worked as usual."""
    first, ordinary = None, 0
    for index in reversed(range(len(lines))):
        if lines[index][0].isspace():
            continue
        if severity_of(readable(lines[index])) is Severity.FATAL:
            first, ordinary = index, 0
        elif has_time(lines[index]) and (ordinary := ordinary + 1) >= GONE_ON:
            break
    return "" if first is None else _with_details(readable(lines[first]), lines[first + 1 : first + FRAMES_READ])


def _with_details(words: str, following: Sequence[str]) -> str:
    """Add the message if it has a line of its own, or the place if the runtime's message would fit many places."""
    if following and (words.endswith(":") or following[0].startswith("  what():")):
        return f"{words} {readable(following[0]).strip()}"
    if words.startswith("panic: runtime error"):
        return words + _place(_GO_FRAME, following)
    if _JAVA_EXCEPTION.search(words):
        return words + _place(_JAVA_FRAME, following)
    return words


def _last_exception(lines: Sequence[str]) -> str:
    """Python names an exception after its frames, and Java before them."""
    outside_stacks = [index for index, line in enumerate(lines) if not line[0].isspace()][-GONE_ON:]
    for before, index in reversed(list(zip([-1, *outside_stacks], outside_stacks, strict=False))):
        words = readable(lines[index])
        if before >= 0 and lines[before].startswith("Traceback (most recent call last)"):
            return words + _place(_PYTHON_FRAME, lines[before:index][::-1])
        following = lines[index + 1 : index + FRAMES_READ]
        if _JAVA_EXCEPTION.match(words) and following and following[0].lstrip().startswith("at "):
            return words + _place(_JAVA_FRAME, following)
    return ""


def _place(frame: re.Pattern[str], stack: Sequence[str]) -> str:
    """Return the deepest frame of the user's code, or else the deepest one.  `stack` begins with the deepest."""
    frames = list(filter(None, map(frame.match, stack)))
    found = min(frames, key=lambda found: bool(_NOT_THE_USERS.search(found[0])), default=None)
    return f" ({found[1]}:{found[2]})" if found else ""


def _last_line(lines: Sequence[str]) -> str:
    outside_stacks = [line for line in lines if not line[0].isspace() and not line.startswith(_TRAILERS)]
    candidates = outside_stacks or lines
    return readable(candidates[-1]) if candidates else ""


def _printable(words: str) -> str:
    words = clip(" ".join(words.split()), HEADLINE_MAX)
    return "".join(character if character.isprintable() else "?" for character in words)
