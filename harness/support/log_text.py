"""Reads one line of any program's log: its time stamp, how grave it is, and its words.

No program is asked for its format.  The patterns are the habits of runtimes and of common logging libraries.
"""

from __future__ import annotations

import json
import re
from enum import IntEnum
from typing import Any

LEVEL_WITHIN = 100
"""A level stands in the first characters of a line.  Later, such a word is part of the message."""


class Severity(IntEnum):
    ORDINARY = 0
    WARNING = 1
    ERROR = 2
    FATAL = 3
    """The program or its runtime says that it cannot go on."""


_DATE = r"\d{4}[-/]\d\d[-/]\d\d|\d\d? [A-Z][a-z]{2} \d{4}|[A-Z][a-z]{2} [ \d]\d(?:, \d{4})?|\d{4}(?:\d{4})?"
_STAMP = re.compile(
    r"(?:\[\d+\] |\d+:[A-Z] |(?P<letter>[IWEF])(?=\d)|[a-z]{1,8}=?)?"  # a process id, glog's level, a key or a name
    rf"[\[\"]?(?:(?:{_DATE})[T ])?\d\d?:\d\d:\d\d(?:[.,]\d+)?(?:Z| ?[+-]\d\d:?\d\d| UTC| [AP]M)?[\]\"]?:?\s+"
)
_COLOUR = re.compile(r"\x1b\[[\d;]*m")
_LEVEL_KEYS = ("level", "@level", "severity", "lvl", "levelname")
_PLACE_KEYS, _MESSAGE_KEYS = ("caller", "@caller"), ("msg", "message", "@message")
_TIME_KEYS = ("ts", "time", "timestamp", "@timestamp")
_STACK_KEYS = ("stacktrace", "stack")
_LETTERS = {"I": "INFO", "W": "WARN", "E": "ERROR", "F": "FATAL"}
_LEVELS = {
    Severity.FATAL: "fatal|panic|ftl|emerg",
    Severity.ERROR: "error|erro?|severe|critical|crit",
    Severity.WARNING: "warning|warn|wrn",
    Severity.ORDINARY: "info|inf|notice|debug|dbg|trace|log",
}
_WORD = "|".join(_LEVELS.values())
_LEVEL = re.compile(rf"\b({_WORD.upper()})\b|(?:^|\[|level=\"?)((?i:{_WORD}))(?:\t|\]|\"? (?=\w+=))|^([CEWNID]) \| ")
_SEVERITIES = {word: severity for severity, words in _LEVELS.items() for word in words.split("|")}
_SEVERITIES |= {"c": Severity.FATAL, "e": Severity.ERROR, "w": Severity.WARNING}
_DYING = re.compile(
    r"^panic: |^SIG[A-Z]+: "  # Go
    r"|(?<![\w-])[Ff]atal (?:\w+ )?error\b"  # Go, Python, the JVM and many programs in C
    r"|\bpanicked at "  # Rust
    r"|^Exception in thread \""  # Java
    r"|\b[Aa]ssertion (?:[`'\"].{0,300}['\"] )?fail|\bCheck failed: |^terminate called |ERROR: \w+Sanitizer"  # C, C++
    r"|==> \S+ '.*' is not true|Guru Meditation: | crashed by signal: "  # Redis and Valkey
)
_NOT_DYING = re.compile(r"(?:===|\*\*\*)$|\bFATAL:  ")
"""A banner only announces the cause.  PostgreSQL's FATAL, which has two spaces, usually ends only one session."""
_VALUES = re.compile(r"(?<![\w.-])[\w.-]*?\d[\w.-]*")


def has_time(line: str) -> bool:
    """Whether a logger has written this line.  The lines of a stack or of a dump have no time stamp."""
    line = _COLOUR.sub("", line)
    return _STAMP.match(line) is not None or _record(line) is not None


def readable(line: str) -> str:
    """Return a line without its time stamp and colours.  A record in JSON becomes "LEVEL place: message key=value"."""
    line = _COLOUR.sub("", line).rstrip()
    if (record := _record(line)) is not None:
        return _record_in_words(record)
    if (stamp := _STAMP.match(line)) is None:
        return line
    rest = line[stamp.end() :]
    return f"{_LETTERS[stamp['letter']]} {rest}" if stamp["letter"] else rest


def severity_of(words: str) -> Severity:
    """`words` is a `readable` line.  Its level decides, so a program may quote a panic that it has survived."""
    level = _LEVEL.search(words[:LEVEL_WITHIN])
    word = next(filter(None, level.groups())).lower() if level else ""
    severity = _SEVERITIES.get(word, Severity.ORDINARY)
    if _NOT_DYING.search(words):
        return min(severity, Severity.ERROR)
    if (dying := _DYING.search(words)) is None:
        return severity
    is_quoted = level is not None and level.end() <= dying.start() and severity < Severity.ERROR
    return severity if is_quoted else Severity.FATAL


def shape_of(words: str) -> str:
    """Return what is equal in all lines that differ only in numbers, addresses and ids."""
    return _VALUES.sub("", words)


def _record(line: str) -> dict[str, Any] | None:
    """Return the fields of a line of JSON, if it has a level."""
    if not line.startswith('{"'):
        return None
    try:
        fields = json.loads(line)
    except (ValueError, RecursionError):  # a long line is cut, and its texts at the beginning say the most
        fields = dict(reversed(re.findall(r'"([@\w-]+)": ?"((?:[^"\\]|\\.)*)"', line)))
    return fields if any(isinstance(fields.get(key), str) for key in _LEVEL_KEYS) else None


def _record_in_words(record: dict[str, Any]) -> str:
    def take(keys: tuple[str, ...]) -> str:
        return " ".join(str(record.pop(key)) for key in keys if key in record)

    if isinstance(record.get("fields"), dict):  # Rust's `tracing`
        record |= record.pop("fields")
    take(_TIME_KEYS + _STACK_KEYS)
    level, place, message = take(_LEVEL_KEYS).upper(), take(_PLACE_KEYS), take(_MESSAGE_KEYS)
    if error := take(("error", "err")):
        message += f": {error}"
    others = (f"{key}={json.dumps(value, ensure_ascii=False)}" for key, value in record.items())
    return " ".join(" ".join([level, place and f"{place}:", message, *others]).split())
