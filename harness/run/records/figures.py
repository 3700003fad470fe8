"""Reduces a run to the few facts that the store keeps for every run: its main figures, failed checks and transport.

A *figure* is a number that a checker has measured, such as the time until the nodes converged.  A sweep stores few runs
in full, and keeps only one line for each of the others (`Counted` in `store`).  The report and the nightly trends need
both kinds of run.  So the sweep calls these functions to write that line, and the report calls them on stored runs.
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
"""What `unmet_checks` has in place of an anomaly, for a checker that could not decide."""
BUSY_SHARE = "machine_full_share"
"""The name of the figure with the share of a run's time in which other processes left no CPU idle."""
BUSY_SHARE_MIN = 0.25
"""From this share on, a measured time says more about the machine than about the subject."""


def main_figures(verdict: Verdict) -> dict[str, float]:
    """Return the verdict's figures that FIGURES lists.

    Only valid results count, so each figure is evidence of a claim that held.
    """
    figures = {}
    for result in verdict.results:
        if result.validity != "valid":
            continue
        for name in FIGURES.get(result.checker, ()):
            if result.figures.get(name) is not None:
                figures[name] = round(result.figures[name], 3)
    return figures


def load_figures(evidence: Evidence) -> dict[str, float]:
    """Return the figure BUSY_SHARE, or an empty dict if it is 0.

    CPU load from the run itself does not count, because the subject has caused it.
    """
    busy_ns = lasted((period for period in evidence.starved if not period.own), Span(0, evidence.end))
    return {BUSY_SHARE: round(busy_ns / evidence.end, 3)} if busy_ns else {}


def had_busy_machine(figures: dict[str, float]) -> bool:
    """Return whether other processes kept the machine so busy that the run's times are unreliable."""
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
    # Without a `recovery`, take plain reads for the sign of an adapter.
    has_adapter = plan.recovery.operator if plan.recovery is not None else plan.adapter == "plain"
    return "" if has_adapter else plan.cluster.transport
