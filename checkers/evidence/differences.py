"""Compares the values that nodes have read, and says how they differ."""

from __future__ import annotations

import json
from itertools import takewhile
from typing import Any

from checkers.types import TYPES
from checkers.words import clip, nodes_that

CHARACTERS_SHOWN = 60
ELEMENTS_SHOWN = 4


def canonical(value: Any, type: str) -> str:
    """Return a string that is equal for equal values.  In the value of a CRDT type, a list has no order."""
    return json.dumps(_unordered(value) if type in TYPES else value, sort_keys=True, ensure_ascii=False)


def _unordered(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _unordered(inner) for key, inner in value.items()}
    return sorted(value, key=repr) if isinstance(value, list) else value


def grouped(values: dict[int, str]) -> dict[str, list[int]]:
    """Return the nodes that have each value."""
    groups: dict[str, list[int]] = {}
    for node in sorted(values):
        groups.setdefault(values[node], []).append(node)
    return groups


def differences(groups: dict[str, list[int]]) -> str:
    """Say which nodes have which canonical value.  Of lists, maps and long values, say only a part that differs."""
    values = [json.loads(value) for value in groups]
    if all(isinstance(value, list) for value in values):
        sets = [{canonical(element, "") for element in value} for value in values]
        lacking = [sorted(set().union(*sets) - elements, key=lambda text: (len(text), text)) for elements in sets]
        if any(lacking):
            pairs = zip(groups.values(), lacking, strict=True)
            return "; ".join(
                f"{nodes_that(nodes, 'lacks', 'lack')} {_some(absent)}" for nodes, absent in pairs if absent
            )
    if all(isinstance(value, dict) for value in values):
        maps = {node: value for nodes, value in zip(groups.values(), values, strict=True) for node in nodes}
        for key in sorted(set().union(*values)):
            name = _some([canonical(key, "")])
            if without := sorted(node for node in maps if key not in maps[node]):
                return f"{nodes_that(without, 'lacks', 'lack')} the key {name}"
            if len(inner := grouped({node: canonical(maps[node][key], "") for node in maps})) > 1:
                return f"at {name}, {differences(inner)}"
    long = max(map(len, groups)) > CHARACTERS_SHOWN
    common = takewhile(lambda column: len(set(column)) == 1, zip(*groups, strict=False))
    skip = max(0, len(list(common)) - CHARACTERS_SHOWN // 4) if long else 0
    return "; ".join(
        f"{nodes_that(nodes, 'has', 'have')} {'...' if skip else ''}{clip(value[skip:], CHARACTERS_SHOWN)}"
        for value, nodes in groups.items()
    )


def _some(elements: list[str]) -> str:
    first = ", ".join(clip(element, CHARACTERS_SHOWN // 2) for element in elements[:ELEMENTS_SHOWN])
    return first if len(elements) <= ELEMENTS_SHOWN else f"{first} and {len(elements) - ELEMENTS_SHOWN} more"
