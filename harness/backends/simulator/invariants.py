"""Calls a subject's own invariants, `function(nodes, memory)`, after each step of a simulated node.

A step is one call of a class, or one turn of an asyncio program until it waits.  The hosts report their steps, so an
event in which no node ran costs nothing.  Twins and strangers report none, and the invariants never see their objects.

A failure stops the loop, and raises nothing.  A step may lie inside a user's fault, which could catch an exception.
"""

from __future__ import annotations

import importlib.util
import inspect
import sys
import traceback
from collections.abc import Callable, Iterator, Sequence
from enum import Enum
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import Any

from checkers.service.invariants import CHECKED, COPIED_CLASSES, FAILED
from harness.backends.simulator.host import Host
from harness.plan.plan import Plan, byzantine_seats
from harness.subjects.sans_io.shared_state import names_in
from harness.subjects.sans_io.watchdog.detect import watch_calls_of
from harness.subjects.subject import Subject
from harness.support.errors import BadInput, require
from harness.support.frames import deepest_frame
from harness.support.named import describe, load, search_in

KEY = "invariants"
WIPED = "wiped"
"""The key in `memory` for the numbers of the nodes whose disks were wiped or restored.  It is absent until then."""
MESSAGE_CHARS_MAX = 2000
Invariant = Callable[[list[Any], dict[Any, Any]], object]


class Invariants:
    """The invariants of one run.  Raises BadInput if one cannot be loaded.

    `running` names the function that runs now.  `problem` is set if a function is itself wrong.
    """

    def __init__(self, plan: Plan, subject: Subject) -> None:
        self.source = subject.source
        self.running = ""
        self.problem: BadInput | None = None
        self._functions = [(name, _function(name, subject, self.source)) for name in plan.invariants]
        self._byzantine = byzantine_seats(plan)
        self._memory: dict[Any, Any] = {}
        self._steps = 0

    def watch(self, hosts: Sequence[Host], end_run: Callable[[], None]) -> None:
        """Check now, and after each step of these hosts."""
        self._hosts, self._end_run = hosts, end_run
        for host in hosts:
            host.after_step = self.check
        self.check(hosts[0])

    def check(self, stepped: Host) -> None:
        self._steps += 1
        nodes, memory = [], self._memory
        for host in self._hosts:
            nodes.append(None if host.node is None or host.number in self._byzantine else host.own_object())
            if host.lost_disk:
                memory.setdefault(WIPED, set()).add(host.number)
        try:
            for self.running, function in self._functions:  # noqa: B020 - the watchdog names the function
                if function(nodes.copy(), memory) is False:
                    self._refuse("returned False; an invariant must use `assert`")
                    break
        except AssertionError as error:
            stepped.tell(FAILED, {"invariant": self.running, "step": self._steps, **_assertion(error)})
            self._end()
        except (Exception, SystemExit) as error:
            self._refuse(f"raised {describe(error)} after step {self._steps}")
        self.running = ""

    def report(self) -> None:
        """Record that the invariants have held until the end of the run."""
        data: dict[str, Any] = {"invariants": len(self._functions), "steps": self._steps}
        copied = {
            kind.__name__
            for _, function in self._functions
            for kind in _compared_classes(function)
            if any(host.has_own_module(kind.__module__) for host in self._hosts)
        }
        if copied:
            data[COPIED_CLASSES] = sorted(copied)
        self._hosts[0].tell(CHECKED, data)

    def _refuse(self, problem: str) -> None:
        self.problem = BadInput(self.source, KEY, f"{self.running} {problem}")
        self._end()

    def _end(self) -> None:
        for host in self._hosts:
            host.after_step = None
        self._end_run()


def _compared_classes(function: Invariant) -> Iterator[type]:
    """Yield the classes that the function may compare by identity: in `isinstance`, or as plain enums."""
    if not inspect.isfunction(function):
        return
    names = names_in(function.__code__)
    named = [function.__globals__.get(name) for name in names]
    named += [vars(module).get(name) for module in named if isinstance(module, ModuleType) for name in names]
    for kind in named:
        if isinstance(kind, type):
            is_plain_enum = issubclass(kind, Enum) and not issubclass(kind, int | str)
            if is_plain_enum or "isinstance" in names:
                yield kind


def _assertion(error: AssertionError) -> dict[str, str]:
    """Return the message and the place of an assertion.  Without a message, its line of code stands for it."""
    frame = deepest_frame(error) or traceback.extract_tb(error.__traceback__)[-1]
    message = " ".join(str(error).split()) or frame.line or "AssertionError"
    return {"message": message[:MESSAGE_CHARS_MAX], "place": f"{Path(frame.filename).name}:{frame.lineno}"}


def _function(reference: str, subject: Subject, source: str) -> Invariant:
    require(__debug__, source, KEY, "Python runs with -O, which removes each `assert`")
    search_in(subject.python_path)
    module, _, name = reference.partition(":")
    beside = subject.file and subject.file.with_name(f"{module}.py")
    if beside and module.isidentifier() and beside.is_file() and _origin(module) != str(beside):
        try:
            function = getattr(_module_at(beside), name, None)
        except (Exception, SystemExit) as error:
            raise BadInput(source, KEY, f"{reference} cannot be imported: {describe(error)}") from None
    else:
        function = load(reference, source, KEY)
    lazy = inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction
    if not callable(function) or any(is_lazy(function) for is_lazy in lazy):
        raise BadInput(source, KEY, f"{reference} is no plain function of (nodes, memory)")
    return function  # type: ignore[no-any-return]


def _origin(module: str) -> str | None:
    if module in sys.modules:
        return getattr(sys.modules[module], "__file__", None)
    return getattr(importlib.util.find_spec(module), "origin", None)


@cache
def _module_at(file: Path) -> ModuleType:
    """Import a file whose name is taken.  Several subjects in one process may each have an invariants.py."""
    spec = importlib.util.spec_from_file_location(f"knhk_invariants_{len(sys.modules)}", file)
    assert spec is not None and spec.loader is not None
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


watch_calls_of(Invariants.check, lambda variables: ("", variables["self"].running))
watch_calls_of(_function, lambda variables: ("", f"import {variables['reference']}"))
