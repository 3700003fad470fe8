"""Finds state that a node class keeps in itself or in its module.

The simulator makes all nodes of all runs from one class, so they share such state, which real nodes would not.  That
can make a correct protocol fail.  But a cache is harmless, so the finding is only a hint beside a failure.

Cannot see: a change that leaves the size of a container as it was, and state inside other objects.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Iterator
from inspect import isfunction
from types import CodeType
from weakref import WeakKeyDictionary

SHARED_STATE = "shared-state"
"""The event of a failed run.  Its `names` are the variables that have changed since the import."""
_CONTAINERS = (dict, list, set, deque, bytearray)
_at_import: WeakKeyDictionary[type, dict[str, int]] = WeakKeyDictionary()


def note_import(node_class: type) -> None:
    """Remember the state of a class that no node has used yet.  A later call changes nothing."""
    if node_class not in _at_import:
        _at_import[node_class] = dict(_measures(node_class))


def changed_variables(node_class: type) -> list[str]:
    """Return the variables of the class and of its module that have changed since `note_import`."""
    before = _at_import.get(node_class, {})
    return sorted({name for name, measure in _measures(node_class) if before.get(name, measure) != measure})


def names_in(code: CodeType) -> set[str]:
    """Return the names of the globals and attributes that the code uses, also in its inner functions."""
    inner = (names_in(constant) for constant in code.co_consts if isinstance(constant, CodeType))
    return set(code.co_names).union(*inner)


def _measures(node_class: type) -> Iterator[tuple[str, int]]:
    """Yield the size of each container, and the value of each integer, that a method of the class names."""
    methods = [value for base in node_class.__mro__ for value in vars(base).values() if isfunction(value)]
    used = set().union(*(names_in(method.__code__) for method in methods))
    classes = {base.__name__: base for base in node_class.__mro__}
    modules = {base.__module__: sys.modules.get(base.__module__) for base in node_class.__mro__}
    for place, owner in (*classes.items(), *modules.items()):
        variables = getattr(owner, "__dict__", {})
        for name in used.intersection(variables):
            value = variables[name]
            if isinstance(value, _CONTAINERS):
                yield f"{place}.{name}", len(value)
            elif type(value) is int:
                yield f"{place}.{name}", value
