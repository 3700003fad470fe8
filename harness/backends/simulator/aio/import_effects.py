"""Watches one import of an installed module, to see whether a life would get the same result in each run.

Such an import is pure, and `spares` may make it ahead of time.  An import is impure if it touches its node.  The
patched functions do that for the clock, randomness, the pid, the host's name, sockets, threads, output and changes of
variables.  An import is also impure if it looks at a node's files, keeps the event loop, sets a context variable, or
imports the user's own code.

Three things do not count, because common packages do them:

- A variable may be read, unless the node has changed it.
- A `Random()` may be made, unless the import also draws from it.  It can get another seed later.
- Random bytes and bits may be drawn, as for a UUID.  They differ between lives and nodes, but not between seeds.

This module cannot see what native code does, or that the program has changed a package before it imports another one.
"""

from __future__ import annotations

import os
import platform
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import Context, copy_context
from dataclasses import dataclass, field
from functools import cache, cached_property, wraps
from itertools import islice
from pathlib import Path
from random import Random
from traceback import walk_stack
from typing import Any, NamedTuple

from harness.backends.simulator.aio import audit_hook, running
from harness.backends.simulator.aio.disk import file_fence, own_folders
from harness.backends.simulator.aio.hashes import numbered_apart

ALL_VARIABLES = b"="
"""Stands for a look at all variables.  No variable has this name."""
HARMLESS = ("__class__", "alive", "modules", "threads")
"""The attributes of a node that the import system and locks use."""
PATH_EVENTS = ("open", "os.listdir", "os.scandir", "os.mkdir", "os.remove", "os.rename", "os.chdir", "sqlite3.connect")
_SAME_ON_ALL_NODES = {
    function.__code__
    for function in (platform.system, platform.machine, platform.release, platform.version, platform.processor)
}
_ONLY_FOR_DISPLAY = ("rich",)
"""These modules keep the working directory, but only to shorten the paths in a traceback."""
_CALLERS_SEEN = 5
_changing_places: tuple[str, ...] = ()


class Seat(NamedTuple):
    """Names the same life in each run.  `life` counts from 0."""

    node: int
    life: int


@dataclass
class Import:
    """An import with all imports inside of it."""

    name: str
    seat: Seat
    pid: int
    files: list[str] = field(default_factory=list)
    """Those of the life's own modules that it has run."""
    variables: set[bytes] = field(default_factory=set)
    generators: list[Random] = field(default_factory=list)
    effect: str = ""
    """The first reason why it is impure."""

    @cached_property
    def ids(self) -> Random:
        return Random(f"{self.seat} {self.name}")

    def note(self, effect: str) -> None:
        self.effect = self.effect or effect

    def seed_for(self, generator: Random) -> str:
        self.generators.append(generator)
        return self._seed(len(self.generators) - 1)

    def give_to(self, pid: int) -> None:
        """Seed the generators as if the life with this pid had made the import."""
        self.pid = pid
        for number, generator in enumerate(self.generators):
            Random.seed(generator, self._seed(number))

    def has_drawn(self) -> bool:
        states = (Random.getstate(generator) for generator in self.generators)
        return any(state != Random(self._seed(number)).getstate() for number, state in enumerate(states))

    def _seed(self, number: int) -> str:
        return f"{self.pid} {self.name} {number}"  # the pid follows from the run's seed


class _IdsOnly:
    """Stands in for a generator of the node."""

    def __init__(self, watched: Import, generator: Random) -> None:
        self._import, self._generator = watched, generator

    def __getattr__(self, name: str) -> Any:
        if name in ("randbytes", "getrandbits"):
            return getattr(self._import.ids, name)
        self._import.note("draws random numbers")
        return getattr(self._generator, name)


_watched: dict[object, Import] = {}


def current() -> Import | None:
    """Return the import that the running node is in."""
    return _watched.get(running.node) if _watched else None


