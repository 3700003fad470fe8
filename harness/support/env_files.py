"""Reads env files, such as `.env`."""

from __future__ import annotations

import re
from pathlib import Path
from typing import NamedTuple

from harness.support.texts import read_head

_NAME = re.compile(r"\.env(\..*)?|.*\.env|\.envrc")
_VARIABLE = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?(?P<name>[A-Za-z_][\w.-]*)[ \t]*[=:][ \t]*"""
    r"""(?P<written>"(?P<double>(?:[^"\\]|\\.)*)"|'(?P<single>(?:[^'\\]|\\.)*)'|(?P<bare>.*?))[ \t]*(?:[ \t]#.*)?$""",
    re.MULTILINE,
)


class Variable(NamedTuple):
    name: str
    value: str
    raw_value: str
    """The value as the file has it, with any quotes."""


def variables_in(file: Path) -> list[Variable]:
    """Parse an env file as Compose does, but without expanding references and escapes."""
    text = re.sub(r"\r\n?", "\n", read_head(file))
    return [
        Variable(match["name"], match["double"] or match["single"] or match["bare"] or "", match["written"])
        for match in _VARIABLE.finditer(text)
    ]


def is_env_file(file: Path) -> bool:
    return _NAME.fullmatch(file.name) is not None
