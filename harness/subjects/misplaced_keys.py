"""Finds keys of the subject that were appended below a table which takes any name, such as `[options]`.

TOML makes such a key a part of that table, so it has no effect.  It is not refused, because it may be a real option.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

import msgspec

from harness.subjects.subject import Subject
from harness.support.toml_file import AT_THE_TOP, TomlFile, find, position_of, spelt

_FREE_TABLES = {"options": "an option", "ports": "the name of a port", "ticks": "a phase"}
_USUAL_OPTIONS = ("name", "user")
"""Adapters pass these on to a database's driver without naming them."""
_KEYS = frozenset(Subject.__struct_fields__).difference(Subject.NOT_KEYS, _USUAL_OPTIONS)


def misplaced_keys(subject: Subject) -> Iterator[str]:
    """Yield a note for each such key, unless the top of the file has it too, or an adapter names it."""
    source = subject.source
    if not isinstance(source, TomlFile):
        return
    for table, meaning in _FREE_TABLES.items():
        for place, key in _keys_of_subject(getattr(subject, table) or {}, table):
            root = source.outline().root
            entry = find(root, place)
            is_below_header = entry is not None and entry.header not in ("", f"[{place}]")
            if entry and is_below_header and key not in root.parts and not _adapter_names(subject, key):
                advice = f"as a key of the subject, it belongs {AT_THE_TOP}"
                yield f"note: {source}: {position_of(entry)}: {key} is taken as {meaning}; {advice}"


def _keys_of_subject(table: Mapping[str, Any], outer: str) -> Iterator[tuple[str, str]]:
    """Yield the place and the key of each value that would be valid at the top of the file."""
    for key, value in table.items():
        place = f"{outer}.{spelt(key)}"
        if key in _KEYS and _is_valid(key, value):
            yield place, key
        elif isinstance(value, dict):
            yield from _keys_of_subject(value, place)


def _is_valid(key: str, value: Any) -> bool:
    try:
        msgspec.convert({"name": "", key: value}, Subject)
    except msgspec.ValidationError:
        return False
    return True


def _adapter_names(subject: Subject, key: str) -> bool:
    in_quotes = re.compile(rf"""["']{key}["']""".encode())
    for file in subject.adapter_files:
        with suppress(OSError):
            if in_quotes.search(file.read_bytes()):
                return True
    return False
