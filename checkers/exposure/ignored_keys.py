"""Names the keys of a compose project that a run did not honour.  A bug that needs such a key stays hidden."""

from __future__ import annotations

from collections.abc import Iterable
from textwrap import wrap

from checkers.history import Header, IgnoredKey

SERVICES_SHOWN = 3
CHARACTERS_PER_NOTE = 240
"""A summary cuts a long note, and each key must be seen."""


def ignored_keys_notes(header: Header) -> list[str]:
    """Return lines such as "compose keys without effect on sim: mem_limit (api, db), ulimits (db)"."""
    keys = header.ignored_keys or []
    known = _notes(f"compose keys without effect on {header.backend}", [key for key in keys if not key.unknown])
    unknown = _notes("unknown compose keys, which may have no effect", [key for key in keys if key.unknown])
    return [*known, *unknown]


def _notes(topic: str, keys: Iterable[IgnoredKey]) -> list[str]:
    services: dict[str, list[str]] = {}
    for ignored in keys:
        services.setdefault(ignored.key, []).append(ignored.service)
    text = ", ".join(_with_services(key, names) for key, names in services.items())
    parts = wrap(text, CHARACTERS_PER_NOTE, break_long_words=False, break_on_hyphens=False)
    return [f"{topic}: {part}" for part in parts]


def _with_services(key: str, services: list[str]) -> str:
    if len(services) > SERVICES_SHOWN:
        return f"{key} ({len(services)} services)"
    return f"{key} ({', '.join(services)})" if any(services) else key
