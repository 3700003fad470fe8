"""Gives each node its own clocks, randomness and name.  `install` comes before the program's imports, and is final."""

from __future__ import annotations

import ctypes
import datetime
import gc
import os
import random
import sys
import time
import uuid
from collections.abc import Callable
from functools import partial
from multiprocessing import util
from typing import Any, NoReturn

from harness.backends.simulator.aio import environ, import_effects, lookups, running
from harness.backends.simulator.aio.fence import refuse
from harness.backends.simulator.aio.hashes import order_coroutines
from harness.backends.simulator.aio.net import names
from harness.backends.simulator.aio.node import AsyncioNode
from harness.backends.simulator.aio.patching import patch
from harness.backends.simulator.aio.threads import read_clock

WALL_CLOCKS = (0, 5, 11) if sys.platform == "linux" else (0,)
"""CLOCK_REALTIME, and Linux's CLOCK_REALTIME_COARSE and CLOCK_TAI.  On macOS, 5 is a monotonic clock."""


def install() -> None:
    _clocks()
    _randomness()
    names.install()
    environ.install()
    lookups.install()
    order_coroutines()
    patch(os, "_exit", _exit)
    patch(util, "spawnv_passfds", lambda *_: refuse("starts a subprocess"))  # these may have no audit event


def _exit(node: AsyncioNode, code: int) -> NoReturn:
    node.crash(f"os._exit({code})", is_failure=code != 0)
    sys.exit(code)  # without threads, only an exception can leave the program's code


def _read_ns(node: AsyncioNode, clock: int = time.CLOCK_MONOTONIC) -> int:
    if node.threads.in_use:
        read_clock()
    if clock in WALL_CLOCKS:
        return node.wall()
    return node.uptime_ns + node.now


def _convert_time(real: Callable[[float], object], _node: AsyncioNode, at: float | None = None) -> object:
    if at is None:
        at = time.time()
    return real(at)


def _format_time(real: Callable[..., str], _node: AsyncioNode, form: str, at: time.struct_time | None = None) -> str:
    return real(form, at or time.localtime())


def _clocks() -> None:
    for name in ("monotonic", "perf_counter", "process_time", "thread_time", "clock_gettime"):
        patch(time, f"{name}_ns", _read_ns)
        patch(time, name, lambda *args: _read_ns(*args) / 1e9)
    patch(time, "time_ns", lambda node: _read_ns(node, time.CLOCK_REALTIME))
    patch(time, "time", lambda node: _read_ns(node, time.CLOCK_REALTIME) / 1e9)
    patch(time, "sleep", lambda node, seconds: node.block(int(seconds * 1e9)))

    # Without an argument, these read the real clock in native code.
    for name in ("gmtime", "localtime", "ctime"):
        patch(time, name, partial(_convert_time, getattr(time, name)))
    patch(time, "strftime", partial(_format_time, time.strftime))
    _set_method(datetime.date, "today", lambda cls: cls.fromtimestamp(time.time()))
    _set_method(datetime.datetime, "now", lambda cls, tz=None: cls.fromtimestamp(time.time(), tz))
    _set_method(datetime.datetime, "utcnow", lambda cls: cls.now(datetime.UTC).replace(tzinfo=None))


def _set_method(kind: type, name: str, function: Callable[..., Any]) -> None:
    """Change a class of native code.  A subclass in its place would be refused by serializers."""
    attributes = gc.get_referents(vars(kind))[0]  # the dict behind the read-only view
    attributes[name] = classmethod(function)
    ctypes.pythonapi.PyType_Modified(ctypes.py_object(kind))  # Python caches the methods of a class


def _draw(name: str, node: AsyncioNode, *args: Any, **options: Any) -> Any:
    return getattr(node.random, name)(*args, **options)


def _randomness() -> None:
    for owner, name in ((os, "urandom"), (os, "getrandom"), (random, "_urandom")):
        if hasattr(owner, name):
            patch(owner, name, lambda node, size, flags=0: node.entropy.randbytes(size))
    for name in random.__all__:
        if name.islower():  # a function, and no class
            patch(random, name, partial(_draw, name))
    seed = random.Random.seed

    def seed_from_node(self: random.Random, a: Any = None, version: int = 2) -> None:
        if a is None and (importing := import_effects.current()):
            a = importing.seed_for(self)
        elif a is None and running.node:
            a = running.node.entropy.getrandbits(128)
        seed(self, a, version)

    random.Random.seed = seed_from_node  # type: ignore[method-assign]
    vars(uuid)["_generate_time_safe"] = None  # uuid1 then reads Python's clock
    patch(uuid, "getnode", lambda node: 0x020000000001 + node.place.number)
