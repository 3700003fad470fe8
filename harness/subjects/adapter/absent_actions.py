"""Finds the optional actions that an adapter surely lacks, by reading its source.

An action is absent if the class with the actions and all its bases lie in the adapter's project, and none of their
modules uses the name, not even as in `Client.cas = swap`.

In each doubt the action counts as present, as for a class from a library, a decorator or `__getattr__`.  If it is
absent after all, its operations are refused.  The opposite mistake would leave an action untested.
"""

from __future__ import annotations

import ast
from functools import lru_cache
from pathlib import Path

from harness.subjects.adapter.adapter import OPTIONAL_ACTIONS
from harness.subjects.adapter.outline import MAKE_ATTRIBUTES, lineages_of_actions, mentioned
from harness.subjects.adapter.source import parsed


def absent_actions(adapter: Path, *, is_asyncio: bool) -> set[str]:
    lineages = lineages_of_actions(adapter, is_asyncio=is_asyncio)
    if not all(lineage.is_complete for lineage in lineages):
        return set()
    files = {adapter, *(file for lineage in lineages for file, _ in lineage.classes)}
    try:
        names = set().union(*(_mentioned_in(parsed(file.read_bytes())) for file in files))
    except (OSError, SyntaxError):  # the run reports it
        return set()
    if not MAKE_ATTRIBUTES.isdisjoint(names):
        return set()
    return set(OPTIONAL_ACTIONS) - names


@lru_cache(maxsize=16)
def _mentioned_in(module: ast.Module) -> frozenset[str]:
    return mentioned(module)
