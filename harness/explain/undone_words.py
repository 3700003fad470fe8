"""Says which changes of names and which writes a power loss has undone, and which bytes a failed sync has cost."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress

import msgspec

from checkers.evidence.evidence import Evidence
from checkers.evidence.failed_syncs import NeverWritten
from checkers.words import clip, counted, listed, nodes
from harness.backends.undone import UNDONE, LostContent, LostName, Undone

NAMES_SHOWN, FILES_SHOWN = 3, 2
"""Of one node, in one sentence."""
SENTENCE_WIDTH = 300
"""A sentence tells of further nodes while it stays so short."""
PATH_SHOWN = 70
_CHANGES = {
    "create": "the creation of {path}",
    "link": "the link {path}",
    "remove": "the removal of {path}",
    "rename": "the rename of {source} to {path}",
    "swap": "the swap of {source} and {path}",
    "appear": "the new name {path}",
    "vanish": "the removal or rename of {path}",
}


def undone_by_fault(evidence: Evidence) -> dict[str, dict[int, Undone]]:
    """Return what each power loss has undone, by the id of the fault and by the node."""
    found: dict[str, dict[int, Undone]] = {}
    for told in evidence.told(UNDONE):
        with suppress(msgspec.ValidationError):
            undone = msgspec.convert(told.data, Undone)
            found.setdefault(undone.fault, {})[told.node] = undone
    return found


def on_nodes(undone: Mapping[int, Undone]) -> str:
    """Return what one power loss has done to the disks of these nodes; empty if there are none."""
    alike: dict[str, list[int]] = {}
    for node, of_node in undone.items():
        alike.setdefault(in_brief(of_node), []).append(node)
    clauses: list[str] = []
    others: list[int] = []
    for text, members in alike.items():
        if clauses and len("".join(clauses) + text) > SENTENCE_WIDTH:
            others += members
        else:
            clauses.append(f"on {nodes(members)} it undoes {text}")
    if others:
        clauses.append(f"it undoes more on {nodes(others)}")
    return "; ".join(clauses)


def in_brief(undone: Undone) -> str:
    """Complete "a power loss undoes"."""
    parts = [name_words(name) for name in undone.names[:NAMES_SHOWN]]
    if more := len(undone.names[NAMES_SHOWN:]) + undone.more_names:
        parts.append(f"{counted(more, 'more change')} of names")
    parts += [content_words(file) for file in undone.files[:FILES_SHOWN]]
    if more := len(undone.files[FILES_SHOWN:]) + undone.more_files:
        parts.append(f"changes of {counted(more, 'more file')}")
    return listed(parts)


def name_words(name: LostName) -> str:
    words = _CHANGES[name.change].format(path=clip(name.path, PATH_SHOWN), source=clip(name.source, PATH_SHOWN))
    return f"{words} (the older file is back)" if name.replaced else words


def content_words(file: LostContent) -> str:
    path = clip(file.path, PATH_SHOWN)
    what = f"changes of {path}"
    details = []
    if file.writes:
        what = f"{counted(file.writes, 'write')} to {path}"
        details.append(f"{counted(file.written_bytes, 'byte')} from offset {file.offset:,}")
    if file.is_torn:
        details.append("a part of the first write stays")
    if file.failed_pages:
        details.append(f"{counted(file.failed_pages, 'page')} of a failed sync")
    if file.size_after != file.size_before:
        details.append(f"its size goes from {file.size_before:,} to {file.size_after:,}")
    return f"{what} ({'; '.join(details)})" if details else what


def never_written_words(lost: NeverWritten) -> str:
    """Complete "node 0"."""
    return f"has lost {lost.words}: their sync had failed, and Linux never retries such a write"
