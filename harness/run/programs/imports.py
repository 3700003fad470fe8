"""Finds the modules and packages that Python code imports, by parsing the code without running it.

`record` uses the result to hash a subject that is written in Python, and `harness.pack` to copy it.  The user's own
modules are followed recursively.  An installed package is only named.  The standard library and the harness are left
out.

An import whose name is computed, as with `importlib.import_module`, is not found.
"""

from __future__ import annotations

import ast
import sys
import warnings
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from importlib.machinery import PathFinder
from pathlib import Path
from typing import NamedTuple

from harness.run.programs.builds import FILES_MAX, FileStamp, stamp_of
from harness.support.places import ROOT

HARNESS_PACKAGES = {"knhk", "knhk_mesh", "harness", "faults", "checkers"}
"""The top-level packages of the harness.  A user's project may have its own packages with these names."""
SOURCE_BYTES_MAX = 4 << 20
"""The maximum number of bytes that are read from one source file."""


class Imports(NamedTuple):
    files: dict[Path, Path]
    """The user's own modules, each with the directory from which it is imported."""
    packages: set[str]
    """The top-level names of the installed packages."""


def imports_of(files: Iterable[Path], directories: Sequence[Path], modules: Iterable[str] = ()) -> Imports:
    """Return `files` and `modules`, with all that they import.  `directories` are searched before `sys.path`."""
    found = Imports({}, set())
    pending = [(file, file.parent) for file in files]
    for module in modules:
        pending += _resolve(module, directories, found.packages)
    while pending and len(found.files) < FILES_MAX:
        file, directory = pending.pop()
        if file in found.files or not file.is_file():
            continue
        found.files[file] = directory
        for level, module in _cached_imports(stamp_of(file)):
            if not level:
                pending += _resolve(module, directories, found.packages)
            elif level <= len(file.parents):  # a relative import
                pending += [(imported, directory) for imported in _module_files(module, file.parents[level - 1])]
    return found


def _resolve(module: str, directories: Sequence[Path], packages: set[str]) -> list[tuple[Path, Path]]:
    """Return the user's files that an absolute import runs, each with the directory from which it is imported.

    If the module belongs to an installed package, add that to `packages` instead.
    """
    top_level = module.partition(".")[0]
    if top_level in sys.stdlib_module_names:
        return []
    for directory in directories:
        is_the_harness = top_level in HARNESS_PACKAGES and directory == ROOT
        if not is_the_harness and (files := _module_files(module, directory)):
            return [(file, directory) for file in files]
    if top_level in HARNESS_PACKAGES or (location := locate_package(top_level)) is None:
        return []
    if is_installed(location):
        packages.add(top_level)
        return []
    # The user's own code, on PYTHONPATH or in an editable install.
    return [(file, location.parent) for file in _module_files(module, location.parent)]


def locate_package(name: str) -> Path | None:
    """Return the file or directory that `import name` would load, without loading it.  None if there is none."""
    return _cached_location(name, tuple(sys.path))


@lru_cache(maxsize=256)
def _cached_location(name: str, search_path: tuple[str, ...]) -> Path | None:
    spec = PathFinder.find_spec(name, search_path) if name.isidentifier() else None
    if spec is None:
        return None
    location = next(iter(spec.submodule_search_locations or ()), spec.origin)
    return Path(location).absolute() if location else None


def is_installed(path: Path) -> bool:
    """Return whether a path belongs to an installed package."""
    return not {"site-packages", "dist-packages"}.isdisjoint(path.parts)


def _module_files(module: str, directory: Path) -> list[Path]:
    """Return the files in `directory` that an import runs: a/__init__.py and a/b.py for "a.b".

    A part without a file is skipped, because the last part of `module` may be the name of a function.
    """
    files = []
    for part in module.split("."):
        package = directory / part
        for file in (package / "__init__.py", directory / f"{part}.py"):
            if file.is_file():
                files.append(file)
                break
        directory = package
    return files


@lru_cache(maxsize=FILES_MAX)
def _cached_imports(stamp: FileStamp) -> list[tuple[int, str]]:
    return list(_imports_in(parse_source(stamp.file)))


def parse_source(file: Path) -> ast.AST:
    """Return the syntax tree of a file.  It is empty if the file is not valid Python, which the run itself reports."""
    try:
        with warnings.catch_warnings(action="ignore"), file.open("rb") as stream:
            return ast.parse(stream.read(SOURCE_BYTES_MAX))
    except (OSError, SyntaxError, ValueError, RecursionError):
        return ast.parse("")


def _imports_in(tree: ast.AST) -> Iterator[tuple[int, str]]:
    """Yield the number of leading dots and the dotted name of each import: (1, "a.b") for `from .a import b`."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from ((0, alias.name) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield from ((node.level, ".".join(filter(None, [node.module, alias.name]))) for alias in node.names)
