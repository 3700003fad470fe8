"""Names a file so that its successors, and the same file on other nodes, have that name too."""

from __future__ import annotations

import os
import re

NUMBER = re.compile(r"(?=[a-f]*\d)[\da-f]{8,}|\d+", re.IGNORECASE)
"""Logs often have hexadecimal numbers, and so do temporary files."""


def site_name(path: str, directory: str) -> str:
    """Return for example "snapshots/snap.N" for a path below `directory`, and "." for the directory itself.

    A node's home and /tmp lie beside that directory, and give names such as "../home/.db/wal.N".
    """
    relative = (
        path.removeprefix(directory).lstrip("/") if path.startswith(directory) else os.path.relpath(path, directory)
    )
    return NUMBER.sub("N", relative) or "."
