"""Finds the modules that Python code imports, by reading it.  An import whose name is computed is not seen."""

from __future__ import annotations

import ast
import sys
import warnings
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from importlib.machinery import PathFinder
from pathlib import Path
from typing import NamedTuple

from harness.run.programs.builds import FILES_MAX, Stamp, stamp_of
from harness.support.places import ROOT

HARNESS_PACKAGES = {"knhk", "knhk_mesh", "harness", "faults", "checkers"}
SOURCE_BYTES_MAX = 4 << 20


class Imports(NamedTuple):
    files: dict[Path, Path]
    """The user's own modules, each with the directory from which it is imported."""
    packages: set[str]
    """The top-level names of what is installed, without Python's library and the harness."""


def imports_of(files: Iterable[Path], directories: Sequence[Path], modules: Iterable[str] = ()) -> Imports:
    """Return `files` and `modules`, with all that they import.  `directories` are searched before `sys.path`."""
    found = Imports({}, set())
    waiting = [(file, file.parent) for file in files]
    for module in modules:
        waiting += _find(module, directories, found.packages)
    while waiting and len(found.files) < FILES_MAX:
        file, directory = waiting.pop()
        if file in found.files or not file.is_file():
            continue
        found.files[file] = directory
        for level, module in _imported_by(stamp_of(file)):
            if not level:
                waiting += _find(module, directories, found.packages)
            elif level <= len(file.parents):
                waiting += [(other, directory) for other in _files_of(module, file.parents[level - 1])]
    return found


def _find(module: str, directories: Sequence[Path], packages: set[str]) -> list[tuple[Path, Path]]:
    top = module.partition(".")[0]
    if top in sys.stdlib_module_names:
        return []
    for directory in directories:
        if not (top in HARNESS_PACKAGES and directory == ROOT) and (files := _files_of(module, directory)):
            return [(file, directory) for file in files]
    if top in HARNESS_PACKAGES or (place := place_of_package(top)) is None:
        return []
    if is_installed(place):
        packages.add(top)
        return []
    return [(file, place.parent) for file in _files_of(module, place.parent)]  # on PYTHONPATH, or an editable install


def place_of_package(name: str) -> Path | None:
    """Return the file or directory that `import name` would load, without loading it."""
    return _place_of_package(name, tuple(sys.path))


@lru_cache(maxsize=256)
def _place_of_package(name: str, path: tuple[str, ...]) -> Path | None:
    spec = PathFinder.find_spec(name, path) if name.isidentifier() else None
    if spec is None:
        return None
    place = next(iter(spec.submodule_search_locations or ()), spec.origin)
    return Path(place).absolute() if place else None


def is_installed(path: Path) -> bool:
    return not {"site-packages", "dist-packages"}.isdisjoint(path.parts)


def _files_of(module: str, directory: Path) -> list[Path]:
    """Return the files that an import runs.  The last part of `module` may be a function's name."""
    files = []
    for part in module.split("."):
        package = directory / part
        files += [file for file in (package / "__init__.py", directory / f"{part}.py") if file.is_file()][:1]
        directory = package
    return files


@lru_cache(maxsize=FILES_MAX)
def _imported_by(stamp: Stamp) -> list[tuple[int, str]]:
    return list(_imports_in(parse_source(stamp.file)))


def parse_source(file: Path) -> ast.AST:
    """A file that is no Python counts as empty.  The run says what is wrong with it."""
    try:
        with warnings.catch_warnings(action="ignore"), file.open("rb") as stream:
            return ast.parse(stream.read(SOURCE_BYTES_MAX))
    except (OSError, SyntaxError, ValueError, RecursionError):
        return ast.parse("")


def _imports_in(syntax: ast.AST) -> Iterator[tuple[int, str]]:
    """Yield the number of leading dots, and the name behind them."""
    for node in ast.walk(syntax):
        if isinstance(node, ast.Import):
            yield from ((0, alias.name) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield from ((node.level, ".".join(filter(None, [node.module, alias.name]))) for alias in node.names)
