"""The link `latest` in the folder of nightly runs."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

LATEST = "latest"
NAME = "%Y%m%dT%H%M%SZ"
"""The name of a night's store is the time when it began."""


def name_for_now() -> str:
    return datetime.now(UTC).strftime(NAME)


def unlink_latest(nights: Path) -> None:
    """If a night breaks off, a workflow must not publish the last report as the new one."""
    latest = nights / LATEST
    with suppress(OSError):
        if latest.is_symlink():
            latest.unlink()
        elif latest.exists():  # a CI artifact has a copy in place of the link
            latest.rename(nights / f"{LATEST}-before-{name_for_now()}")
