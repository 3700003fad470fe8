"""Describes the files that a node has written outside of its disk, where no power loss tests them."""

from __future__ import annotations

import re
import stat
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path, PurePath
from typing import Any

from harness.support import confined

NO_DATA = re.compile(
    r"""
      ^/(etc|run|var/run|var/log|var/cache)/
    | /(logs|__pycache__|\.cache|hsperfdata_[^/]*)/
    | \.(pid|lock)$
    """,
    re.VERBOSE,
)
"""Programs expect to lose these files, or an entry script makes them anew at each start."""
PATHS_MAX = 3

Written = dict[str, int]
"""The time of the last write (ns since 1970), by the path that the node knows."""


def written_since(since_ns: int, places: Mapping[str, Path]) -> Written:
    """`places` has directories of this machine, by the paths at which the node sees them."""
    written = {}
    for place, directory in places.items():
        with suppress(OSError):
            for path, status in confined.entries(directory).items():
                if stat.S_ISREG(status.st_mode) and status.st_size and status.st_mtime_ns >= since_ns:
                    written[str(PurePath(place, path))] = status.st_mtime_ns
    return written


def files_with_data(paths: Iterable[str]) -> dict[str, Any]:
    """Return the fields by which an event names these files, or nothing if none of them may have data."""
    paths = [path for path in paths if not NO_DATA.search(path)]
    shown = [path.encode(errors="replace").decode() for path in paths[:PATHS_MAX]]  # a name need not be UTF-8
    return {"paths": shown, "files": len(paths)} if paths else {}
