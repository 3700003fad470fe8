"""Reduces the last words of a node to a cause: a short string that is equal each time the same crash happens."""

from __future__ import annotations

import re

CHARS_MAX = 120
_READ_MAX = 1000
_EXIT = re.compile(r"[a-z ]*\(?(exit (?:code )?-?\d+)\)?(?: after SIGTERM)?: (?:node: )?")
_CALL = re.compile(r"[\w.]+:[\w.<>]+\.(\w+): ")
_EXCEPTION = re.compile(r"\b([A-Z]\w*)(?:: |\(|$)")
_BUILT_IN = re.compile(r"\b[A-Z]\w*(?:Error|Exception)\b")
_PLACE = re.compile(r"\(([^():]+:\d+)(?: in ([\w<>]+))?\)$")
_SOURCE = re.compile(r"\b[\w-]+\.(?:py|go|rs|c|cc|cpp|java|js|ts|exs?|erl):\d+")
_VALUE = re.compile(r"""\bb?'[^']*'|'[^']*'|b?"[^"]*"|\S*[\d/]\S*|\b[a-f]{6,}\b""")
_BRACKETS = re.compile(r"[\[{][^\[\]{}]*[\]}]")
_FIELD = re.compile(r""" [\w.-]+=(?:"[^"]*"|\S*)""")
_WRONG_VALUE = re.compile(r"((?:returned|is|Answer:) the \w+) .*")
_HANG = re.compile(r"(.*) (?:hangs: no wait|did not return to the event loop) in [\d.]+ s of processor time")


def cause(error: str) -> str:
    """The exception's type, the call and the place, as far as `error` has them.  Else its words without values."""
    if hang := _HANG.fullmatch(error[:_READ_MAX]):
        return error if len(error) <= CHARS_MAX else f"{hang[1][-CHARS_MAX + 6 :]} hangs"
    ended = _EXIT.match(error)
    error = error[ended.end() :] if ended else error
    call = _CALL.match(error)
    error = error[call.end() :] if call else error
    place = _PLACE.search(error[-_READ_MAX:])
    error = error[:_READ_MAX]
    if place:
        kind = _EXCEPTION.match(error) or _BUILT_IN.search(error) or _EXCEPTION.search(error)
        what = kind[0].rstrip(":( ") if kind else _without_values(error.partition(":")[0])
        parts = [what, call[1] if call else place[2], place[1]]
    elif call:
        parts = [call[1], _without_values(_WRONG_VALUE.sub(r"\1", error))]
    else:
        source = _SOURCE.search(error)
        parts = [ended[1] if ended else "", source[0] if source else "", _without_values(error)]
    return " ".join(filter(None, parts))[:CHARS_MAX]


def _without_values(text: str) -> str:
    """The words between two lists stay, because a level such as "[FTL]" looks like a list."""
    count = 1
    while count:
        text, count = _BRACKETS.subn(" ", text)
    return " ".join(_VALUE.sub(" ", _FIELD.sub(" ", text)).split()).rstrip(":")
