"""Writes and reads the marker file of a stored run that does not count.

A rule of `harness.outcome.rules` can skip a seed after it has run, for example because too few requests were answered.
By then, the run may already be in the store.  `run_seed` marks its directory, so that reports and later sweeps leave
the run out, just as the search did.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

SKIPPED = "skipped.txt"
"""The name of the marker file.  It contains the reason."""


def mark_skipped(run: Path, reason: str) -> None:
    """Write the marker into the directory `run`."""
    with suppress(OSError):  # a full or read-only store must not change the search's result
        (run / SKIPPED).write_text(f"{reason}\n", encoding="utf-8", errors="replace")


def why_skipped(run: Path) -> str:
    """Return why the run in the directory `run` was skipped, or "" if it counts."""
    try:
        return (run / SKIPPED).read_text(encoding="utf-8", errors="replace").strip()
    except OSError:
        return ""
