"""Imports installed packages before the fork, once for each life of a run, because imports can be most of a run.

A spare is one private set of modules.  It serves one life of one node, so lives still share no module.  Spares are
only a cache: a run has the same trace with and without them.  So a single run, such as a replay, does not pay for any.

1. Each run writes down the imports of its lives, and whether `import_effects` has found them pure.
2. When the harness asks for spares, the process that forks the runs reads those notes.  For each role, it takes the
   imports that all nodes have made, up to the first impure one.  It repeats them in nodes that never start.
3. When a life imports a module that its spare has, it gets that import and all earlier ones.  It makes any other
   import itself, and so does a life without a spare.

`import_effects` cannot see everything.  So `harness.run.extra_runs.determinism` also compares runs with and without
spares.
"""

from __future__ import annotations

import json
import os
import posix
import sys
from collections import Counter, defaultdict
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

from harness.backends.simulator.aio import environ, import_effects, running
from harness.backends.simulator.aio.import_effects import Import, Seat
from harness.support.frames import is_installed, is_theirs

SPARES_MAX = 12
"""A spare of FastAPI, uvicorn and httpx takes about 12 MiB."""


class Note(NamedTuple):
    """One import of one life.  A note without a name says that the life has begun to import."""

    role: str
    node: int
    life: int
    name: str = ""
    files: tuple[str, ...] = ()
    effect: str = ""


class Made(NamedTuple):
    """A finished import, with the modules that it has added to its life."""

    watched: Import
    modules: dict[str, ModuleType]


@dataclass
class _Life:
    seat: Seat
    spare: list[Made]
    """The imports that the life has not asked for yet."""
    made: list[Made] = field(default_factory=list)


