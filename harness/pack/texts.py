"""Reads a file as text, so that an edited text can be written as its original was."""

from __future__ import annotations

from codecs import BOM_UTF16_BE, BOM_UTF16_LE
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

TEXT_BYTES_MAX = 4 << 20
"""A larger file is not edited, but left out if it has a secret."""
_MARKS = {BOM_UTF16_LE: "utf-16-le", BOM_UTF16_BE: "utf-16-be"}


class Text(NamedTuple):
    text: str
    encoding: str = "utf-8"

    @property
    def is_editable(self) -> bool:
        return len(self.text) <= TEXT_BYTES_MAX and "\0" not in self.text

    def encoded(self, text: str) -> bytes:
        return text.encode(self.encoding, errors="surrogateescape")


def decoded(content: bytes) -> Text:
    if encoding := _MARKS.get(content[:2]):
        with suppress(UnicodeError):
            return Text(content.decode(encoding), encoding)
    return Text(content.decode(errors="surrogateescape"))


def beginning_of(file: Path) -> str:
    """Return "" if the file cannot be read."""
    with suppress(OSError), file.open("rb") as stream:
        return decoded(stream.read(TEXT_BYTES_MAX)).text.removeprefix("\ufeff")
    return ""
