"""Remembers which images the present command has built, so that it builds each only once.

A command is a call of `knhk`, a session of pytest, or else the process that uses the API.  Its other processes learn
of its builds in three ways:

    a worker of a pool       `adopt` gets what `so_far` has returned in its parent
    the runner container     the variable HANDED_IN has the same
    the workers of xdist     they run side by side, so they share a file, whose lock also makes them wait for a build

No process inherits the record by chance.  A test may change the code and start another command, which must build again.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from harness.subjects.images.directory import exclusive

HANDED_IN = "KNHK_BUILT_IMAGES"
OF_PYTEST = "KNHK_PYTEST_BUILDS"
"""The plugin sets it to "PID:FILE".  It counts only in the process with that id."""

Entries = dict[str, list[str]]
"""For each image: a digest of the settings with which it was built, and the error of that build or ""."""


@dataclass
class Record:
    entries: Entries = field(default_factory=dict)
    renews: bool = True
    """Whether an image that exists is built again.  A command that runs no nodes only needs some image."""
    is_of_pytest: bool = False
    """Whether the session of pytest is the command, if there is one."""


_record = Record(json.loads(os.environ.get(HANDED_IN, "{}")), is_of_pytest=True)


@contextmanager
def own_command(*, renews: bool) -> Iterator[None]:
    """Let the block be a command of its own, even if this process has had others."""
    outer = _record
    adopt(Record(json.loads(os.environ.get(HANDED_IN, "{}")), renews))
    try:
        yield
    finally:
        adopt(outer)


def so_far() -> Record:
    return _record


def adopt(record: Record) -> None:
    global _record
    _record = record


def variable_for_runner() -> dict[str, str]:
    return {HANDED_IN: json.dumps(_record.entries)}


@contextmanager
def locked() -> Iterator[Record]:
    """Yield the record, to read and to change.  Other workers of xdist wait meanwhile.  Raises OSError."""
    process, _, name = os.environ.get(OF_PYTEST, "").partition(":")
    if not _record.is_of_pytest or process != str(os.getpid()):
        yield _record
        return
    file = Path(name)
    with exclusive(file):
        _record.entries = {}
        with suppress(ValueError):  # the file is new, or its writer was killed
            _record.entries = json.loads(file.read_bytes())
        try:
            yield _record
        finally:
            file.write_text(json.dumps(_record.entries))
