"""Names the files that the power losses of a run could not reach, because native code writes them."""

from __future__ import annotations

from checkers.evidence.evidence import Evidence

SPARED_FILES = "spared_files"
"""In the evidence of a power loss that has reached other files."""


def spared_files(evidence: Evidence) -> list[str]:
    lists = (str(event.evidence[SPARED_FILES]) for _, event in evidence.faults if SPARED_FILES in event.evidence)
    return sorted({name for names in lists for name in names.split(", ")})


def spared_words(names: list[str]) -> str:
    return f"power losses could not reach {', '.join(names)}, which native code writes when a node starts"
