"""The environment of a supervised program.

A program can read any variable, and the size of the environment moves its stack.  So it gets none of the user's, except
for those by which it finds its own code.  PATH differs between almost any two shells, so it is padded to one length.
A failure then repeats in another terminal, and for another user.
"""

from __future__ import annotations

import os
from pathlib import Path

from harness.backends.lookups import search_path
from harness.backends.simulator.lockstep.kernel.go_code import processors_variable
from harness.backends.simulator.lockstep.kernel.own_folders import TMP, OwnFolders
from harness.plan.scheduling import Scheduling

WORKERS = {"TOKIO_WORKER_THREADS": "4", "ASYNC_STD_THREAD_COUNT": "4"}
"""A program sees one processor.  With one worker, a Rust task that blocks would stop all others."""
FIXED = {
    "LANG": "C.UTF-8",
    "TZ": "UTC",
    # With a cache of bytecode, the second run of a Python program would differ from the first.
    "PYTHONDONTWRITEBYTECODE": "1",
    **WORKERS,
}
SEARCH_PATHS = (
    "LD_LIBRARY_PATH", "PYTHONPATH", "PYTHONUSERBASE", "NODE_PATH", "RUBYLIB", "GEM_HOME", "GEM_PATH", "PERL5LIB",
    "JAVA_HOME", "CLASSPATH", "DOTNET_ROOT", "ERL_LIBS",
)  # fmt: skip
PATH_BYTES = 3000
NO_DIRECTORY = b":/nonexistent"


def environment_in(directory: Path, folders: OwnFolders | None = None) -> dict[str, str]:
    """Return the environment of a program.  Without `folders`, its home and its temporary files are in `directory`."""
    search_paths = {name: os.environ[name] for name in SEARCH_PATHS if name in os.environ}
    home, tmp = (folders.home.path, TMP) if folders else (directory, directory)
    return search_paths | FIXED | {"PATH": _padded(search_path()), "HOME": str(home), "TMPDIR": str(tmp)}


def environment_for(scheduling: Scheduling | None) -> dict[str, str]:
    """Return the variables that a plan adds for the subject's programs."""
    if scheduling is None or scheduling.go_processors == 1:
        return {}
    return processors_variable(scheduling.go_processors)


def _padded(path: str) -> str:
    """Add a directory that does not exist, with as many slashes behind its name as it takes."""
    return os.fsdecode((os.fsencode(path) + NO_DIRECTORY).ljust(PATH_BYTES, b"/"))
