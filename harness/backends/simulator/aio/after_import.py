"""Changes a library when a program imports it.  A program that does not use the library does not pay for its import."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any


class _Finder:
    def __init__(self) -> None:
        self.changes: dict[str, list[Callable[[Any], None]]] = {}
        self._searching: set[str] = set()  # another finder may ask all finders, too

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        if name not in self.changes or name in self._searching:
            return None
        self._searching.add(name)
        try:
            spec = next(filter(None, (finder.find_spec(name, path, target) for finder in sys.meta_path)), None)
        finally:
            self._searching.remove(name)
        if spec is not None and spec.loader is not None:
            execute = spec.loader.exec_module

            def execute_and_change(module: ModuleType) -> None:
                execute(module)
                if module.__name__ == name:  # an archive has one loader for all its modules
                    for change in self.changes[name]:
                        change(module)

            vars(spec.loader)["exec_module"] = execute_and_change
        return spec


_finder = _Finder()


def after_import(name: str, change: Callable[[Any], None]) -> None:
    """Call `change` with each module of this name.  Call this after the other finders are installed."""
    if _finder not in sys.meta_path:
        sys.meta_path.insert(0, _finder)
    _finder.changes.setdefault(name, []).append(change)
    if name in sys.modules:
        change(sys.modules[name])
