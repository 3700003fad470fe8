"""Which of the optional methods a class has.  They decide which kinds of step its runs can take."""

from __future__ import annotations

from inspect import getattr_static, isfunction, signature
from itertools import islice
from typing import Any, NamedTuple, cast
from weakref import WeakKeyDictionary

from checkers.laws.own_calls import is_own_helper
from checkers.laws.replica import Distant, Replica

TRIAL_REQUESTS = 3


class Parts(NamedTuple):
    has_state: bool
    """`tell`"""
    has_snapshot: bool
    """`save` and `load`"""
    has_sync: bool
    """`sync_send` and `sync_receive`"""
    has_connections: bool
    """`sync_start`"""


class _Trial(NamedTuple):
    """What a restart by `save` and `load` has done."""

    saves_nothing: bool = False
    load_raises: bool = False
    load_returns: bool = False
    keeps_value: bool = False
    keeps_attributes: bool = False


_FOUND: WeakKeyDictionary[type[Replica], Parts] = WeakKeyDictionary()


def parts_of(kind: type[Replica]) -> Parts:
    if kind not in _FOUND:
        _FOUND[kind] = _find_parts(kind)
    return _FOUND[kind]


def _find_parts(kind: type[Replica]) -> Parts:
    return Parts(
        has_state=kind.tell is not Replica.tell,
        has_snapshot=_has_snapshot(kind),
        has_sync=_has_sync(kind),
        has_connections=_has_method(kind, "sync_start", 1),
    )


def _has_sync(kind: type[Replica]) -> bool:
    if not (_has_method(kind, "sync_send", 1) and _has_method(kind, "sync_receive", 2)):
        return False
    return not (is_own_helper(kind, "sync_send") and is_own_helper(kind, "sync_receive"))


def has_save_and_load(kind: type[Replica]) -> bool:
    return _has_method(kind, "save", 0) and _has_method(kind, "load", 1)


def _has_snapshot(kind: type[Replica]) -> bool:
    """Whether `save` and `load` are a snapshot, and not the class's own helpers with these names.

    A failed trial alone never makes them helpers, because a snapshot that loses state fails it, too.  The class must
    also use them itself, or they must pass no snapshot from one to the other.
    """
    if not has_save_and_load(kind):
        return False
    if issubclass(kind, Distant):
        return True
    has_state = kind.tell is not Replica.tell
    uses_save, uses_load = is_own_helper(kind, "save"), is_own_helper(kind, "load")
    trial = _try_restart(kind)
    if trial.load_returns and has_state:  # it decodes a message for `hear`
        return False
    if uses_save and uses_load:  # `hear` may do more than `load`, such as advance a clock
        return trial.keeps_attributes if has_state else trial.keeps_value
    if trial.keeps_value:
        return True
    is_no_pair = trial.load_raises or trial.load_returns
    if trial.saves_nothing:
        return not (is_no_pair or uses_save or uses_load)
    saves_on_change = has_state and is_own_helper(kind, "save", callers=("do", "hear"))
    return not (is_no_pair and (uses_load or saves_on_change))


def _try_restart(kind: type[Replica]) -> _Trial:
    """Load into a new replica what a replica has saved after a few requests."""
    try:
        old, new = cast(Any, kind(0)), cast(Any, kind(0))
        for fresh in range(1, TRIAL_REQUESTS + 1):
            for request in islice(old.requests(fresh), 1):
                old.do(request)
        saved, value = old.save(), old.value()
    except Exception:
        return _Trial()  # a run reports the error, with a script
    try:
        returned = new.load(saved)
        keeps_value = bool(new.value() == value)
    except Exception:
        return _Trial(saves_nothing=saved is None, load_raises=True)
    return _Trial(
        saves_nothing=saved is None,
        load_returns=returned is not None and not kind.hear_returns_updates,
        keeps_value=keeps_value,
        keeps_attributes=keeps_value and _have_equal_attributes(old, new),
    )


def _have_equal_attributes(old: Replica, new: Replica) -> bool:
    try:
        return bool(old.__getstate__() == new.__getstate__())
    except Exception:  # an array, for example, has no truth value
        return False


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
