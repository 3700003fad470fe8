"""Measures the memory of simulated nodes from outside, by following the references from each node.

All nodes share one process, so its size says nothing about one of them.  Sizes here are those of the contents, and do
not depend on the allocator.  The variables of the subject's modules, classes and closures count for every node.
"""

from __future__ import annotations

import gc
import logging
import sys
import threading
from collections.abc import Iterable, Sequence
from functools import cache, lru_cache
from pathlib import Path
from types import BuiltinFunctionType, CodeType, FrameType, FunctionType, ModuleType

import msgspec

from harness.backends.simulator.host import Host
from harness.plan.plan import Plan

LEAK_SAMPLES = 48
BUDGET_SAMPLES = 16
GOLDEN = 0.6180339887
REFERENCE_BYTES = 8
OBJECT_BYTES = 32
SHARED = "variables of modules and classes"
_RUNNERS = ("harness.api", "harness.backends", "harness.run", "_pytest")
_OF_THE_PROCESS = (CodeType, FrameType, BuiltinFunctionType, logging.Filterer, threading.Thread, type(cache(len)))
"""These lead to the harness, or to the data of earlier runs."""


def sample_times(plan: Plan) -> list[int]:
    """Return when to measure: never, unless a check asks for it.

    The times are uneven.  Even ones could meet a periodic clean-up a little later each time, which looks like a leak.
    """
    checks = {check.name: check.options for check in plan.checks}
    count = LEAK_SAMPLES if "leaks" in checks else BUDGET_SAMPLES * ("heap_per_commit" in checks.get("footprint", {}))
    return [int((index + index * index * GOLDEN % 1) * plan.load_ns / count) for index in range(count)]


def tell_heaps(hosts: Sequence[Host]) -> None:
    """Record the event `heap` for each running node."""
    running = [(host, _unwrapped(host.node)) for host in hosts if host.node is not None and host.has_heap]
    modules = _modules_of(frozenset(type(node) for _, node in running), loaded=tuple(sys.modules))
    seen: set[int] = set()
    shared = _size(map(sys.modules.get, sorted(modules)), modules, seen)
    for host, node in running:
        own = seen | {id(node)}
        parts = {name: _size([value], modules, own) for name, value in getattr(node, "__dict__", {}).items()}
        parts |= {"other attributes": _size(gc.get_referents(node), modules, own), SHARED: shared}
        host.tell("heap", {"parts": parts})


def _unwrapped(node: object) -> object:
    """Return the subject's own object.  The harness's wrappers hold it as `_node`."""
    while type(node).__module__.startswith("harness.") and hasattr(node, "_node"):
        node = node._node
    return node


@lru_cache(maxsize=1)
def _modules_of(classes: frozenset[type], *, loaded: tuple[str, ...]) -> set[str]:
    """Return the loaded modules of the classes' packages.  A module without a package counts with its neighbours."""
    tops = {base.__module__.partition(".")[0] for kind in classes for base in kind.__mro__}
    tops -= {*sys.stdlib_module_names, "harness", "faults"}
    folders = {_folder(name) for name in tops} - {None}
    packages = tuple(f"{top}." for top in tops)
    return {
        name
        for name in loaded
        if (name.startswith(packages) if "." in name else name in tops or _folder(name) in folders)
    }


def _folder(module: str) -> str | None:
    file = getattr(sys.modules.get(module), "__file__", None)
    return _parent(file) if isinstance(file, str) else None


@cache
def _parent(file: str) -> str:
    return str(Path(file).parent)


def _size(roots: Iterable[object], modules: set[str], seen: set[int]) -> int:
    """Return the bytes of all that `roots` reach and that is not in `seen`.  Adds it to `seen`."""
    total, waiting = 0, list(roots)
    while waiting:
        value = waiting.pop()
        total += REFERENCE_BYTES
        if type(value) is int:
            total += value.bit_length() // 64 * 8
        elif type(value) is not float and id(value) not in seen:
            seen.add(id(value))
            if isinstance(value, (bytes, str, bytearray)):
                total += OBJECT_BYTES + len(value)
            else:
                buffer = type(value).__module__ in ("array", "numpy", "_io")
                total += sys.getsizeof(value) if buffer else OBJECT_BYTES
                waiting += _references(value, modules)
    return total


def _references(value: object, modules: set[str]) -> Iterable[object]:
    if type(value) is dict:  # the collector leaves out keys that are strings
        return [*value, *value.values()]
    if isinstance(value, FunctionType):
        return () if str(value.__module__).startswith(_RUNNERS) else (value.__closure__, value.__defaults__)
    if isinstance(value, (type, ModuleType)):
        own = (value.__module__ if isinstance(value, type) else value.__name__) in modules
        return [item for name, item in vars(value).items() if callable(item) or name[:2] != "__"] if own else ()
    if isinstance(value, _OF_THE_PROCESS) or str(type(value).__module__).startswith(_RUNNERS):
        return ()
    if isinstance(value, msgspec.Struct):  # it may hide its fields from the collector
        return msgspec.structs.astuple(value)
    return gc.get_referents(value)
