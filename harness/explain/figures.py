"""Says what a checker has measured, in words with units."""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from typing import Any

from checkers.compose import CHECKERS
from checkers.cost import ticks
from checkers.service import latency
from checkers.values import durability
from checkers.verdict import CheckResult
from checkers.words import counted, duration, rounded
from harness.explain.ticks_table import kept_budget

PHRASES = (
    "{ok} of {operations} requests succeeded",
    "latency {latency_p50_ms} (median), {latency_p99_ms} (p99)",
    "the nodes were equal {converged_after_ms} after the heal",
    "the deadline is {deadline_ms}",
    "{frames_sent_a_commit} frames and {bytes_sent_a_commit} bytes sent per write request",
    "{messages_per_operation} messages per operation, {server_messages_per_operation} of them between servers",
    "operations took {operation_p50_ms} (median), {operation_max_ms} (greatest)",
    "reads went on missing a new element for {stable_p50_ms} (median), {stable_max_ms} (greatest)",
    "{jobs_accepted} jobs were accepted, {jobs_done} done, and {jobs_resent} accepted again under the same id",
    "after the heal, the nodes serve; workers that did new work alone: {workers_tested}",
    "{echoes} echoes were right",
    "{ids} ids were all different",
    "{traffic_a_commit} bytes of traffic per write request",
    "{reads_checked} reads agree with the commits that they include",
    "{writes} writes and {reads} reads were answered under load",
    "{reads} reads, including those after the heal, were at most {stale_max_ms} behind a write",
    "{reads_after_moves} reads after a client moved to another node",
    "{certificates} certificates, {stable_writes} stable writes and {quorum_reads} quorum reads were checked",
    "{writes_without_quorum} writes met a side without a quorum of {quorum}, and {writes_with_quorum} a side with one",
    "the nodes stopped {stopped_after_ms} after they had lost it",
    "they wrote again {wrote_again_after_ms} after the heal",
    "the subject's invariants held after each of {steps_checked} steps",
    "none of the program's {assertions} assertions failed",
    "no node crashed; the nodes started {starts} times",
)
"""A phrase applies to each result that has all its figures."""


def rule(checker: str) -> str:
    """Return what a bundled checker demands, from the first sentence of its module.  Return "" for a user's."""
    text: str = (CHECKERS[checker].check.__globals__["__doc__"] or "") if checker in CHECKERS else ""
    return text.partition("\n")[0].partition(": ")[2].partition(".  ")[0].rstrip(".")


def measured(result: CheckResult) -> str:
    """Return the main figures of a valid result, or else the rule that held."""
    if result.checker == ticks.NAME and "budget" in result.figures:
        return kept_budget(result.figures)
    if result.checker == latency.NAME and result.figures.get("budgets"):
        return "; ".join(map(_kept_latency, result.figures["budgets"]))
    if result.checker == durability.NAME and "writes" in result.figures:
        return _kept_writes(result.figures["writes"], result.figures.get("excused_by_wipe", 0))
    figures = {
        name: duration(value / 1000) if name.endswith("_ms") else rounded(value)
        for name, value in result.figures.items()
        if isinstance(value, int | float) and (name, value) != ("deadline_ms", 0)  # 0 is no deadline
    }
    phrases = []
    for phrase in PHRASES if result.checker in CHECKERS else ():
        with suppress(KeyError):
            phrases.append(phrase.format_map(figures))
    return "; ".join(phrases) or rule(result.checker) or "no anomaly"


def _kept_latency(figures: dict[str, Any]) -> str:
    words = f"{figures['budget']} is {duration(figures['ms'] / 1000)}"
    if "max_ms" in figures:
        words += f" of {duration(figures['max_ms'] / 1000)}"
    if "unserved" in figures:
        words += f", with {counted(figures['unserved'], 'request')} not served"
    if "recovery_s" in figures:
        words += f", and normal again {duration(figures['recovery_s'])} after the faults"
    return words


def _kept_writes(writes: int, excused: int) -> str:
    checked = f"{counted(writes, 'acknowledged write')} {'was' if writes == 1 else 'were'} checked"
    return f"{checked}; {excused:,} went with a wiped disk, which is allowed" if excused else checked


def outcome_words(result: CheckResult) -> str:
    """Return the main figures of a valid result, and otherwise how many anomalies of each name it has."""
    if result.validity == "valid":
        return measured(result)
    return ", ".join(count_words(result).values())


def count_words(result: CheckResult) -> dict[str, str]:
    """Return a text such as "3 lost" for each name of an anomaly."""
    counts = result.figures.get("anomalies") or Counter(anomaly.name for anomaly in result.anomalies)
    return {name: f"{count} {name}" for name, count in counts.items()}
