"""Finds the methods that a replica's class uses itself.  Such a method may be a helper that only has one of our names.

The bytecode is read, because a trial would miss a rare call, such as a `save` after each hundredth update.
"""

from __future__ import annotations

import dis
from collections.abc import Callable, Iterable, Iterator
from inspect import isfunction, unwrap
from itertools import pairwise
from typing import Any

from checkers.laws.replica import Replica

REQUIRED_METHODS = ("__init__", "requests", "do", "hear", "tell", "value")


def is_own_helper(kind: type[Replica], name: str, callers: Iterable[str] = REQUIRED_METHODS) -> bool:
    """Whether the `callers` call this method on `self`, directly or not, or are another name for it."""
    used: set[Callable[..., Any]] = set()
    waiting = list(callers)
    while waiting:
        for function in _definitions(kind, waiting.pop()):
            if function not in used:
                used.add(function)
                waiting += _attributes_of_self(function)
    return not used.isdisjoint(_definitions(kind, name))


def _definitions(kind: type[Replica], name: str) -> Iterator[Callable[..., Any]]:
    """Yield the method, and those of base classes that it may call, as by `super()`."""
    for base in kind.__mro__:
        if isfunction(method := vars(base).get(name)) and isfunction(function := unwrap(method)):
            yield function
            if name not in function.__code__.co_names:
                return


def _attributes_of_self(function: Callable[..., Any]) -> Iterator[str]:
    code = function.__code__
    if not code.co_argcount:
        return
    for first, second in pairwise(dis.get_instructions(code)):
        if "LOAD_FAST" not in first.opname and first.opname != "LOAD_DEREF":
            continue
        variable = first.argval[-1] if isinstance(first.argval, tuple) else first.argval  # Python 3.13 joins two loads
        if variable == code.co_varnames[0] and second.opname in ("LOAD_ATTR", "LOAD_METHOD"):
            yield second.argval
