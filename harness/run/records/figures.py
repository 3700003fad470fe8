"""What a run has measured and over which transport, in the short form that a store keeps of every run.

A sweep stores few runs whole, and only counts the others.  Trends and the answers to the promises need both kinds, so
both are reduced to the same few figures.
"""

from __future__ import annotations

from checkers.evidence.evidence import Evidence
from checkers.evidence.load import lasted
from checkers.evidence.spans import Span
from checkers.history import SubjectEntry
from checkers.verdict import Verdict
from harness.backends.registry import has_virtual_time
from harness.plan.campaign import Expect
from harness.plan.plan import Plan

FIGURES = {
    "convergence": ("converged_after_ms", "deadline_ms"),
    "availability": ("latency_p99_ms",),
    "quorum": ("certificates", "stable_writes", "quorum_reads"),
    "accountability": ("byzantine_nodes", "nodes_proven"),
    "read_only": ("writes_without_quorum", "writes_with_quorum", "stopped_after_ms", "wrote_again_after_ms"),
    "ticks": ("specification_exceeded_by", "budget_used"),
}
"""The figures that are kept, by checker."""
UNKNOWN = "unknown"
BUSY_SHARE = "machine_full_share"
"""The figure with the share of a run in which load from outside the run left no idle CPU."""
BUSY_SHARE_MIN = 0.25
"""From this share of outside load on, a measured time says more about the machine than about the subject."""


def main_figures(verdict: Verdict) -> dict[str, float]:
    """Return the figures that are kept.  Only valid results give any, so each figure is evidence of a kept promise."""
    figures = {}
    for result in verdict.results:
        if result.validity != "valid":
            continue
        for name in FIGURES.get(result.checker, ()):
            if result.figures.get(name) is not None:
                figures[name] = round(result.figures[name], 3)
    return figures


def load_figures(evidence: Evidence) -> dict[str, float]:
    """Return BUSY_SHARE, unless it is 0.  The run's own load does not count, because it belongs to the subject."""
    full_ns = lasted((time for time in evidence.starved if not time.own), Span(0, evidence.end))
    return {BUSY_SHARE: round(full_ns / evidence.end, 3)} if full_ns else {}


def had_busy_machine(figures: dict[str, float]) -> bool:
    return figures.get(BUSY_SHARE, 0) >= BUSY_SHARE_MIN


def unmet_checks(verdict: Verdict, expect: Expect) -> dict[str, str]:
    """Return, by checker, the first anomaly that the campaign does not expect, or UNKNOWN if it could not decide."""
    unmet = {}
    for result in verdict.results:
        unexpected = [anomaly.name for anomaly in result.anomalies if anomaly.name not in expect.allowed]
        if unexpected:
            unmet[result.checker] = unexpected[0]
        elif result.validity == "unknown":
            unmet[result.checker] = UNKNOWN
    return unmet


def transport_of(plan: Plan, backend: str, subject: SubjectEntry | None) -> str:
    """Return "quic" or "tcp" if the nodes used the plan's transport, and otherwise "".

    Every plan names a transport.  But the simulator has none, a Maelstrom program has pipes, and a program with an
    adapter has its own protocols.
    """
    if has_virtual_time(backend) or (subject is not None and subject.maelstrom):
        return ""
    # Plans of early releases have no `recovery`.  In them, only programs with an adapter were watched by plain reads.
    has_adapter = plan.recovery.operator if plan.recovery is not None else plan.adapter == "plain"
    return "" if has_adapter else plan.cluster.transport
