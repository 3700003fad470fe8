"""Imports the program anew for each life of each node, so that nodes share no variables of modules or classes.

Native code cannot be loaded twice.  So installed packages with native code are shared, with all that they import, and
so is the standard library.

`sys.modules` always has the shared modules, and the own ones of the life that ran last.  `Finder` notes whose each new
module is.  Before a step of another life, `Modules.give_way_to` exchanges the two sets.
"""

from __future__ import annotations

import sys
import traceback
from collections.abc import Callable, Sequence
from functools import cache, partial
from importlib.machinery import ExtensionFileLoader, ModuleSpec, SourceFileLoader
from pathlib import Path
from types import CodeType, ModuleType

from harness.backends.simulator.aio import running
from harness.backends.simulator.aio.hashes import number_instances
from harness.support.frames import is_installed
from knhk_hidden import is_lent

OURS = ("knhk", "knhk_hidden", "knhk_mesh", "harness", "faults", "checkers")
_update_modules = sys.modules.update
_name_sets: dict[frozenset[str], frozenset[str]] = {}


class Modules:
    """The modules of one life."""

    def __init__(self) -> None:
        self._loaded: dict[str, ModuleType] = {}
        self._names: frozenset[str] = frozenset()  # equal sets are one object, so they are compared at once
        self.new: list[str] = []
        """The names that were imported since these modules were put in place."""

    def __contains__(self, name: object) -> bool:
        """Return whether the module is this life's own.  An adapter is noted only after its import."""
        return name in self._loaded or name in self.new or str(name).startswith("knhk_adapter_")

    def give_way_to(self, other: Modules) -> None:
        """Put the other life's modules into `sys.modules`, where late imports and pickle look."""
        if self.new:
            self._loaded |= {name: sys.modules[name] for name in self.new if name in sys.modules}
            names = frozenset(self._loaded)
            self._names = _name_sets.setdefault(names, names)
            self.new.clear()
        if self._names is not other._names:
            for name in self._names - other._names:
                sys.modules.pop(name, None)
        _update_modules(other._loaded)


RunModule = Callable[[ModuleType, str, Callable[[], None]], None]
"""Gets an empty module, its file, and the function that runs its code."""


class _Loader(SourceFileLoader):
    def __init__(self, name: str, path: str, run_module: RunModule) -> None:
        super().__init__(name, path)
        self._run_module = run_module

    def get_code(self, fullname: str) -> CodeType | None:
        status = Path(self.path).stat()
        return _code(fullname, self.path, status.st_mtime_ns)

    def exec_module(self, module: ModuleType) -> None:
        self._run_module(module, self.path, partial(self._run, module))

    def _run(self, module: ModuleType) -> None:
        super().exec_module(module)
        number_instances(module, module.__name__)


@cache
def _code(name: str, path: str, changed: int) -> CodeType | None:
    """All lives share the compiled code.  `changed` is only a part of the cache's key."""
    return SourceFileLoader(name, path).get_code(name)


@cache
def _has_native_code(directory: str) -> bool:
    return is_installed(directory) and any(Path(directory).rglob("*.so"))


class Finder:
    """Notes which modules belong to the node that runs.  `shared` are further packages to import only once."""

    def __init__(self, shared: Sequence[str], run_module: RunModule) -> None:
        self._run_module = run_module
        self._libraries = set(shared)
        self._given = {*sys.stdlib_module_names, *OURS, *(name.partition(".")[0] for name in sys.modules)}

    def install(self) -> None:
        for name, module in sys.modules.copy().items():
            if name.startswith("asyncio."):
                number_instances(module, name)
        sys.meta_path.insert(0, self)

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        top = name.partition(".")[0]
        if running.node is None or (top in self._given and not is_lent(top)):
            return None
        if name == top and path is not None and is_lent(top):  # no import: `knhk_hidden` asks all finders, too
            return None
        specs = (finder.find_spec(name, path, target) for finder in sys.meta_path if finder is not self)
        spec = next(filter(None, specs), None)
        if spec is None:
            return None
        if name == top and self._is_library(spec):
            self._libraries.add(top)
        if top not in self._libraries and not isinstance(spec.loader, ExtensionFileLoader):
            running.node.modules.new.append(name)
        if type(spec.loader) is SourceFileLoader:
            spec.loader = _Loader(name, spec.loader.path, self._run_module)
        return spec

    def _is_library(self, spec: ModuleSpec) -> bool:
        """Return whether all nodes share this package: it has native code, or a shared package imports it."""
        importing = [frame for frame, _ in traceback.walk_stack(None) if frame.f_code.co_name == "<module>"]
        importers = {str(frame.f_globals.get("__name__")).partition(".")[0] for frame in importing}
        if importers & self._libraries:
            return True
        return any(map(_has_native_code, spec.submodule_search_locations or ()))