class Spares:
    """`notes` is the file through which the runs tell their imports."""

    def __init__(self, notes: Path) -> None:
        self._notes = notes
        self._is_run = self._with_spares = False
        self._lives: dict[object, _Life] = {}
        self._wanted: dict[str, list[Note]] | None = None
        self._spares: dict[Seat, list[Made]] = {}
        self._lives_by_node: Counter[int] = Counter()

    def begin_run(self, *, with_spares: bool) -> None:
        """Call this in the process of a run."""
        self._is_run = True
        self._with_spares = with_spares

    def run_module(self, module: ModuleType, file: str, run: Callable[[], None]) -> None:
        """Call `run`, which runs the module's code, unless the spare of the running life has the module."""
        node = running.node
        outer = import_effects.current()
        name = module.__name__
        is_import = getattr(module.__spec__, "_initializing", False)  # and no reload, or lazy load
        if node is None or not (outer or (is_import and is_installed(file))):
            run()
            return
        life = self._life_of(node)
        if is_import and _hand_over(node, life.spare, module, file):
            return
        if outer is not None:
            _note_file(outer, name, file)
            run()
            return
        known = set(sys.modules) - {name}
        try:
            with import_effects.watch(node, life.seat, name) as watched:
                _note_file(watched, name, file)
                run()
        finally:
            if environ.has_changed(node, watched.variables):
                watched.note("reads a variable of the node")
            self._write_note(node, name, tuple(watched.files), watched.effect)
        if not self._is_run and (watched.files or watched.effect):
            life.made.append(Made(watched, _own_modules(node, name, known)))

    def _life_of(self, node: running.Life) -> _Life:
        if node in self._lives:
            return self._lives[node]
        if not self._is_run:
            return _Life(Seat(-1, 0), [])  # it imports only for the sake of the shared modules
        number = node.place.number
        seat = Seat(number, self._lives_by_node[number])
        self._lives_by_node[number] += 1
        spare = self._spares.get(seat, []) if self._with_spares else []
        self._lives[node] = _Life(seat, spare)
        self._write_note(node)
        return self._lives[node]

    def _write_note(self, node: running.Life, name: str = "", files: tuple[str, ...] = (), effect: str = "") -> None:
        if not self._is_run:
            return
        seat = self._lives[node].seat
        line = json.dumps(Note(node.place.role, seat.node, seat.life, name, files, effect)) + "\n"
        interrupted, running.node = running.node, None  # a node may not write there
        with suppress(OSError):  # without notes, runs are only slower
            descriptor = posix.open(self._notes, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
            try:
                posix.write(descriptor, line.encode())
            finally:
                posix.close(descriptor)
        running.node = interrupted

    def take_notes(self) -> list[Note]:
        """Return what runs have written since the last call."""
        notes = []
        with suppress(OSError, ValueError):  # a killed run may leave half a line
            for line in self._notes.read_text().splitlines():
                notes.append(Note(*json.loads(line)))
        self._notes.unlink(missing_ok=True)
        return notes

    def prepare(self, notes: list[Note], call_apart: Callable[[Callable[[], None]], None]) -> bool:
        """Make a spare for each life of the noted run that has none yet, and return whether there are any spares."""
        if self._wanted is None and notes:
            self._wanted = _pure_imports(notes)
        for note in notes:
            seat = Seat(note.node, note.life)
            wanted = (self._wanted or {}).get(note.role)
            while wanted and seat not in self._spares and len(self._spares) < SPARES_MAX:
                made = self._repeat(seat, wanted, call_apart)
                equal = _equal_imports(made, wanted)
                if equal == len(made) == len(wanted):
                    self._spares[seat] = _detached(made)
                else:  # begin anew, because the import that differs may have changed the modules before it
                    del wanted[min(equal, len(wanted) - 1) :]
        return bool(self._spares)

    def _repeat(self, seat: Seat, wanted: list[Note], call_apart: Callable[[Callable[[], None]], None]) -> list[Made]:
        life = _Life(seat, [])

        def import_all() -> None:
            self._lives[running.node] = life
            with suppress(Exception):  # `made` then lacks this import
                for note in wanted:
                    import_module(note.name)

        call_apart(import_all)
        return life.made


def _note_file(watched: Import, name: str, file: str) -> None:
    if not is_installed(file) and is_theirs(file):
        watched.note(f"imports {name}")
    assert running.node is not None
    if name in running.node.modules.new:
        watched.files.append(file)


def _own_modules(node: running.Life, name: str, known: set[str]) -> dict[str, ModuleType]:
    """Return the modules that are new to the life, and the namespace packages above the imported one."""
    own = {}
    for other in node.modules.new:
        module = sys.modules.get(other)
        is_namespace_above = name.startswith(f"{other}.") and getattr(module, "__file__", None) is None
        if module is not None and (other not in known or is_namespace_above):
            own[other] = module
    return own


def _pure_imports(notes: list[Note]) -> dict[str, list[Note]]:
    """Return for each role the imports that its spares get."""
    impure = {note.name for note in notes if note.effect}
    by_seat: dict[Seat, list[Note]] = defaultdict(list)
    for note in notes:
        by_seat[Seat(note.node, note.life)].append(note)
    shortest_first = sorted(by_seat, key=lambda seat: len(by_seat[seat]))
    longest = {seat.node: by_seat[seat] for seat in shortest_first}  # a later entry replaces an earlier one
    by_role: dict[str, list[list[Note]]] = defaultdict(list)
    for life in longest.values():  # another life of the node may have ended early
        by_role[life[0].role].append(life)
    wanted: dict[str, list[Note]] = {}
    for role, lives in by_role.items():
        common = set.intersection(*map(_files_of, lives))
        wanted[role] = []
        for note in lives[0]:
            if note.name in impure or not common.issuperset(note.files):
                break
            if note.files:  # otherwise the module is shared, and a later spare would find it imported
                wanted[role].append(note)
    return wanted


def _files_of(notes: list[Note]) -> set[str]:
    return {file for note in notes for file in note.files}


def _equal_imports(made: list[Made], wanted: list[Note]) -> int:
    """Return how many imports in a row have gone as they did in the run."""
    for number, ((watched, _), note) in enumerate(zip(made, wanted, strict=False)):
        if watched.effect or watched.files != list(note.files):
            return number
    return min(len(made), len(wanted))


def _detached(made: list[Made]) -> list[Made]:
    """Take late submodules out of their packages.  `from package import submodule` would otherwise skip the import."""
    packages: dict[str, ModuleType] = {}
    for _, modules in made:
        for name, module in modules.items():
            parent, _, child = name.rpartition(".")
            attributes = getattr(packages.get(parent), "__dict__", {})
            if attributes.get(child) is module and parent not in modules:
                del attributes[child]
        packages |= modules
    return made


def _hand_over(node: running.Life, spare: list[Made], empty: ModuleType, file: str) -> bool:
    """Put the spare's module in place of the empty one, which `import` allows.  Return False if there is none."""
    count = next((number for number, made in enumerate(spare, 1) if file in made.watched.files), 0)
    if not count:
        return False
    due = spare[:count]
    has_the_name = empty.__name__ in due[-1].modules
    is_outdated = any(environ.has_changed(node, made.watched.variables) for made in due)
    if not has_the_name or is_outdated:
        spare.clear()
        return False
    del spare[:count]
    for watched, modules in due:
        watched.give_to(node.pid)
        _put_in_place(modules, empty)
        node.modules.new += modules
    node.kept.append(due)  # freeing them would take time
    empty.__name__ = ""  # so `after_import` leaves it alone
    return True


def _put_in_place(modules: dict[str, ModuleType], empty: ModuleType) -> None:
    for name, module in modules.items():
        present = sys.modules.get(name, empty)
        if present is not empty and present is not module:  # a namespace package, which the life has made itself
            vars(module).update(vars(present) | vars(module))
    sys.modules.update(modules)
    for name, module in modules.items():
        parent, _, child = name.rpartition(".")
        if parent in sys.modules and parent not in modules:
            setattr(sys.modules[parent], child, module)
