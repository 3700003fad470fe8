"""Finds the X.509 certificates in files, and reads from when to when they are valid.

The dates are found by their form in DER, which a PEM block holds in base64.  So one pattern serves each container that
does not encrypt its certificates, such as a Java key store, and a PEM block may stand in a file of any kind.

The search of a folder goes level by level in the order of the names, and its limits count files.  So equal folders
give equal results on each machine.

Cannot see: an encrypted certificate, as in most PKCS #12 files.
"""

from __future__ import annotations

import binascii
import os
import re
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from harness.plan.limits import SECOND

ENTRIES_MAX, FOLDER_ENTRIES_MAX = 20_000, 2000
"""A search ends after so many entries, and leaves out a folder that has more than the second number."""
LIKELY_FILES_MAX, OTHER_FILES_MAX = 500, 300
FILE_BYTES_MAX = 128 << 10
CHAIN_MAX = 20
"""A file with more certificates is a bundle of public authorities, of which some have always expired."""

LIKELY_NAME = re.compile(r"(?i)\.(pem|crt|cer|der|jks|p7b|p12|pfx)$|cert|tls|ssl|pki|secret|keystore|truststore")
_NOT_SEARCHED = re.compile(r"\.git|\.hg|node_modules|(site|dist)-packages|__pycache__|\.(\w+_)?cache")
_MARK_OF_OTHERS = re.compile(r"pyvenv\.cfg|conda-meta|(history|counted|nights)\.jsonl|\d{8}T\d{6}\.\d{6}Z-\d+")
"""A folder with such an entry is a virtual environment, or has stored runs."""
_OF_THE_SYSTEM = re.compile(
    r"/(dev|proc|sys|etc/ssl/certs|var/lib/(dpkg|apt|rpm)|(usr/(local/)?)?(s?bin|lib(32|64|exec)?|include|share|go))(/|$)"
)

_PEM = re.compile(rb"-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----([^-]+)-----END")
_NOT_BASE64 = re.compile(rb"\\[nr]|[^A-Za-z0-9+/=]")
_TIME = rb"(\x17\x0d\d{12}|\x18\x0f\d{14})Z"
_VALIDITY = re.compile(rb"\x30[\x1e\x20\x22]" + _TIME + _TIME)


class Certificate(NamedTuple):
    """The times are Unix times.  `source` says where it was found."""

    begin_ns: int
    end_ns: int
    source: str


def certificates_in(content: bytes, source: str) -> list[Certificate]:
    blocks = [content]
    for text in _PEM.findall(content):
        with suppress(binascii.Error):
            blocks.append(binascii.a2b_base64(_NOT_BASE64.sub(b"", text)))
    found = []
    for block in blocks:
        for begin, end in _VALIDITY.findall(block):
            with suppress(ValueError):
                found.append(Certificate(_unix_ns(begin), _unix_ns(end), source))
    return found if len(found) <= CHAIN_MAX else []


def _unix_ns(field: bytes) -> int:
    """Raises ValueError.  RFC 5280 puts a year of two digits between 1950 and 2049."""
    digits = field[2:].decode()
    if len(digits) == len("YYMMDDHHMMSS"):
        digits = ("19" if digits >= "50" else "20") + digits
    month, day, hour, minute, second = (int(digits[at : at + 2]) for at in range(4, 14, 2))
    return int(datetime(int(digits[:4]), month, day, hour, minute, second, tzinfo=UTC).timestamp()) * SECOND


def small_file(path: Path) -> bytes:
    """Return its content.  That is empty for a large file, for a pipe or a device, and after any error."""
    with suppress(OSError, ValueError):
        if path.is_file() and path.stat().st_size <= FILE_BYTES_MAX:
            return path.read_bytes()
    return b""


def is_of_the_system(path: str) -> bool:
    """Whether the path lies among programs, libraries or public authorities."""
    return _OF_THE_SYSTEM.match(path) is not None


def certificates_at(top: Path, *, is_image: bool = False) -> list[Certificate]:
    """Return those in the file `top`, or below that folder.  The links in an image lead to this machine's files."""
    found = certificates_in(small_file(top), str(top))
    files_left = {True: LIKELY_FILES_MAX, False: OTHER_FILES_MAX}
    for file in _files_below(str(top), is_image=is_image):
        inner = file.removeprefix(str(top))
        is_likely = bool(LIKELY_NAME.search(inner))
        if files_left[is_likely]:
            files_left[is_likely] -= 1
            found += certificates_in(small_file(Path(file)), inner if is_image else file)
    return found


def _files_below(top: str, *, is_image: bool) -> Iterator[str]:
    waiting, seen, entries_left = deque([top]), set(), ENTRIES_MAX
    while waiting and entries_left > 0:
        folder = waiting.popleft()
        real = os.path.realpath(folder)
        if is_image:
            is_foreign = is_of_the_system(folder.removeprefix(top))
        else:
            is_foreign = not real.startswith(top) and is_of_the_system(real)  # a link has led there
        if real in seen or is_foreign:
            continue
        seen.add(real)
        entries = _entries_of(folder)
        if folder != top and any(_MARK_OF_OTHERS.fullmatch(entry.name) for entry in entries):
            continue
        entries_left -= len(entries)
        if len(entries) > FOLDER_ENTRIES_MAX:
            continue
        for entry in sorted(entries, key=lambda entry: entry.name):
            with suppress(OSError):
                if entry.is_file(follow_symlinks=not is_image):
                    yield entry.path
                elif entry.is_dir(follow_symlinks=not is_image) and not _NOT_SEARCHED.fullmatch(entry.name):
                    # A folder such as certs/ comes first, so that a large project cannot use up the limits before it.
                    if LIKELY_NAME.search(entry.name):
                        waiting.appendleft(entry.path)
                    else:
                        waiting.append(entry.path)


def _entries_of(folder: str) -> list[os.DirEntry[str]]:
    try:
        with os.scandir(folder) as entries:
            return list(islice(entries, FOLDER_ENTRIES_MAX + 1))
    except (OSError, ValueError):
        return []
