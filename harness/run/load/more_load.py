"""Decides whether a load goes on after the plan's `enough_ns`, because only chance may have missed a budget.

The question is asked once.  The check `latency` then counts the earlier requests with the later ones, so a longer load
is no second try.
"""

from __future__ import annotations

from msgspec.structs import replace

from checkers.evidence.evidence import Evidence
from checkers.history import History, Phase
from checkers.service import latency
from harness.run.records.latencies import options_of


def needs_more_load(history: History, now: int) -> bool:
    """Judge the history as if its load had ended now.  A budget that is clearly missed needs no more requests."""
    evidence = Evidence(replace(history, events=[*history.events, Phase(phase="heal", t=now)]))
    found = latency.check(evidence, options_of(evidence))
    if not all(anomaly.data.get(latency.BY_CHANCE) for anomaly in found.anomalies):
        return False
    return any(figures.get(latency.BY_CHANCE) for figures in found.figures["budgets"])
