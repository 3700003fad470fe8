"""What a power loss has undone on one disk: changes of names, and writes.  It is the data of the event UNDONE.

On real nodes, only the names and sizes of the files are compared.  The journal of a class has no files, so its lost
records are counted.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import PurePath
from typing import Any, Literal

import msgspec

from checkers.words import clip

UNDONE = "disk-undone"
LISTED_MAX = 20
"""The event has so many changes of names, and so many files.  It only counts the others."""
PATH_CHARACTERS_MAX = 200


class LostName(msgspec.Struct, frozen=True, omit_defaults=True):
    """A change of the name `path`.  A rename or a swap has given it the file of `source`.

    Of a real disk we know only the names before and after: a name had come to "appear", or to "vanish".
    """

    change: Literal["create", "link", "remove", "rename", "swap", "appear", "vanish"]
    path: str
    source: str = ""
    replaced: bool = False
    """Whether a rename had replaced an older file, which is back."""


class LostContent(msgspec.Struct, frozen=True, omit_defaults=True):
    """The file `path` had `size_before` bytes, and has `size_after`.  Of a real disk we know only these.

    The lost `writes` had `written_bytes`, and the lowest began at `offset`.  `failed_pages` were in the cache alone,
    because their sync had failed.
    """

    path: str
    size_before: int
    size_after: int
    writes: int = 0
    written_bytes: int = 0
    offset: int = 0
    is_torn: bool = False
    """Whether a part of the first of these writes has stayed."""
    failed_pages: int = 0


class Undone(msgspec.Struct, frozen=True, omit_defaults=True):
    """`names` are in the order in which the node made the changes.  A file has the name that the power loss left it."""

    names: Sequence[LostName] = ()
    files: Sequence[LostContent] = ()
    more_names: int = 0
    more_files: int = 0
    fault: str = ""

    def __bool__(self) -> bool:
        return bool(self.names or self.files)

    def event(self, fault: str) -> dict[str, Any]:
        names, files = self.names[:LISTED_MAX], self.files[:LISTED_MAX]
        listed = Undone(names, files, len(self.names) - len(names), len(self.files) - len(files), fault)
        return dict(msgspec.to_builtins(listed))


def path_text(path: PurePath | str) -> str:
    """Return a path as a history can store it.  A file's name may have any bytes."""
    return clip(os.fsencode(path).decode(errors="backslashreplace"), PATH_CHARACTERS_MAX)
