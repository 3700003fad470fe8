"""Hides from a program where it and the user's project lie.

A runtime makes a call for each part of a jar's or a script's path, and a path's length moves what the runtime
allocates.  So a failure of a Java server would not repeat in a copy of its project.  Therefore the run's namespace has
the project at a fixed path too, and a program is started with that path in its command and in its variables.

For the same reason, a program in Go is started from a fixed directory, wherever it is installed.  Other programs stay
where they are, because many of them find their libraries by the names in their own path.

A program may reach beyond such a directory, as by "../node_modules".  So the directories above the fixed one have a
link to each entry of those above the real one.
"""

from __future__ import annotations

import mmap
import os
import re
import sys
from contextlib import suppress
from functools import cache
from itertools import islice
from pathlib import Path

from harness.backends.simulator.lockstep.kernel import isolation

LEVELS, ENTRIES_MAX = 3, 1000
GO_MARK = b"\xff Go buildinf:"

_project: tuple[Path, Path] | None = None
"""Its real and its fixed path.  Each run has a process of its own."""
_programs: list[Path] = []


def fix_path_of(project: Path) -> None:
    """Call this in the run's namespaces.  Raises OSError."""
    global _project
    if not isolation.COVERED.is_relative_to(project):
        _project = project, _show(project, "knhk-project")


def with_fixed_path(text: str) -> str:
    """Our own Python stays where it is, although it often lies in the project."""
    if _project is None or text.startswith(f"{sys.prefix}/"):
        return text
    real, fixed = _project
    return re.sub(rf"(?<![\w./]){re.escape(str(real))}(?=[/:,\s]|$)", str(fixed), text)


def fixed_program(file: str) -> str:
    """Return the path by which to start a program.  Raises OSError."""
    return file if _project is None else _fixed_program(file)


@cache
def _fixed_program(file: str) -> str:
    real = Path(file).resolve()
    if real.name != Path(file).name or not _is_in_go(real):  # a program may act on the name by which it is called
        return with_fixed_path(file)
    _programs.append(real)
    return str(_show(real.parent, f"knhk-program{len(_programs)}") / real.name)


def _is_in_go(file: Path) -> bool:
    with (
        suppress(OSError, ValueError),  # its start says what is wrong with it
        file.open("rb") as stream,
        mmap.mmap(stream.fileno(), 0, access=mmap.ACCESS_READ) as content,
    ):
        return content.rfind(GO_MARK) >= 0
    return False


def _show(directory: Path, name: str) -> Path:
    """Show the directory at a path that depends only on `name`, and return that path."""
    fixed = isolation.COVERED.joinpath(name, *["_"] * LEVELS)
    fixed.mkdir(parents=True)
    isolation.cover(fixed, directory)
    for shown, real in zip(fixed.parents[:LEVELS], directory.parents, strict=False):
        with suppress(OSError), os.scandir(real) as entries:  # this user may not read it
            for entry in islice(entries, ENTRIES_MAX):
                if entry.name != fixed.name:
                    (shown / entry.name).symlink_to(entry.path)
    return fixed
