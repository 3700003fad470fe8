"""Turns what a program logs and prints into events of its node.

The first and the last LINES_MAX lines of a node are an event "log" each.  All lines between them are one event,
MORE_LINES, because an event for each would slow down the run of a talkative program.  `harness.run.records.log` reads
both.

The lines between have a limit.  Beyond it, a line is kept only if it is the first of its kind in its second, because
what a node says about a fault is rare.  Those lines have a limit, too.
"""

from __future__ import annotations

import io
import logging
import sys
from collections import deque
from collections.abc import Callable
from typing import Any

LINES_MAX, CHARACTERS_MAX = 1000, 2000
MORE_LINES = "more-lines"
"""The data has three lists: `levels`, `texts`, and `after_ns`, which counts from the time of the event."""
MORE_LINES_MAX, MORE_CHARACTERS_MAX = 100_000, 10_000_000
WITH_RARE_LINES = 1.2
"""Rare lines are kept until this multiple of the limits."""
PRINT = "print"
Tell = Callable[[str, int, dict[str, Any]], None]
"""Records an event by its name, the monotonic time (ns) at which it happened, and its data."""
_KIND_WITHIN, _DIGITS = 160, b"0123456789abcdef"


class Log:
    """Of all lives of one node."""

    def __init__(self, tell: Tell) -> None:
        self._tell = tell
        self._lines = 0
        self._between = _Between()
        self._last: deque[tuple[int, dict[str, Any]]] = deque()
        self._unfinished = ""

    def tell(self, name: str, at: int, data: dict[str, Any]) -> None:
        """Pass on any event, and limit the lines among them."""
        if name == "log":
            self.write(data["level"], data["text"], at)
        else:
            self._tell(name, at, data)

    def write(self, level: str, text: str, at: int) -> None:
        """Take one record, or any piece of printed text."""
        lines = [text]
        if level == PRINT:
            *lines, rest = (self._unfinished + text).split("\n")
            self._unfinished = rest[:CHARACTERS_MAX]
        for line in lines:
            self._lines += 1
            data = {"level": level, "text": storable(line)}
            if self._lines <= LINES_MAX:
                self._tell("log", at, data)
                continue
            self._last.append((at, data))
            if len(self._last) > LINES_MAX:
                self._between.add(*self._last.popleft())

    def close(self) -> None:
        between, self._between = self._between, _Between()
        between.tell_to(self._tell)
        while self._last:
            self._tell("log", *self._last.popleft())


class _Between:
    """The lines between the first and the last ones."""

    def __init__(self) -> None:
        self._times: list[int] = []
        self._levels: list[str] = []
        self._texts: list[str] = []
        self._characters = 0
        self._second = 0
        self._kinds_of_second: set[bytes] = set()
        self._left_out = 0
        self._left_out_since = 0

    def add(self, at: int, data: dict[str, Any]) -> None:
        text = data["text"]
        fullness = max(len(self._texts) / MORE_LINES_MAX, self._characters / MORE_CHARACTERS_MAX)
        if fullness < 1 or (fullness < WITH_RARE_LINES and self._is_first_of_its_kind(at, text)):
            self._times.append(at)
            self._levels.append(data["level"])
            self._texts.append(text)
            self._characters += len(text)
            return
        if not self._left_out:
            self._left_out_since = at
        self._left_out += 1

    def _is_first_of_its_kind(self, at: int, text: str) -> bool:
        if (second := at // 10**9) != self._second:
            self._second = second
            self._kinds_of_second.clear()
        kind = text[:_KIND_WITHIN].encode().translate(None, _DIGITS)
        is_first = kind not in self._kinds_of_second
        self._kinds_of_second.add(kind)
        return is_first

    def tell_to(self, tell: Tell) -> None:
        if self._times:
            first = self._times[0]
            after_ns = [at - first for at in self._times]
            tell(MORE_LINES, first, {"after_ns": after_ns, "levels": self._levels, "texts": self._texts})
        if self._left_out:
            text = f"{self._left_out} lines are left out from here on, because the log is too long"
            tell("log", self._left_out_since, {"level": "harness", "text": text})


def storable(text: str) -> str:
    return text[:CHARACTERS_MAX].encode(errors="backslashreplace").decode()


def capture(write: Callable[[str, str], None]) -> None:
    """Give `write` the level and the text of all that this process prints, and of all records from level INFO on.

    The program's own handlers get no record, because simulated nodes would share them.
    """
    formatter = logging.Formatter("%(name)s: %(message)s")

    class Output(io.RawIOBase):
        def writable(self) -> bool:
            return True

        def fileno(self) -> int:
            return 1

        def write(self, data: Any) -> int:
            write(PRINT, bytes(data).decode(errors="replace"))
            return len(data)

    def take(self: logging.Logger, record: logging.LogRecord) -> None:
        try:
            text = formatter.format(record)
        except Exception:  # logging never raises
            text = f"{record.name}: {record.msg}"
        write(record.levelname, text)

    logging.Logger.callHandlers = take  # type: ignore[method-assign]
    logging.root.setLevel(logging.INFO)
    sys.stdout = sys.stderr = io.TextIOWrapper(Output(), "utf-8", "backslashreplace", write_through=True)
