"""Hints for a failure whose cause may lie in the test: in the subject file, or in the user's own checks.

Each rule looks at one failed run, and names the change that would help.  The harness cannot know whether that change is
right, so a hint never changes a verdict.  Hints come from the history and the verdict, so stored runs get them, too.
"""

from __future__ import annotations

from collections.abc import Iterator

from checkers.evidence.evidence import Evidence
from checkers.evidence.spans import Span
from checkers.exposure import exposure
from checkers.history import Header
from checkers.queue import runs as queue
from checkers.service import availability, invariants
from checkers.traits import Traits
from checkers.transactions import isolation
from checkers.transactions.models import DEFAULT
from checkers.values import decisions
from checkers.verdict import CheckResult, Verdict
from harness.explain.client_hints import client_hints
from harness.plan.workloads.weak import WEAK
from harness.subjects.sans_io.shared_state import SHARED_STATE
from harness.support.named import is_reference

VARIABLES_SHOWN = 3
_BY_CLIENT = {
    "G1a": "raise Refused only if the transaction was rolled back; after a broken connection it may have committed",
    "duplicate-elements": "if your client retries transactions, turn that off: the first try may have committed",
}
"""The anomalies of transactions that a mistake in the user's client can cause."""


def hint_lines(evidence: Evidence, verdict: Verdict) -> list[str]:
    """Return a line for each hint.  Most failures have none."""
    hints = [*_about_shared_state(evidence)]
    for result in verdict.results:
        if result.anomalies:
            rule = _about_own_checker if is_reference(result.checker) else _RULES.get(result.checker)
            hints += rule(evidence, result) if rule else ()
    hints += client_hints(evidence, verdict)
    return [f"hint: {hint}" for hint in dict.fromkeys(hints)]


def _about_shared_state(evidence: Evidence) -> Iterator[str]:
    for told in evidence.told(SHARED_STATE):
        names = ", ".join(told.data["names"][:VARIABLES_SHOWN])
        yield f"the nodes have changed {names}, which all simulated nodes and runs share; keep a node's state in `self`"


def _about_queue(evidence: Evidence, result: CheckResult) -> Iterator[str]:
    if any(anomaly.name == "duplicated" for anomaly in result.anomalies):
        yield "if the queue promises only at-least-once delivery, set repeats = true in the subject file"


def _about_transactions(evidence: Evidence, result: CheckResult) -> Iterator[str]:
    first, *others = dict.fromkeys(anomaly.name for anomaly in result.anomalies)
    if first in _BY_CLIENT and _has_own_clients(evidence.header):
        yield _BY_CLIENT[first]
    elif first == "lost-write" and others:
        yield f"fix lost-write first, because a lost write can cause {', '.join(others)}"
    elif first != "lost-write" and _consistency(evidence.header) == DEFAULT:
        yield f"the claim is {DEFAULT}; if the system promises less, set `consistency` in the subject file"


def _about_availability(evidence: Evidence, result: CheckResult) -> Iterator[str]:
    header = evidence.header
    if header.faults and len(header.nodes) > 1 and any(entry.workload in WEAK for entry in header.objects):
        yield "under a weak model, each node must serve alone; if yours needs a majority, set majority = true"


def _about_decisions(evidence: Evidence, result: CheckResult) -> Iterator[str]:
    if any(None in anomaly.data.get("decisions", ()) for anomaly in result.anomalies):
        yield "null counts as a decision; for a log with holes, return a dictionary without the undecided heights"


def _about_invariants(evidence: Evidence, result: CheckResult) -> Iterator[str]:
    if lost_disk := _lost_disk(evidence):
        yield f'{lost_disk}; if the invariant need not hold for such a node, skip those in memory.get("wiped", ())'


def _about_own_checker(evidence: Evidence, result: CheckResult) -> Iterator[str]:
    if lost_disk := _lost_disk(evidence):
        yield f"{lost_disk}; a checker can ask evidence.wipes.may_lose(op) whether that may have taken a write"
    if result.traits == Traits() and evidence.starvation(Span(0, evidence.end)):
        yield f'the machine was busy; if {result.checker} judges times, decorate it with @knhk.judges("performance")'


def _lost_disk(evidence: Evidence) -> str:
    """Return a clause about the first disk that a fault has taken; "" if there is none."""
    if evidence.forgets_from is not None or not evidence.wipes.told:
        return ""
    return f"a fault has wiped or restored the disk of node {evidence.wipes.told[0].node}"


def _has_own_clients(header: Header) -> bool:
    return any(check.name == exposure.NAME and check.options.get("clients_dial") for check in header.checks)


def _consistency(header: Header) -> str:
    """Return the model that the run claims for transactions; "" if it claims none."""
    options = (check.options for check in header.checks if check.name == isolation.NAME)
    return next((str(chosen.get("consistency", DEFAULT)) for chosen in options), "")


_RULES = {
    queue.NAME: _about_queue,
    isolation.NAME: _about_transactions,
    availability.NAME: _about_availability,
    decisions.NAME: _about_decisions,
    invariants.NAME: _about_invariants,
}
