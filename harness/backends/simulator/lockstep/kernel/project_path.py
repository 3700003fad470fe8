"""Shows the user's project to its programs at one path, wherever it lies.

A runtime makes a call for each part of a jar's or a script's path, and its length moves what the runtime allocates.  So
a failure of a Java server would not repeat in a copy of its project.  Therefore the run's namespace has the project at
FIXED too, and a program is started with that path in its command and in its variables.

A program may reach beyond the project, as by "../node_modules".  So the directories above FIXED have a link to each
entry of those above the project.
"""

from __future__ import annotations

import os
import re
import sys
from contextlib import suppress
from itertools import islice
from pathlib import Path

from harness.backends.simulator.lockstep.kernel import isolation

LEVELS, ENTRIES_MAX = 3, 1000
FIXED = isolation.COVERED.joinpath("knhk-project", *["_"] * LEVELS)

_project: Path | None = None
"""Each run has a process of its own."""


def fix_path_of(project: Path) -> None:
    """Call this in the run's namespaces.  Raises OSError."""
    global _project
    if isolation.COVERED.is_relative_to(project):
        return
    FIXED.mkdir(parents=True)
    isolation.cover(FIXED, project)
    for shown, real in zip(FIXED.parents[:LEVELS], project.parents, strict=False):
        with suppress(OSError), os.scandir(real) as entries:  # this user may not read it
            for entry in islice(entries, ENTRIES_MAX):
                if entry.name != FIXED.name:
                    (shown / entry.name).symlink_to(entry.path)
    _project = project


def with_fixed_path(text: str) -> str:
    """Our own Python stays where it is, although it often lies in the project."""
    if _project is None or text.startswith(f"{sys.prefix}/"):
        return text
    return re.sub(rf"(?<![\w./]){re.escape(str(_project))}(?=[/:,\s]|$)", str(FIXED), text)
