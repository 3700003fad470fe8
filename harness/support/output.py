"""Prints lines that may have names and messages from files and from nodes.

Control characters are escaped, so that each line stays one line.  Otherwise a campaign called "a\\nverdict: valid"
could print a verdict.  On a terminal, verdicts have a colour.  With `--json`, standard output has only records.
"""

from __future__ import annotations

import io
import json
import os
import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, redirect_stdout
from typing import TextIO

import msgspec

_VERDICT = r"^(?: *verdict: | +|\S.*? seed -?\d+: |\[ *\d+/\d+(?: s)?\] [^:]*: |[^ ]+: |the nightly run is )"
_RED, _GREEN, _YELLOW, _BOLD = "1;31", "32", "1;33", "1"
_STYLES = (
    (rf"{_VERDICT}(\w+(?: \(as expected\)|, as expected))", _GREEN),
    (rf"{_VERDICT}(unknown)(?=$|  |,| \()", _YELLOW),
    (rf"{_VERDICT}(invalid|red|valid(?= \(expected|, NOT))(?=$|  |,| \()", _RED),
    (rf"{_VERDICT}(valid|green)(?=$|  )", _GREEN),
    (r"^ *((?:smallest )?schedule that shows .*|repeat it: .*|> +\d+ .*)", _BOLD),
)
WIDTH_IN_A_FILE = 200
_record_streams: list[TextIO] = []


def plain(line: str) -> str:
    """Return `line` with all unprintable characters escaped, such as control characters and bidi marks."""
    if line.isprintable():
        return line
    return "".join(one if one.isprintable() else one.encode("unicode_escape").decode() for one in line)


def plain_lines(lines: Iterable[str]) -> str:
    """Return the lines as one text, each line escaped by `plain`."""
    return "\n".join(map(plain, lines))


def say(*lines: str, file: TextIO | None = None) -> None:
    """Print each line, by default on standard output."""
    stream = file or sys.stdout
    coloured = stream and stream.isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb"
    print("\n".join(_paint(plain(line)) if coloured else plain(line) for line in lines), file=stream, flush=True)


def say_table(columns: Sequence[str], rows: Iterable[Sequence[object]], *, numbers_from: int) -> None:
    """Print a table.  The columns from the index `numbers_from` on are aligned to the right."""
    from rich.console import Console
    from rich.table import Table

    table = Table(box=None, pad_edge=False)
    for at, column in enumerate(columns):
        table.add_column(column, justify="left" if at < numbers_from else "right", overflow="fold")
    for row in rows:
        table.add_row(*(plain(str(cell)) for cell in row))
    Console(width=None if sys.stdout.isatty() else WIDTH_IN_A_FILE, markup=False, highlight=False).print(table)


def _paint(line: str) -> str:
    for pattern, style in _STYLES:
        if match := re.match(pattern, line):
            return f"{line[: match.start(1)]}\x1b[{style}m{match[1]}\x1b[0m{line[match.end(1) :]}"
    return line


@contextmanager
def json_output(wanted: bool = True) -> Iterator[None]:
    """Keep standard output for `record`.  All text goes to stderr, also what a user's code prints."""
    if not wanted or _record_streams:
        yield
        return
    _record_streams.append(sys.stdout)
    try:
        with redirect_stdout(sys.stderr):
            yield
    finally:
        _record_streams.clear()


def record(value: object) -> None:
    """Inside `json_output`, print `value` as one line of JSON in ASCII.  Infinite numbers become null."""
    for stream in _record_streams:
        text = json.dumps(msgspec.to_builtins(value, enc_hook=str), skipkeys=True)
        print(json.dumps(json.loads(text, parse_constant=lambda _: None)), file=stream, flush=True)


def take_any_encoding() -> None:
    """Make standard output escape characters that its encoding lacks, instead of raising an error."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")
