"""Marks a stored run whose seed was skipped after it had run.  A search does not count it, so a report must not."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

SKIPPED = "skipped.txt"


def mark_skipped(run: Path, reason: str) -> None:
    with suppress(OSError):  # a problem of the store changes no result
        (run / SKIPPED).write_text(f"{reason}\n", encoding="utf-8", errors="replace")


def why_skipped(run: Path) -> str:
    """Return "" for a run that counts."""
    try:
        return (run / SKIPPED).read_text(encoding="utf-8", errors="replace").strip()
    except OSError:
        return ""
