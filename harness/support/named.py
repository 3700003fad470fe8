"""Finds a user's workload, checker or fault by its reference, "module:name".

Campaigns, plans and histories hold only references, so they stay plain data.  Reading them imports nothing.
"""

from __future__ import annotations

import importlib
import os
import sys
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from types import ModuleType

from harness.support.errors import BadInput
from harness.support.frames import deepest_frame
from harness.support.redaction import redacted_prints
from harness.support.runner_directories import RUNNER_VARIABLE
from knhk_hidden import SHARED, our_names, user_names

LOCAL = "<local>"
"""The module of objects that have no name in a module.  Only the process that made them can find them."""
_local: dict[str, object] = {}


def is_reference(name: str) -> bool:
    return ":" in name


def root_of(directory: Path) -> Path:
    """Return the nearest directory with a pyproject.toml, from `directory` upwards; else `directory`."""
    directory = directory.resolve()
    roots = (root for root in (directory, *directory.parents) if os.path.lexists(root / "pyproject.toml"))
    return next(roots, directory)


def search_in(directories: Iterable[Path | str]) -> None:
    """Let `load` find modules in the project's root, the current directory and `directories`, after installed ones.

    A relative directory begins at the project's root.
    """
    root = root_of(Path())
    for directory in (root, Path.cwd(), *(root / directory for directory in directories)):
        if str(directory) not in sys.path:
            sys.path.append(str(directory))


def portable(directories: Iterable[str]) -> tuple[str, ...]:
    """Return the directories as a plan stores them: relative to the project's root, if they are below it."""
    root = root_of(Path())
    paths = (path.relative_to(root) if path.is_relative_to(root) else path for path in map(Path, directories))
    return tuple(dict.fromkeys(map(str, paths)))


def load(reference: str, source: str = "", place: str = "") -> object:
    """Import and return the object.  Raises BadInput with `source` and `place`."""
    module_name, _, name = reference.partition(":")
    if module_name == LOCAL:
        if name not in _local:
            raise BadInput(source, place, f"{reference} was made inside a function; define it at the top of a module")
        return _local[name]
    if not name.isidentifier() or not all(part.isidentifier() for part in module_name.split(".")):
        raise BadInput(source, place, f'"{reference}" is not of the form "my_module:name"')
    try:
        module = _import(module_name, name)
    except (Exception, SystemExit) as error:
        raise BadInput(source, place, f"{reference} cannot be imported: {describe_import_error(error)}") from None
    if not hasattr(module, name):
        raise BadInput(source, place, f"{reference}: {getattr(module, '__file__', module_name)} has no {name}")
    return getattr(module, name)


def _import(module_name: str, name: str) -> ModuleType:
    """Return our module if it has `name`, because we use references too.  Else return the user's."""
    if module_name.partition(".")[0] in SHARED:
        with our_names(), suppress(ModuleNotFoundError):
            ours = importlib.import_module(module_name)
            if hasattr(ours, name):
                return ours
    elif module_name in sys.modules:
        return importlib.import_module(module_name)
    importlib.invalidate_caches()
    with user_names(), redacted_prints():
        return importlib.import_module(module_name)


def reference_to(thing: object, directories: list[str]) -> str:
    """Return a reference to an object of this process, and add the directory of its module to `directories`."""
    modules = [sys.modules.get(getattr(thing, "__module__", "")), *reversed(sys.modules.copy().values())]
    for module in filter(None, modules):
        names = getattr(module, "__dict__", {})
        name = next((name for name, value in names.items() if value is thing), None)
        if name is None or not names.get("__file__"):
            continue
        file, module_name = Path(names["__file__"]).resolve(), names["__name__"]
        if module_name == "__main__":  # another process imports a script by the name of its file
            module_name = file.stem
        if all(map(str.isidentifier, module_name.split("."))) and sys.modules.setdefault(module_name, module) is module:
            directories.append(str(file.parents[module_name.count(".") + (file.stem == "__init__")]))
            return f"{module_name}:{name}"
    name = next((name for name, known in _local.items() if known is thing), None)
    name = name or f"{getattr(thing, '__name__', type(thing).__name__)}{len(_local) + 1}"
    _local[name] = thing
    return f"{LOCAL}:{name}"


def describe(error: BaseException) -> str:
    """Return the error as one line, with the file and line of the user's code that raised it."""
    frame = deepest_frame(error)
    place = f" ({Path(frame.filename).name}:{frame.lineno})" if frame else ""
    text = " ".join(str(error).split()) + _about_runner(error)
    return f"{type(error).__name__}: {text}{place and caused_by(error)}{place}"


def _about_runner(error: BaseException) -> str:
    """Explain why a file that the user sees may be missing in the runner container."""
    if not isinstance(error, FileNotFoundError) or not os.environ.get(RUNNER_VARIABLE):
        return ""
    return "; the runner container sees few files outside the project, so copy such a file into the project"


def describe_import_error(error: BaseException) -> str:
    """As `describe`.  For a missing module, also name the environment in which it must be installed."""
    if isinstance(error, ModuleNotFoundError):
        return f"{describe(error)}; if that is a library, install it with {sys.executable} -m pip"
    return describe(error)


def caused_by(error: BaseException) -> str:
    """Return ", caused by KeyError: 1 at file.py:3" for an error that was raised from another one, else ""."""
    if (cause := error.__cause__) is None:
        return ""
    frame = deepest_frame(cause)
    place = f" at {Path(frame.filename).name}:{frame.lineno}" if frame else ""
    return f", caused by {type(cause).__name__}: {' '.join(str(cause).split())}{place}"
