"""Replaces the smallest schedule of a stored run, so that no way out of a search loses the earlier one.

A new result is written to a hidden folder in the run's directory, and is moved to its place when it is complete.  Its
directory there is called SMALLEST, too, so the readers of a store pass over what a killed process has left.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from shutil import rmtree
from uuid import uuid4

from harness.run.records.store import RunDirectory
from harness.support.errors import BadInput

SMALLEST = "smallest"
"""The smallest schedule is stored in this directory, which is in the run's directory."""
_PREFIX = ".shrinking."
_EARLIER = Path("earlier", SMALLEST)
"""Where the earlier result waits in the hidden folder while the new one takes its place."""


@contextmanager
def draft_beside(run: Path | None) -> Iterator[RunDirectory | None]:
    """Yield an empty directory for a new result, or None if there can be none.  It goes, unless it is published."""
    if run is None:
        yield None
        return
    folder = run / f"{_PREFIX}{uuid4().hex}"
    try:
        draft = None
        with suppress(BadInput):  # a full store must not hide the schedule
            draft = RunDirectory(folder / SMALLEST)
        yield draft
    finally:
        _clear(folder)


def publish(draft: RunDirectory) -> Path | None:
    """Make the draft the run's smallest schedule.  Return its new path, or None if it cannot be moved."""
    folder = draft.path.parent
    place = folder.parent / SMALLEST
    try:
        if place.exists():
            (folder / _EARLIER).parent.mkdir()
            place.rename(folder / _EARLIER)
        draft.path.rename(place)
    except OSError:
        return None
    return place


def clear_drafts(run: Path) -> None:
    """Remove the drafts of searches that were killed."""
    for folder in list(run.glob(f"{_PREFIX}*")):
        _clear(folder)


def _clear(folder: Path) -> None:
    """Remove a hidden folder.  If `publish` came only halfway, put the earlier result back first."""
    earlier, place = folder / _EARLIER, folder.parent / SMALLEST
    with suppress(OSError):
        if earlier.exists() and not place.exists():
            earlier.rename(place)
        rmtree(folder, ignore_errors=True)
