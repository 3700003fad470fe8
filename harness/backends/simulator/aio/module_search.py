"""Finds the loaded modules that have bound an object which a patch must replace, as `from threading import Lock` does.

The process of each subject makes its own patches.  A search through all variables of all modules would take longer
there than a short run, because a fork copies each page of memory whose objects it touches.  So the origin, from which
those processes are forked, searches once, and they skip the modules in which it has found nothing.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from types import ModuleType


class ModuleSearch:
    """A search for the variables that refer to one of `objects`, or to an instance of one."""

    def __init__(self, objects: Iterable[object]) -> None:
        self._objects = {id(wanted): wanted for wanted in objects}
        self._ruled_out: dict[str, ModuleType] = {}

    def rule_out_modules(self) -> None:
        """Search the loaded modules, and remember those without such a variable.  Call this before any patch."""
        for name, module in self.candidates().items():
            values = list(getattr(module, "__dict__", {}).values())
            if self._objects.keys().isdisjoint(map(id, [*values, *map(type, values)])):
                self._ruled_out[name] = module

    def candidates(self) -> dict[str, ModuleType]:
        """Return the loaded modules that may have such a variable, by name."""
        return {name: module for name, module in sys.modules.copy().items() if self._ruled_out.get(name) is not module}
