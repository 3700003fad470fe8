"""Says when a finding may only mean that the subject needs longer after the heal than it was given.

A write that a worker rescues after 30 s looks lost at a deadline of 10 s.  No history can tell the two apart, so the
verdict stands.  But its note says how long the harness waited, and which key lets it wait longer.  It recommends that
key only if the run shows that the nodes were still catching up, and it says so if their answers had long stood still.

There is no note if the wait ended early, or if the anomaly shows in an answer from before the deadline.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from math import ceil

from checkers.evidence.elements import SetState
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.history import QUIET, HistoryError
from checkers.verdict import Anomaly, CheckResult

MARGIN = 1.2
"""The advised deadline is so much longer than the delay, because the next run is not quite the same."""
DEADLINE_S_MAX = 3600
SHOWN_BY_AN_ANSWER = {
    "bank": ("wrong-balance",),
    "commands": ("command-failed",),
    "convergence": ("diverged",),
    "counter": ("out-of-bounds", "unequal-final"),
    "durability": ("lost-write", "lost-remove"),
    "job-queue": ("lost-job",),
    "last_writes": ("unexplained-read",),
    "owned_keys": ("missing-key", "stale-key", "undeleted-key", "diverged-key"),
    "quorum": ("stable-write-lost",),
    "recovery": ("not-recovered",),
    "register": ("unequal-registers",),
    "set_full": ("lost",),
    "transactions": ("lost-write",),
}
"""More time may mend these anomalies, if they cite a request that the harness made when the time was over."""
RENAMED = {("recovery", "stuck"): "not-recovered"}
"""The checker's own name for an anomaly that `checkers.long_wait` has renamed without waiting for it."""
SHOWN_BY_THE_END = {"convergence": ("late",), "log": ("lost-entry",), "queue": ("lost",)}
"""These rest on all final requests together, and need not cite any.  So may each anomaly of a user's checker."""
LONG_STILL = 0.5
"""Answers have long stood still if they did not change for this share of the wait."""
WHERE = "`deadline_s` in the subject file (if your own campaign sets it in [cluster]: there, and run it again)"
AFTER_A_MOVE = (
    "a node has got a new address; if the nodes tell each other their addresses, let them tell node.name in place of "
    "node.ip"
)


def deadline_notes(evidence: Evidence, results: Sequence[CheckResult]) -> list[str]:
    """Return a note if a longer wait after the heal could have changed an anomaly, and one if a node has moved."""
    anomalies = [(found.checker, anomaly) for found in results for anomaly in found.anomalies]
    if not anomalies or (due := _due(evidence)) is None:
        return []
    own_requests = (op for op in (*evidence.operations, *evidence.recovery) if not op.invoke.by_client)
    late = [op for op in own_requests if op.start_ns >= due]
    late_lines = {op.number: op for op in late}
    shown_by: dict[str, list[Operation]] = {}
    for checker, anomaly in anomalies:
        requests: list[Operation] = []
        name = RENAMED.get((checker, anomaly.name), anomaly.name)
        if name in SHOWN_BY_THE_END.get(checker, ()) or ":" in checker:
            requests = [op for op in late if op.final]
        elif name in SHOWN_BY_AN_ANSWER.get(checker, ()) and not counts_too_much(anomaly, evidence):
            requests = [late_lines[line] for line in anomaly.events if line in late_lines]
        if requests:
            shown_by.setdefault(f"{checker}/{anomaly.name}", requests)
    if not shown_by:
        return []
    notes = [_note(evidence, shown_by)]
    if any("addresses" in event.evidence for _, event in evidence.faults):
        notes.append(AFTER_A_MOVE)
    return notes


def _note(evidence: Evidence, shown_by: dict[str, list[Operation]]) -> str:
    """Say what the wait has shown.  `shown_by` has the late requests that show each anomaly."""
    healed = _began(evidence, "heal")
    waited_ns = min(max(op.start_ns for op in requests) for requests in shown_by.values()) - healed
    found = f"{_named(list(shown_by))} found {waited_ns / 1e9:.1f} s after the heal"
    if "convergence/late" in shown_by:
        return f"{found}; the nodes did become equal, so if the system is that slow by design, raise {WHERE}"
    only_if = f"only if the system retries later than that by design, raise {WHERE}"
    last_reads = {(op.node, op.object): op for requests in shown_by.values() for op in requests}
    answered: dict[tuple[int, str], list[Operation]] = {key: [] for key in last_reads}
    for op in evidence.operations:
        if op.ok and (op.node, op.object) in answered:
            answered[op.node, op.object].append(op)
    stillness = [_unchanged_ns(evidence, read, answered[key], healed) for key, read in last_reads.items()]
    known = [still_ns for still_ns in stillness if still_ns is not None]
    if known and min(known) < LONG_STILL * waited_ns:
        changed = f"an answer had still changed {min(known) / 1e9:.1f} s before"
        return f"{found}, and {changed}; if the system needs longer to recover, raise {WHERE}"
    if len(known) == len(stillness):
        still = f"the answers had not changed for {min(known) / 1e9:.1f} s"
        return f"{found}, and {still}, so waiting is unlikely to help; {only_if}"
    return f"{found}, when the time to recover was over; {only_if}"


def _named(anomalies: list[str]) -> str:
    """Return the beginning of a sentence, such as "the anomalies diverged and lost-write were"."""
    if "durability/lost-write" in anomalies:  # `set_full` calls the same elements `lost`
        anomalies = [anomaly for anomaly in anomalies if anomaly != "set_full/lost"]
    *others, last = dict.fromkeys(anomaly.rpartition("/")[2] for anomaly in anomalies)
    return f"the anomalies {', '.join(others)} and {last} were" if others else f"the anomaly {last} was"


def _unchanged_ns(evidence: Evidence, read: Operation, answered: list[Operation], healed: int) -> int | None:
    """Return for how long the node had given the answer of `read`.  `answered` has its ok operations on the object.

    Return None if the history cannot tell: the read failed, or the node was not asked during most of the wait.
    """
    alike = [op for op in answered if op.number <= read.number and (op.action, op.value) == (read.action, read.value)]
    polls = [op for op in alike if op.start_ns >= healed]
    if not read.ok or not polls or read.start_ns - polls[0].start_ns < LONG_STILL * (read.start_ns - healed):
        return None
    if read.action == "read" and read.object in evidence.writes:
        state = SetState()  # a history has each read of a set as a change against the read before
        try:
            changes = [(op, state.follow(op)) for op in alike]
        except HistoryError:
            return None
        changed = [op for op, change in changes if change.add or change.drop]
    else:
        changed = [op for before, op in pairwise(polls) if op.result != before.result]
    return read.start_ns - max(op.start_ns for op in [polls[0], *changed])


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


def counts_too_much(anomaly: Anomaly, evidence: Evidence) -> bool:
    """Only a decrement that is still under way could mend a counter that is too high."""
    if "bounds" not in anomaly.data or anomaly.data["value"] <= anomaly.data["bounds"][1]:
        return False
    return not any(op.action == "decrement" for op in evidence.ops(object=anomaly.data["object"]))


def deadline_advice(needed_ns: int) -> str:
    """Return a clause with the `deadline_s` that would allow this delay."""
    if needed_ns > DEADLINE_S_MAX * 1e9:
        return f"no deadline_s allows that, because its limit is {DEADLINE_S_MAX}"
    return f"deadline_s = {advised_deadline_s(needed_ns)} would allow that"


def advised_deadline_s(needed_ns: int) -> int:
    return min(10 * ceil(MARGIN * needed_ns / 1e10), DEADLINE_S_MAX)