@contextmanager
def watch(node: running.Life, seat: Seat, name: str) -> Iterator[Import]:
    """Note the effects of the import that runs within this block."""
    watched = Import(name, seat, node.pid)
    kind: type = type(node)
    context = copy_context()
    loop = node.loop
    references = sys.getrefcount(loop)  # `get_running_loop` is native, so only this shows that a module keeps the loop
    preempter = sys.getprofile() if node.threads.in_use else None
    if preempter:  # it counts calls, and a spare makes none
        sys.setprofile(None)
    _watched[node] = watched
    node.__class__ = _spying(kind)
    try:
        with numbered_apart(name):
            yield watched
    except BaseException:
        watched.note("fails")
        raise
    finally:
        node.__class__ = kind
        del _watched[node]
        if sys.getrefcount(loop) != references:
            watched.note("uses the event loop")
        if _values(copy_context()) != _values(context):
            watched.note("sets a context variable")
        if watched.has_drawn():
            watched.note("draws random numbers")
        if preempter and not watched.effect:  # otherwise the thread may have waited, which ends its preemption
            sys.setprofile(preempter)


def _values(context: Context) -> dict[object, int]:
    """`decimal` makes its context at its first use, so that one is no change."""
    return {variable: id(value) for variable, value in context.items() if "decimal" not in variable.name}


@cache
def _spying(kind: type) -> type:
    """Return a class for a node that notes each use of the node.  So no patched function must know of imports."""

    def get(node: object, name: str) -> Any:
        value = object.__getattribute__(node, name)
        watched = current()
        if name in HARMLESS or watched is None or watched.effect:
            return value
        if name in ("entropy", "random"):
            return _IdsOnly(watched, value)
        if not _is_excused():
            watched.note(f"uses the node's {name}")
        return value

    return type(kind.__name__, (kind,), {"__getattribute__": get, "__slots__": ()})


def _is_excused() -> bool:
    """`file_fence` and `own_folders` ask the node about each path, but `_note_path` judges paths."""
    callers = [frame for frame, _ in islice(walk_stack(sys._getframe(2)), _CALLERS_SEEN)]
    if callers[0].f_globals is vars(file_fence) or callers[0].f_globals is vars(own_folders):
        return True
    if callers[0].f_code.co_name == "_working_directory":
        return callers[2].f_globals.get("__name__") in _ONLY_FOR_DISPLAY  # the frame between them is `patch`
    return any(frame.f_code in _SAME_ON_ALL_NODES for frame in callers)


def note_variable(name: bytes) -> None:
    if watched := current():
        watched.variables.add(name)


def _note_path(path: object) -> None:
    watched = current()
    if watched is None or isinstance(path, int):
        return
    name = os.fsdecode(path) if isinstance(path, str | bytes | os.PathLike) else "."
    if not name.startswith("/") or name.startswith(_changing_places):
        watched.note(f"looks at {name}")


def _noting_path(real: Callable[..., Any]) -> Callable[..., Any]:
    @wraps(real)
    def noting(*args: Any, **options: Any) -> Any:
        if _watched:
            _note_path(args[0] if args else options.get("path"))
        return real(*args, **options)

    return staticmethod(noting)  # like a built-in, it must not become a method of a class


def install(root: Path) -> None:
    """The files of all nodes lie below `root`."""
    global _changing_places
    _changing_places = (str(root), "/dev/random", "/dev/urandom", "/proc/")

    def audit(event: str, arguments: tuple[Any, ...]) -> None:
        if _watched:
            _note_path(arguments[0])

    audit_hook.listen(PATH_EVENTS, audit)
    for name in ("stat", "lstat", "access"):  # these have no audit event
        real = getattr(os, name)
        noting = _noting_path(real)
        setattr(os, name, noting)
        for functions in (os.supports_fd, os.supports_dir_fd, os.supports_follow_symlinks, os.supports_effective_ids):
            if real in functions:
                functions.add(noting)
