"""Looks up each key of a project in the table of `keys.py`."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple

from checkers.history import IgnoredKey
from harness.subjects.compose.keys import NAMED, PARENTS, ROWS, SERVICE, Row
from harness.subjects.compose.project import ComposeProject

EMPTY: tuple[object, ...] = (None, "", [], {})
"""Compose prints such values for keys that the user has not written."""


class Use(NamedTuple):
    place: tuple[str, ...]
    """Such as ("services", "api", "deploy", "replicas")."""
    value: Any
    row: Row | None
    """None for an unknown key."""


def uses_in(project: ComposeProject) -> Iterator[Use]:
    """Yield each key whose value is not harmless.  A service without containers does not count."""
    services = {container.service: container.spec for container in (*project.nodes, *project.jobs)}
    return _uses_below(project.config | {"services": services}, "", ())


def _uses_below(value: Any, path: str, place: tuple[str, ...]) -> Iterator[Use]:
    if isinstance(value, list):
        for item in value:
            yield from _uses_below(item, path, place)
    elif isinstance(value, dict) and f"{path}.*" in PARENTS:
        for name, item in value.items():
            yield from _uses_below(item, f"{path}.*", (*place, name))
    elif isinstance(value, dict) and path in PARENTS:
        for key, item in value.items():
            if not key.startswith("x-") and item not in EMPTY:
                yield from _uses_of_key(item, f"{path}.{key}".removeprefix("."), (*place, key))


def _uses_of_key(value: Any, path: str, place: tuple[str, ...]) -> Iterator[Use]:
    row = ROWS.get(path)
    if row is None or value not in row.harmless:
        yield Use(place, value, row)
        yield from _uses_below(value, path, place)


def ignored_keys(project: ComposeProject, *, simulated: bool) -> list[IgnoredKey]:
    """Return the keys that a verdict must name."""
    uses = list(uses_in(project))
    named = [use for use in uses if use.row is None or use.row.effect(simulated=simulated) is NAMED]
    found = set(map(_as_ignored, [*named, *_separating_networks(uses)]))
    return sorted(found, key=lambda ignored: (ignored.key, ignored.service))


def _separating_networks(uses: list[Use]) -> list[Use]:
    """Return the key `networks` of each service that Compose would keep apart from another service."""
    networks = [use for use in uses if use.row is ROWS[f"{SERVICE}networks"]]
    return [use for use in networks if any(set(use.value).isdisjoint(other.value) for other in networks)]


def _as_ignored(use: Use) -> IgnoredKey:
    if use.place[0] != "services":
        return IgnoredKey(".".join(use.place), unknown=use.row is None)
    _, service, *key = use.place
    return IgnoredKey(".".join(key), service, unknown=use.row is None)
