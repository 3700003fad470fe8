"""The folder that `knhk pack` writes, as `replay` reads it.

It is the directory of a run, with the subject's files in subject/, and with pack.json.  The paths in its plan and in
its history's header begin at the folder.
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
    """pack.json.  `harness` is the version that has packed it.

    `trace_hash` is that of a replay from the folder; None if no such replay has shown the failure.  The packed build
    has shown it in `failed_tries` of the first `tries` with which a replay checks another build.  `files` has
    the SHA-256 of each file of a subject with images to build.  After a change to one of them, a replay builds anew.
    """

    format: int = PACK_FORMAT
    harness: str = ""
    is_shrunk: bool = False
    trace_hash: str | None = None
    tries: Count = 0
    failed_tries: Count = 0
    files: dict[str, str] = {}


def read_packed(run: Path) -> Packed | None:
    """Return None for a run that is not packed.  Raises BadInput."""
    file = run / PACK
    if not file.is_file():
        return None
    packed = decode(read_bytes(file), Packed, msgspec.json.decode, source=str(file), kind="JSON")
    require(packed.format == PACK_FORMAT, str(file), "format", f"is {packed.format}, this harness reads {PACK_FORMAT}")
    return packed
