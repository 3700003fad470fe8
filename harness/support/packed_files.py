"""Tells whether the subject's files in a folder of `knhk pack` are still as they were packed."""

from __future__ import annotations

import json
from collections.abc import Iterable
from hashlib import file_digest
from pathlib import Path

PACK, SUBJECT = "pack.json", "subject"


def digests_of(folder: Path, names: Iterable[str]) -> dict[str, str]:
    """Return the SHA-256 of each file, by its path in the folder.  Raises OSError."""
    digests = {}
    for name in names:
        with (folder / name).open("rb") as stream:
            digests[name] = file_digest(stream, "sha256").hexdigest()
    return digests


def is_as_packed(file: Path) -> bool:
    """Whether `file` lies in a packed folder in which none of the subject's files has changed.

    A folder without digests counts as unchanged.
    """
    folders = (parent.parent for parent in file.parents if parent.name == SUBJECT)
    folder = next((folder for folder in folders if (folder / PACK).is_file()), None)
    if folder is None:
        return False
    try:
        packed = json.loads((folder / PACK).read_bytes())
        digests = packed.get("files", {})
        is_ours = "trace_hash" in packed
        return is_ours and all((folder / name).is_file() for name in digests) and digests_of(folder, digests) == digests
    except (OSError, ValueError, AttributeError, TypeError):
        return False
