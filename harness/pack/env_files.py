"""Finds the files of variables that a compose project names, and writes their stand-ins.

Any value in such a file may be private, whatever its name.  But a server does not start with a placeholder for its
port.  So a value stays only if it tells nothing new: each of its words is a small number, a usual setting such as
`debug`, or a word that the folder has anyway.  Comments are dropped.
"""

from __future__ import annotations

import os
import re
from collections.abc import Container, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import yaml

from harness.pack.texts import beginning_of

HEADING = "# A stand-in for the sender's file of variables. Private values have placeholders.\n"
_VARIABLE = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?(?P<name>[A-Za-z_][\w.-]*)[ \t]*[=:][ \t]*"""
    r"""(?P<written>"(?P<double>(?:[^"\\]|\\.)*)"|'(?P<single>(?:[^'\\]|\\.)*)'|(?P<bare>.*?))[ \t]*(?:[ \t]#.*)?$""",
    re.MULTILINE,
)
_REFERENCE = re.compile(r"\$(?:(\w+)|\{(\w+)(?::?-([^}]*)|:?\?[^}]*)?\})")
_USUAL = re.compile(
    r"\d{1,5}(?:[kmgt]i?b?|[num]?s|[hdb])?|true|false|yes|no|on|off|none|auto|always|never|enabled?|disabled?|localhost"
    r"|trace|debug|info|notice|warn|warning|error|fatal|json|text|dev|development|test|staging|prod|production"
    r"|local|default|utc|utf",
    re.IGNORECASE,
)


class Variable(NamedTuple):
    name: str
    value: str
    written: str
    """The value with its quotes."""


def variables_in(file: Path) -> list[Variable]:
    text = re.sub(r"\r\n?", "\n", beginning_of(file))
    matches = _VARIABLE.finditer(text)
    return [Variable(m["name"], m["double"] or m["single"] or m["bare"] or "", m["written"]) for m in matches]


def env_files_of(compose_files: Iterable[Path], project_directory: Path) -> set[Path]:
    """Such a file may have any name.  Compose's own summary of a project no longer names it."""
    known = {variable.name: variable.value for variable in variables_in(project_directory / ".env")} | dict(os.environ)
    files = set()
    for compose in compose_files:
        text = beginning_of(compose)
        with suppress(yaml.YAMLError, RecursionError):
            for name in _named_in(yaml.load(text, yaml.BaseLoader)) if "env_file" in text else ():
                filled = _REFERENCE.sub(lambda found: known.get(found[1] or found[2]) or found[3] or "", name)
                # The paths of an included file begin at its own directory, and those of an override at the project's.
                places = (directory / filled for directory in (compose.parent, project_directory))
                files |= {Path(os.path.normpath(place)) for place in places if place.is_file()}
    return files


def _named_in(node: object, *, is_name: bool = False) -> Iterator[str]:
    if isinstance(node, str) and is_name:
        yield node
    elif isinstance(node, list):
        for item in node:
            yield from _named_in(item, is_name=is_name)
    elif isinstance(node, dict):
        for key, item in node.items():
            yield from _named_in(item, is_name=key == "env_file" or (is_name and key == "path"))


def words_in(text: str) -> list[str]:
    return re.findall(r"[^\W_]+", text.lower())


def tells_nothing_new(value: str, public_words: Container[str]) -> bool:
    """`value` already has a placeholder for each known secret."""
    if re.search(r"\d{3,}[ -]\d{3,}[ -]\d", value):  # a card or a telephone
        return False
    rest = re.sub(r"SECRET_\d+|\b[a-z]+://|\$\{?[A-Z_]+\b", " ", value)
    return all(word in public_words or _USUAL.fullmatch(word) for word in words_in(rest))
