"""Reads pack.json, the manifest of a folder that `knhk pack` has written.

A *packed* run is a folder with which someone else can reproduce a failure.  It is a run's directory, with a copy of the
subject's files in subject/, and with pack.json.  The paths in its plan and in its history's header are relative to the
folder.  `harness.pack` writes it.  This module is separate because `knhk replay` and the shrinker must recognize such a
folder.
"""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import msgspec

from harness.plan.reading import decode, read_bytes
from harness.support.errors import require
from harness.support.packed_files import PACK as PACK
from harness.support.packed_files import SUBJECT as SUBJECT

PACK_FORMAT = 1
README, PAGE = "README.md", "page.html"
Count = Annotated[int, msgspec.Meta(ge=0, le=1000)]


class Packed(msgspec.Struct, frozen=True, kw_only=True):
    """The content of pack.json.

    - `harness`: the version of the harness that packed the run.
    - `is_shrunk`: whether the plan is the smallest one that the shrinker found.
    - `trace_hash`: the hash of a replay from the folder, or None if no such replay has shown the failure.
    - `tries`, `failed_tries`: how often the failure occurs.  `knhk pack` ran the plan with `tries` other seeds, and
      `failed_tries` of these runs failed in the same way.  To check a fix, a replay runs the new build with other
      seeds, too.  The rarer the failure was, the more of those runs must pass.
    - `files`: for a subject with images to build, the SHA-256 of each of its files.  If one has changed, a replay
      builds the images again.
    """

    format: int = PACK_FORMAT
    harness: str = ""
    is_shrunk: bool = False
    trace_hash: str | None = None
    tries: Count = 0
    failed_tries: Count = 0
    files: dict[str, str] = {}


def read_packed(run: Path) -> Packed | None:
    """Return the manifest in the directory `run`, or None if the run is not packed.  Raises BadInput."""
    file = run / PACK
    if not file.is_file():
        return None
    packed = decode(read_bytes(file), Packed, msgspec.json.decode, source=str(file), kind="JSON")
    require(packed.format == PACK_FORMAT, str(file), "format", f"is {packed.format}, this harness reads {PACK_FORMAT}")
    return packed
