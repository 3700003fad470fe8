"""Finds and removes what killed harnesses have left on this machine.

The environment of a process has the mark of the harness that started it (`processes.OWNER`).  The name of a run's
directory has this mark, too.  If that harness is no longer alive, the process or directory is a leftover.  Nothing else
is ever touched.

A harness in another PID namespace or on another machine may still be alive.  What it made is reported, and removed only
by `clean --all`.
"""

from __future__ import annotations

import os
import signal
import tempfile
import time
from pathlib import Path

from harness.backends.kind import Cleaned
from harness.backends.local.mounts import detach
from harness.backends.local.processes import OWNER, owner_mark, owner_of, started_at, with_variable
from harness.support import confined

PREFIX = "knhk-run-"
GONE_WAIT_S = 5.0
MARK_PARTS = 4


def make_run_directory() -> Path:
    """Make a temporary directory for a run.  Its name has the mark of this harness, so `clean` can find it."""
    return Path(tempfile.mkdtemp(prefix=f"{PREFIX}{owner_mark().replace(':', '-')}-"))


def remove_run_directory(directory: Path) -> None:
    """Remove the directory with its mounts.  The kernel then frees their loop devices."""
    _remove(directory, Cleaned([], [], [], []))


def leftover_processes() -> list[int]:
    """Return the ids of the processes whose harness is no longer alive."""
    return sorted(pid for pid, mark in _marked_processes() if is_leftover(mark, everything=False))


def is_leftover(mark: str, *, everything: bool) -> bool:
    """Return whether the harness that made `mark` has ended.

    With `everything`, a harness that cannot be seen from here counts as ended, too.
    """
    owner = owner_of(mark)
    return owner == "gone" or (everything and owner == "elsewhere")


def _marked_processes() -> list[tuple[int, str]]:
    """Return (id, mark of its harness) of every process that a harness has started."""
    return list(with_variable(OWNER))


def leftover_directories() -> list[Path]:
    """Return the run directories whose harness is no longer alive."""
    return [path for path, mark in _marked_directories() if is_leftover(mark, everything=False)]


def _marked_directories() -> list[tuple[Path, str]]:
    """Return (path, mark of its harness) of every run directory, also while the harness still runs."""
    # The last part of a directory's name comes from tempfile, not from the mark.
    found = sorted(Path(tempfile.gettempdir()).glob(f"{PREFIX}*-*-*"))
    return [(path, ":".join(path.name.removeprefix(PREFIX).split("-")[:MARK_PARTS])) for path in found]


def remove_leftovers(*, everything: bool = False) -> Cleaned:
    """End all processes, and remove all directories, that killed harnesses have left on this machine.

    With `everything`, include those that were made in another PID namespace, before the last boot or on another
    machine.
    """
    processes, directories = _marked_processes(), _marked_directories()
    done = Cleaned([], [], [], [])
    if not everything:
        marked = [(f"process {pid}", mark) for pid, mark in processes]
        marked += [(f"directory {path}", mark) for path, mark in directories]
        done.elsewhere.extend(what for what, mark in marked if owner_of(mark) == "elsewhere")
    _end([pid for pid, mark in processes if is_leftover(mark, everything=everything)], done)
    for directory, mark in directories:
        if is_leftover(mark, everything=everything):
            _remove(directory, done)
    return done


def _end(pids: list[int], done: Cleaned) -> None:
    born = {pid: started_at(pid) for pid in pids}
    refused: dict[int, str] = {}
    for pid in pids:
        try:
            os.kill(pid, signal.SIGKILL)
        except ProcessLookupError:
            born[pid] = None
        except PermissionError as error:
            refused[pid] = str(error.strerror)
    until = time.monotonic() + GONE_WAIT_S
    alive = [pid for pid in pids if born[pid] is not None and pid not in refused]
    while any(started_at(pid) == born[pid] for pid in alive) and time.monotonic() < until:
        time.sleep(0.01)
    for pid in alive:
        if started_at(pid) == born[pid]:
            refused[pid] = f"is not gone {GONE_WAIT_S:g} s after SIGKILL"
        else:
            done.removed.append(f"process {pid}")
    done.stays.extend(f"process {pid}: {why}" for pid, why in refused.items())


def _remove(directory: Path, done: Cleaned) -> None:
    detach(directory)
    try:
        confined.remove(directory)
    except OSError as error:
        done.stays.append(f"directory {directory} ({error.filename}: {error.strerror})")
    else:
        done.removed.append(f"directory {directory}")
