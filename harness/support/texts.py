"""Decodes a user's files, so that a redacted copy can be written in the encoding of the original.

A secret must be found in a file of any encoding that an editor saves.  So the byte order mark chooses the encoding, and
is no part of the text.  Decoding never fails: invalid bytes become surrogates, and are written back unchanged.
"""

from __future__ import annotations

from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

TEXT_BYTES_MAX = 4 << 20
"""The size of the largest file that is redacted.  A larger file is left out if it has a secret."""
_ENCODINGS_BY_BOM = {BOM_UTF8: "utf-8-sig", BOM_UTF16_LE: "utf-16", BOM_UTF16_BE: "utf-16"}


class DecodedFile(NamedTuple):
    text: str
    encoding: str = "utf-8"

    @property
    def is_editable(self) -> bool:
        """Whether secrets can be replaced in this file: it is neither binary nor too large."""
        return len(self.text) <= TEXT_BYTES_MAX and "\0" not in self.text

    def encode(self, edited_text: str) -> bytes:
        """Return `edited_text` in the encoding of this file."""
        return edited_text.encode(self.encoding, errors="surrogateescape")


def decode_text(content: bytes) -> DecodedFile:
    for mark, encoding in _ENCODINGS_BY_BOM.items():
        if content.startswith(mark):
            with suppress(UnicodeError):
                return DecodedFile(content.decode(encoding), encoding)
    return DecodedFile(content.decode(errors="surrogateescape"))


def read_head(file: Path) -> str:
    """Return the first TEXT_BYTES_MAX bytes of a file as text, or "" if the file cannot be read."""
    with suppress(OSError), file.open("rb") as stream:
        return decode_text(stream.read(TEXT_BYTES_MAX)).text
    return ""
