"""Compares the values that nodes have read, and says how they differ."""

from __future__ import annotations

import json
from collections import Counter
from itertools import takewhile
from typing import Any

from checkers.types import TYPES
from checkers.words import clip, nodes_that

CHARACTERS_SHOWN = 60
ELEMENTS_SHOWN = 4


def canonical(value: Any, type: str) -> str:
    """Return a string that is equal for equal values.  In the value of a CRDT type, a list has no order."""
    return json.dumps(_unordered(value) if type in TYPES else value, sort_keys=True, ensure_ascii=False)


def canonicals(values: dict[int, Any], type: str) -> dict[int, str]:
    """Return the canonical form of each node's value.  Most nodes have the same set, which is encoded only once."""
    known: dict[frozenset[Any], str] = {}
    found = {}
    for node, value in values.items():
        elements = _as_set(value) if type in TYPES else None
        if elements is None:
            found[node] = canonical(value, type)
            continue
        if elements not in known:
            known[elements] = canonical(value, type)
        found[node] = known[elements]
    return found


def _as_set(value: Any) -> frozenset[Any] | None:
    """None unless the value is a list of different integers and strings.  A set would take 1, 1.0 and True for one."""
    if not isinstance(value, list) or not set(map(type, value)) <= {int, str}:
        return None
    elements = frozenset(value)
    return elements if len(elements) == len(value) else None


def _unordered(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _unordered(inner) for key, inner in value.items()}
    return sorted(value, key=repr) if isinstance(value, list) else value


class LatestValues:
    """The latest value of each node.  Whether they are equal is known without a walk over the nodes."""

    def __init__(self) -> None:
        self.of: dict[int, str] = {}
        self._holders: Counter[str] = Counter()

    def set(self, node: int, value: str) -> None:
        if node in self.of:
            former = self.of[node]
            self._holders[former] -= 1
            if not self._holders[former]:
                del self._holders[former]
        self.of[node] = value
        self._holders[value] += 1

    @property
    def are_equal(self) -> bool:
        return len(self._holders) == 1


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
