"""What a started node reports about the methods that planning has read from the adapter's source."""

from __future__ import annotations

import inspect

from harness.subjects.adapter.adapter import ADD_MEMBER, OPTIONAL_ACTIONS, REMOVE_MEMBER

SIGN = "sign"
HOOKS = (SIGN, ADD_MEMBER, REMOVE_MEMBER)
"""Each takes one argument.  A method that needs another number of them is an action, and no hook."""


def has(method: str) -> str:
    return f"(has {method})"


def lacks(method: str) -> str:
    return f"(lacks {method})"


def report_of(owner: object) -> list[str]:
    """`owner` is a program's object, or a server's class `Client`.  A method that is in doubt gets no entry."""
    report = []
    for name in (*HOOKS, *OPTIONAL_ACTIONS):
        is_there = _class_has(owner, name) if isinstance(owner, type) else _object_has(owner, name)
        if is_there is not None:
            report.append(has(name) if is_there else lacks(name))
    return report


def _object_has(actions: object, name: str) -> bool | None:
    try:
        method = getattr(actions, name, None)
        if not callable(method):
            return False
        if hasattr(actions, "no_such_method"):  # a proxy that answers to each name
            return None
    except Exception:
        return None
    return name not in HOOKS or _takes(method, 1)


def _class_has(kind: type, name: str) -> bool | None:
    method = inspect.getattr_static(kind, name, None)
    if inspect.isfunction(method):
        return name not in HOOKS or _takes(method, 2)
    if isinstance(method, staticmethod | classmethod):
        return _object_has(kind, name)
    makers = [getattr(kind, maker, None) for maker in ("__init__", "open")]
    is_set_later = any(name in maker.__code__.co_names for maker in makers if inspect.isfunction(maker))
    if method is not None or is_set_later or hasattr(kind, "__getattr__"):
        return None
    return False


def _takes(method: object, arguments: int) -> bool | None:
    assert callable(method)
    try:
        signature = inspect.signature(method)
    except (TypeError, ValueError):
        return None
    try:
        signature.bind(*range(arguments))
    except TypeError:
        return False
    return True
