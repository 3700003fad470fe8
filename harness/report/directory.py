"""The directory of a report.  A user's files may lie in it, so only files of a report are replaced or removed."""

from __future__ import annotations

import os
import re
from collections.abc import Collection
from pathlib import Path

import msgspec

from harness.plan.reading import decode, read_bytes
from harness.support.errors import BadInput, require

INDEX = "index.html"
OVERVIEW = "report.json"
SUMMARY = "summary.md"

# The reports of all releases must match these.
_PAGE = re.compile(
    rb'<!doctype html>\s+<html lang="en"><head><meta charset="utf-8"/><meta http-equiv="Content-Security-Policy" '
    rb'content="default-src &#\w+;none&#\w+;; img-src data:;'
)
_SUMMARY = re.compile(
    rb"## (\S+ Night(ly run)? of [\d-]+: )?([Nn]o|\d+ distinct) failures? in \d+ runs?(\r?\n|, (and|but) )"
    rb"|## \S+ Nightly run of [\d-]+: a known bug has returned: "
)
_HEAD_BYTES = 512


class _Run(msgspec.Struct):
    page: str


class _Overview(msgspec.Struct):
    """The fields that each report.json has."""

    failures: msgspec.Raw
    campaigns: msgspec.Raw
    unreadable: msgspec.Raw
    runs: list[_Run]


def prepare(directory: Path, pages: Collection[str]) -> None:
    """Remove the pages of the runs of the last report.  Raises OSError.

    Raises BadInput, and changes nothing, if a user's file has the name of one of the new files.
    """
    directory.mkdir(exist_ok=True)
    for name in (INDEX, OVERVIEW, SUMMARY, *pages):
        path = directory / name
        problem = "was not written by knhk, and the report needs its name; move it, or use another store"
        require(not os.path.lexists(path) or _is_ours(path), str(path), "", problem)
    listed = _listed_pages(directory / OVERVIEW) or ()
    for path in directory.glob("*.html"):
        if path.name in listed and _is_ours(path):
            path.unlink(missing_ok=True)


def write_whole(path: Path, content: bytes) -> None:
    """Write a file whole or not at all, because the next report would take half a file for a user's."""
    partial = path.with_name(f".{os.urandom(8).hex()}.partial")
    try:
        partial.write_bytes(content)
        partial.replace(path)
    finally:
        partial.unlink(missing_ok=True)


def _is_ours(path: Path) -> bool:
    if path.is_symlink() or not path.is_file():
        return False
    if path.name == OVERVIEW:
        return _listed_pages(path) is not None
    with path.open("rb") as stream:
        return (_SUMMARY if path.name == SUMMARY else _PAGE).match(stream.read(_HEAD_BYTES)) is not None


def _listed_pages(path: Path) -> set[str] | None:
    try:
        overview = decode(read_bytes(path), _Overview, msgspec.json.decode, source=str(path), kind="a report")
    except BadInput:
        return None
    return {run.page for run in overview.runs}
