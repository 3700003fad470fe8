"""Says when a finding may only mean that the subject needs longer after the heal than it was given.

A write that a worker rescues after 30 s looks lost at a deadline of 10 s.  No history can tell the two apart, so the
verdict stands.  But its note says how long the harness waited, and which key lets it wait longer.

There is no note if the wait ended early, or if the anomaly shows in an answer from before the deadline.
"""

from __future__ import annotations

from collections.abc import Sequence

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.history import QUIET
from checkers.verdict import Anomaly, CheckResult

SHOWN_BY_AN_ANSWER = {
    "bank": ("wrong-balance",),
    "commands": ("command-failed",),
    "convergence": ("diverged",),
    "counter": ("out-of-bounds", "unequal-final"),
    "durability": ("lost-write", "lost-remove"),
    "last_writes": ("unexplained-read",),
    "owned_keys": ("missing-key", "stale-key", "undeleted-key", "diverged-key"),
    "quorum": ("stable-write-lost",),
    "recovery": ("not-recovered",),
    "register": ("unequal-registers",),
    "set_full": ("lost",),
    "transactions": ("lost-write",),
}
"""More time may mend these anomalies, if they cite a request that the harness made when the time was over."""
SHOWN_BY_THE_END = {"convergence": ("late",), "log": ("lost-entry",), "queue": ("lost",)}
"""These rest on all final requests together, and need not cite any.  So may each anomaly of a user's checker."""


def deadline_notes(evidence: Evidence, results: Sequence[CheckResult]) -> list[str]:
    """Return one note if a longer wait after the heal could have changed one of the anomalies."""
    anomalies = [(found.checker, anomaly) for found in results for anomaly in found.anomalies]
    if not anomalies or (due := _due(evidence)) is None:
        return []
    late = [op for op in evidence.operations if op.start_ns >= due and not op.invoke.by_client]
    late_lines = {op.number: op for op in late}
    asked_at: dict[str, int] = {}
    for checker, anomaly in anomalies:
        requests: list[Operation] = []
        if anomaly.name in SHOWN_BY_THE_END.get(checker, ()) or ":" in checker:
            requests = [op for op in late if op.final]
        elif anomaly.name in SHOWN_BY_AN_ANSWER.get(checker, ()) and not _counts_too_much(anomaly, evidence):
            requests = [late_lines[line] for line in anomaly.events if line in late_lines]
        if requests:
            asked_at.setdefault(anomaly.name, max(op.start_ns for op in requests))
    if not asked_at:
        return []
    waited_s = (min(asked_at.values()) - _began(evidence, "heal")) / 1e9
    return [
        f"the wait after the heal reached the deadline, and ended after {waited_s:.1f} s with {', '.join(asked_at)}; "
        "if the system needs longer to recover, raise `deadline_s` in the subject's file, "
        "or in [cluster] of your own campaign"
    ]


def _began(evidence: Evidence, phase: str) -> int:
    return max((event.t for _, event in evidence.phases if event.phase == phase), default=0)


def _due(evidence: Evidence) -> int | None:
    """Return the time at which the wait after the heal was over at the latest."""
    deadline_ns = evidence.header.deadline.total_ns
    if evidence.healed is None or not deadline_ns:
        return None
    if evidence.header.plan.get("commands"):  # the deadline begins when the last driver has ended
        return _began(evidence, "final") + deadline_ns
    quiet_until = [event.t for event in evidence.told(QUIET)]
    return min([evidence.healed + deadline_ns, *quiet_until])


def _counts_too_much(anomaly: Anomaly, evidence: Evidence) -> bool:
    """Only a decrement that is still under way could mend a counter that is too high."""
    if "bounds" not in anomaly.data or anomaly.data["value"] <= anomaly.data["bounds"][1]:
        return False
    return not any(op.action == "decrement" for op in evidence.ops(object=anomaly.data["object"]))
