"""The option `--junit`.  Its library is slow to import, so only a command with this option does that."""

from __future__ import annotations

from pathlib import Path

from harness.outcome.ledger import Ledger


def write_junit(path: Path | None, ledger: Ledger, *, subject: str, seconds: float) -> None:
    """Do nothing if `path` is None.  Raises BadInput."""
    if path is not None:
        from harness.outcome import junit

        junit.write_junit(path, ledger, subject=subject, seconds=seconds)
