"""Makes SQLite wait in virtual time, and read the node's clock.

SQLite sleeps in native code while another connection has a lock.  No other simulated thread would run meanwhile, so the
wait would always end in "database is locked".  SQLite sleeps through `xSleep` of its VFS, the table of its calls to the
system.  That entry is replaced, so SQLite itself still decides when to wait, for how long, and when to give up.

A thread that sleeps there holds the native mutex of its connection.  A second thread on the same connection would wait
for that mutex, and stop the whole process.  So each method first waits, in virtual time, until no other thread is
inside of its connection.
"""

from __future__ import annotations

import ctypes
import time
from _thread import get_ident
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field
from functools import wraps
from types import MethodDescriptorType
from typing import Any

from harness.backends.simulator.aio import running, threads
from harness.backends.simulator.aio.after_import import after_import
from harness.backends.simulator.aio.patching import outside

UNIX_EPOCH_MS = 210_866_760_000_000
"""SQLite counts milliseconds from the Julian epoch."""
IMMUTABLE_TYPE = 1 << 8
WORD = ctypes.sizeof(ctypes.c_void_p)


class _Vfs(ctypes.Structure):
    """The beginning of `sqlite3_vfs` in sqlite3.h."""

    _fields_ = (
        ("numbers", ctypes.c_int * 3),
        ("earlier_entries", ctypes.c_void_p * 12),
        ("xSleep", ctypes.c_void_p),
        ("between", ctypes.c_void_p * 2),
        ("xCurrentTimeInt64", ctypes.c_void_p),
    )


@dataclass
class _Visit:
    """A thread is inside of a connection."""

    strand: threads.Strand
    sleeps: bool = False
    killed: bool = False
    waiters: threads.Waiters = field(default_factory=threads.Waiters)


_visits: dict[int, _Visit] = {}
"""By the id of the connection."""


def _sleep(_vfs: int, microseconds: int) -> int:
    node = running.node
    if node is None or not node.alive:
        return microseconds  # nothing can release the lock, so SQLite may as well give up at once
    node.threads.use()  # the holder may be on another node, which runs only if this one waits
    visits = [visit for visit in _visits.values() if visit.strand is threads.current]
    for visit in visits:
        visit.sleeps = True
    node.block(microseconds * 1000)
    for visit in visits:
        visit.sleeps = False
    return microseconds


def _current_time(_vfs: int, result: Any) -> int:
    result[0] = UNIX_EPOCH_MS + time.time_ns() // 10**6
    return 0


_CALLBACKS = {
    "xSleep": ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_int)(_sleep),
    "xCurrentTimeInt64": ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.POINTER(ctypes.c_int64))(_current_time),
}


def _replace_system_calls(database: int) -> None:
    """`database` is the address of a connection, which begins with that of its VFS.

    `sqlite3_vfs_find` would be the official way, but a library that is linked statically may hide its symbols.
    """
    vfs = ctypes.POINTER(_Vfs).from_address(database).contents
    for name, callback in _CALLBACKS.items():
        setattr(vfs, name, ctypes.cast(callback, ctypes.c_void_p).value)


def _one_at_a_time(method: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(method)
    def visit(self: Any, *args: Any, **options: Any) -> Any:
        strand = threads.current
        key = id(getattr(self, "connection", self))  # a cursor has its connection
        while (other := _visits.get(key)) and other.strand is not strand:
            other.waiters.wait(None, "a connection of SQLite")
        if strand is None or other:  # there are no threads, or this one is inside already
            return method(self, *args, **options)
        own_visit = _visits[key] = _Visit(strand)
        strand.locks_held += 1  # so no invariant looks at the node meanwhile
        try:
            return method(self, *args, **options)
        finally:
            del _visits[key]
            strand.locks_held -= 1
            if own_visit.killed:
                threads.halt()
            own_visit.waiters.wake_all()

    return visit


def _word_with(instance: object, value: int) -> ctypes.c_ulong | None:
    """Find a field of a native object by its value, because its offset differs between versions of Python."""
    offsets = range(object.__basicsize__, type(instance).__basicsize__, WORD)
    words = (ctypes.c_ulong.from_address(id(instance) + offset) for offset in offsets)
    return next((word for word in words if word.value == value), None)


def _adapt_sqlite3(sqlite3: Any) -> None:
    with closing(outside(sqlite3.connect, ":memory:")) as connection:
        first_field = ctypes.c_void_p.from_address(id(connection) + object.__basicsize__)
        _replace_system_calls(first_field.value or 0)
    for kind in (sqlite3.Connection, sqlite3.Cursor):
        if flags := _word_with(kind, kind.__flags__):
            flags.value &= ~IMMUTABLE_TYPE  # only `setattr` makes a `for` loop use the new `__next__`
        for name, method in list(vars(kind).items()):
            takes_the_mutex = isinstance(method, MethodDescriptorType) and name != "interrupt"
            if takes_the_mutex or name == "__next__":
                setattr(kind, name, _one_at_a_time(method))


def _adapt_apsw(apsw: Any) -> None:
    """This binding has its own copy of SQLite, and itself keeps two threads out of one connection."""
    with closing(apsw.Connection(":memory:")) as connection:
        _replace_system_calls(connection.sqlite3_pointer())


def take_over(connection: Any, maker: int) -> bool:
    """Make a killed life's connection ready for `close`.  Return False if its thread is inside for good.

    `maker` is the id of the real thread that opened the connection.
    """
    visit = _visits.get(id(connection))
    if visit is not None and visit.sleeps:
        visit.killed = True
        outside(visit.strand.run)  # SQLite gives up, and the thread halts before it is back in the program
    if id(connection) in _visits:
        return False
    if owner := _word_with(connection, maker):
        owner.value = get_ident()  # or `check_same_thread` would forbid `close`
    return True


def install() -> None:
    after_import("sqlite3", _adapt_sqlite3)
    after_import("apsw", _adapt_apsw)
