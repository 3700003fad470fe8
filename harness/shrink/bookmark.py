"""What a search that has stopped early leaves for the next one."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

import msgspec

from harness.plan.plan import Plan

UNFINISHED = "unfinished"
"""A file beside the smallest run: the search stopped early.  It has a `Bookmark` as JSON, or is empty."""
MISSES_MAX = 10_000


class Bookmark(msgspec.Struct, frozen=True):
    """`misses` are the digests of the candidates that did not show the anomaly.

    `script` is the smallest plan that still has its scenes, if the search had no time to try all their cuts.
    """

    misses: tuple[str, ...] = ()
    script: Plan | None = None


def write_bookmark(smallest: Path, bookmark: Bookmark) -> None:
    """Raises OSError."""
    kept = Bookmark(bookmark.misses[-MISSES_MAX:], bookmark.script)
    (smallest / UNFINISHED).write_bytes(msgspec.json.encode(kept))


def read_bookmark(smallest: Path) -> Bookmark:
    """Without a readable file, the next search only repeats some runs."""
    with suppress(OSError, msgspec.DecodeError):
        return msgspec.json.decode((smallest / UNFINISHED).read_bytes(), type=Bookmark)
    return Bookmark()
