"""Which of the optional methods a class has.  They decide which kinds of step its runs can take."""

from __future__ import annotations

from inspect import getattr_static, isfunction, signature
from typing import Any, NamedTuple, cast
from weakref import WeakKeyDictionary

from checkers.laws.replica import Distant, Replica


class Parts(NamedTuple):
    has_state: bool
    """`tell`"""
    has_snapshot: bool
    """`save` and `load`"""
    has_sync: bool
    """`sync_send` and `sync_receive`"""
    has_connections: bool
    """`sync_start`"""


_FOUND: WeakKeyDictionary[type[Replica], Parts] = WeakKeyDictionary()


def parts_of(kind: type[Replica]) -> Parts:
    if kind not in _FOUND:
        _FOUND[kind] = _find_parts(kind)
    return _FOUND[kind]


def _find_parts(kind: type[Replica]) -> Parts:
    return Parts(
        has_state=kind.tell is not Replica.tell,
        has_snapshot=_has_snapshot(kind),
        has_sync=_has_method(kind, "sync_send", 1) and _has_method(kind, "sync_receive", 2),
        has_connections=_has_method(kind, "sync_start", 1),
    )


def _has_snapshot(kind: type[Replica]) -> bool:
    """A class may have helpers with the names `save` and `load`, which encode and decode for `tell` and `hear`.

    Such a `load` returns what it has decoded.  To take it for ours would make each restart lose the state.
    """
    if not (_has_method(kind, "save", 0) and _has_method(kind, "load", 1)):
        return False
    if kind.tell is Replica.tell or kind.hear_returns_updates or issubclass(kind, Distant):
        return True
    try:
        old, new = cast(Any, kind(0)), cast(Any, kind(0))
        return new.load(old.save()) is None
    except Exception:
        return True  # the first restart reports the error, with a script


def _has_method(kind: type[Replica], name: str, arguments: int) -> bool:
    """Whether the class has a method of this name, which takes so many arguments besides `self`."""
    method: Any = getattr_static(kind, name, None)
    if not isfunction(method):
        return False
    try:
        signature(method).bind(*[None] * (1 + arguments))
    except TypeError:
        return False
    return True
