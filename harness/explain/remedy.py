"""Says what to do about an unknown verdict.

One cause often makes several checkers unknown.  So a run gets one remedy, for the reason that explains the others.
"""

from __future__ import annotations

from checkers.verdict import CheckResult, Load, Verdict

CAUSES_FIRST = ("progress", "run", "exposure")
"""These checkers say whether the load and the faults did their work.  If not, the others lack evidence, too."""
FOR_LOAD: dict[Load, str] = {
    "outside": "other programs filled the machine, which can hide a bug. Stop them or lower --jobs, and run it again",
    "own": "look for a node that spins, which is a bug. Otherwise use fewer nodes, a lower rate, or more CPUs",
}


def remedy_lines(verdict: Verdict) -> list[str]:
    """Return one line, or none if the verdict is not unknown or its leading reason has no separate remedy."""
    unknown = [result for result in verdict.results if result.validity == "unknown" and result.notes]
    if verdict.validity != "unknown" or not unknown:
        return []
    leading = min(unknown, key=_rank)
    if load := verdict.load or leading.load:
        remedy = FOR_LOAD[load]
    else:
        remedy = next((remark.remedy for remark in leading.remarks if remark.note == leading.notes[0]), "")
    return [f"what to do: {remedy}"] if remedy else []


def _rank(result: CheckResult) -> int:
    return CAUSES_FIRST.index(result.checker) if result.checker in CAUSES_FIRST else len(CAUSES_FIRST)
