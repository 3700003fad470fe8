"""Tells a write that is lost from one that is late, and from a system that is stuck.  This holds for any type.

If the final reads of a simulated run lack a write, the harness repeats them for a long time
(`harness.run.after_heal.long_wait`).  The checker that has found the loss then judges the history again, with the last
of these reads as the final ones.

    `late`    the checker no longer finds a loss.  The anomaly names the `deadline_s` that would allow the delay
    `stuck`   the loss stays, and no node shows any of the new writes of `recovery`.  This needs no long wait

An element of a set is not `stuck` if the final reads show one that was added after it: the system still worked then.
A system can also stop after its last job, and so lose nothing.  Then only `recovery` has an anomaly to call `stuck`.
Any other loss keeps the name that its checker has given it.  An invalid result never becomes valid here.

Cannot see: a write that comes after the wait; whether a user's workload is stuck, because only its checker can tell
what a read must show.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Any, NamedTuple

from msgspec.structs import replace

from checkers.deadline import WHERE, advised_deadline_s, counts_too_much, deadline_advice
from checkers.evidence.differences import canonical
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import Span
from checkers.history import FIRST_LINE, RECOVERY, History
from checkers.service import recovery
from checkers.service.new_writes import Lag, is_read, lags
from checkers.verdict import Anomaly, CheckResult

LATE, STUCK = "late", "stuck"
LONG_WAIT = "long-wait"
"""The event that ends a long wait.  Its data has `out_of_work`: whether the limit of work has ended the wait."""
LOSSES = {
    "counter": ("out-of-bounds",),
    "durability": ("lost-write", "lost-remove"),
    "job-queue": ("lost-job",),
    "last_writes": ("unexplained-read",),
    "owned_keys": ("missing-key", "stale-key", "undeleted-key"),
    "set_full": ("lost",),
    "transactions": ("lost-write",),
}
"""A write that arrives later mends these anomalies, if they cite a final read."""
UNCITED_LOSSES = {"log": ("lost-entry",), "queue": ("lost",)}
"""These need not cite a final read.  Neither need the anomalies of a user's checker, each of which may be a loss."""

Judge = Callable[[History, str], CheckResult]
"""Gives a history to the checker with this name."""


class Judged(NamedTuple):
    results: list[CheckResult]
    notes: list[str]


def with_late_and_stuck(history: History, evidence: Evidence, results: list[CheckResult], judge: Judge) -> Judged:
    """Return the results with their losses told apart.  A plan without `long_wait` keeps its verdict."""
    if not evidence.recovery or not (history.header.plan.get("recovery") or {}).get("long_wait"):
        return Judged(results, [])
    arrived_ns = _last_change_ns(evidence)
    told_apart = []
    for found in results:
        if arrived_ns is not None and losses(found, evidence):
            found = _after_the_wait(found, judge(with_last_reads(history), found.checker), evidence, arrived_ns)
        if arrived_ns is None and found.checker == recovery.NAME:  # a system that was late may be late again
            found = _with_stuck_recovery(found, evidence)
        told_apart.append(found)
    notes = _notes(evidence, told_apart, arrived_ns)
    return Judged([_with_stuck(found, evidence) for found in told_apart], notes)


def losses(found: CheckResult, evidence: Evidence) -> list[Anomaly]:
    """Return the anomalies that a write could mend if it arrived after the final reads."""
    if not found.anomalies:
        return []
    if ":" in found.checker:
        return [anomaly for anomaly in found.anomalies if "arrived_ns" not in anomaly.data]
    if found.checker in UNCITED_LOSSES:
        return [anomaly for anomaly in found.anomalies if anomaly.name in UNCITED_LOSSES[found.checker]]
    finals = {op.number for op in (*evidence.operations, *evidence.recovery) if op.final}
    named = (anomaly for anomaly in found.anomalies if anomaly.name in LOSSES.get(found.checker, ()))
    at_the_end = (anomaly for anomaly in named if finals.intersection(anomaly.events))
    return [anomaly for anomaly in at_the_end if not counts_too_much(anomaly, evidence)]


def with_last_reads(history: History) -> History:
    """Return the history as if its deadline had been as long as the wait.  Each event keeps its line."""
    evidence = Evidence(history)
    entries = {entry.name: entry for entry in history.header.objects}
    finals = [op for op in (*evidence.operations, *evidence.recovery) if op.final and op.object in entries]
    last = {_request(op): op for op in finals if op.ok}
    events = list(history.events)
    for op in finals:
        is_replaced = is_read(entries[op.object], op) and last.get(_request(op), op) is not op
        process = op.process.removesuffix(f".{RECOVERY}")
        events[op.invoked_at - FIRST_LINE] = replace(op.invoke, process=process, final=not is_replaced)
        if op.outcome == "info" and process != op.process:  # it would excuse a message that never came
            events[op.completed_at - FIRST_LINE] = replace(op.complete, outcome="fail")
    return History(history.header, events)


def _request(op: Operation) -> tuple[int, str, str, str]:
    return op.node, op.object, op.action, repr(op.value)


def _heal_ns(evidence: Evidence) -> int:
    """Unlike `evidence.healed`, this time does not depend on the deadline."""
    return max((event.t for _, event in evidence.phases if event.phase == "heal"), default=0)


def _last_change_ns(evidence: Evidence) -> int | None:
    """Return how long after the heal the wait last got a new answer.  None if it got none."""
    first_line = next((op.number for op in evidence.recovery if op.final), None)
    if first_line is None:
        return None
    types = {entry.name: entry.type for entry in evidence.header.objects}
    answers: dict[object, str] = {}
    changed_ns = None
    for op in evidence.ending:
        if op.final and op.ok:
            answer = canonical(op.result, types[op.object])
            if op.number >= first_line and answers.get(_request(op)) != answer:
                changed_ns = op.end_ns - _heal_ns(evidence)
            answers[_request(op)] = answer
    return changed_ns


def _after_the_wait(found: CheckResult, later: CheckResult, evidence: Evidence, arrived_ns: int) -> CheckResult:
    """`later` is the result with the last reads.  It may have new anomalies, such as a job that was then done twice."""
    missed = losses(found, evidence)
    if later.validity == "unknown":
        return found
    if losses(later, evidence):
        return later
    words = f"it had arrived {arrived_ns / 1e9:.0f} s after the heal, and {deadline_advice(arrived_ns)}"
    data = {"arrived_ns": arrived_ns, "deadline_s": advised_deadline_s(arrived_ns)}
    late = _renamed(found, missed, Anomaly(LATE, words, [], data))
    known = {anomaly.name for anomaly in late.anomalies}
    new = [anomaly for anomaly in later.anomalies if anomaly.name not in known]
    counts = later.figures.get("anomalies", {}) | late.figures["anomalies"]
    return replace(late, anomalies=[*new, *late.anomalies], figures={**later.figures, "anomalies": counts})


def _with_stuck(found: CheckResult, evidence: Evidence) -> CheckResult:
    missed = [anomaly for anomaly in losses(found, evidence) if not _is_overtaken(anomaly, evidence)]
    if not missed:
        return found
    types = {entry.name: entry.type for entry in evidence.header.objects}
    for lag in lags(evidence):
        of_its_type = [anomaly for anomaly in missed if types.get(anomaly.data.get("object", "")) == types[lag.object]]
        if of_its_type and _is_standstill(lag, evidence):
            words = f"no new {lag.write.action} took effect within {lag.waited_ns / 1e9:.0f} s either"
            found = _renamed(found, of_its_type, Anomaly(STUCK, words, [lag.write.number, lag.reads[0].number]))
    return found


def _is_overtaken(loss: Anomaly, evidence: Evidence) -> bool:
    """Whether the final reads of a set show an element whose add began after the lost write was acknowledged."""
    name = loss.data.get("object")
    if name not in evidence.objects("elements"):
        return False
    finals = (op for op in evidence.ending if op.final and op.ok and op.object == name and op.action == "read")
    shown = {element for read in finals for element in read.result}
    adds = list(evidence.ops("add", outcome="ok", object=name))
    acknowledged_at = [add.completed_at for add in adds if add.number in loss.events]
    begun_at = [add.invoked_at for add in adds if add.value in shown]
    return bool(acknowledged_at and begun_at) and max(acknowledged_at) < max(begun_at)


def _with_stuck_recovery(found: CheckResult, evidence: Evidence) -> CheckResult:
    unrecovered = [anomaly for anomaly in found.anomalies if anomaly.name == recovery.NOT_RECOVERED]
    if not unrecovered:
        return found
    unshown = {lag.write.number for lag in lags(evidence) if _is_standstill(lag, evidence)}
    stuck = [anomaly for anomaly in unrecovered if unshown.intersection(anomaly.events)]
    return _renamed(found, stuck, Anomaly(STUCK, "no node shows any of them", [])) if stuck else found


def _is_standstill(lag: Lag, evidence: Evidence) -> bool:
    if not lag.is_total or lag.waited_ns < evidence.header.deadline.total_ns:
        return False
    return evidence.starvation(Span(lag.write.end_ns, lag.reads[0].end_ns)) is None


def _renamed(found: CheckResult, chosen: list[Anomaly], new: Anomaly) -> CheckResult:
    """Give the `chosen` anomalies the name of `new`, and add its message, events and data to theirs."""
    anomalies = []
    counts: Counter[str] = Counter(found.figures.get("anomalies") or [anomaly.name for anomaly in found.anomalies])
    for anomaly in found.anomalies:
        if anomaly in chosen:
            counts[anomaly.name] -= 1
            counts[new.name] += 1
            data: dict[str, Any] = anomaly.data | new.data
            anomaly = Anomaly(new.name, f"{anomaly.message}; {new.message}", [*anomaly.events, *new.events], data)
        anomalies.append(anomaly)
    for name in {anomaly.name for anomaly in chosen} - {anomaly.name for anomaly in anomalies}:
        counts[new.name] += counts.pop(name)  # a result keeps only the first anomalies of each name
    return replace(found, anomalies=anomalies, figures={**found.figures, "anomalies": dict(counts)})


def _notes(evidence: Evidence, results: list[CheckResult], arrived_ns: int | None) -> list[str]:
    end = next(iter(evidence.told(LONG_WAIT)), None)
    if end is None:
        return []
    if any(losses(found, evidence) for found in results):
        note = f"the harness waited until {(end.event.t - _heal_ns(evidence)) / 1e9:.0f} s after the heal"
        if end.data.get("out_of_work"):
            note += ", as long as its limit of CPU time allows"
        if arrived_ns is None:
            note += "; no answer changed after the deadline"
        else:
            note += f"; other writes were only late, and had arrived after {arrived_ns / 1e9:.0f} s"
        return [f"{note}; only if the system retries even later by design, raise {WHERE}"]
    if arrived_ns is None:
        return []
    arrived = f"the missing writes were late, and had all arrived {arrived_ns / 1e9:.0f} s after the heal"
    return [f"{arrived}; {deadline_advice(arrived_ns)}. If the system is that slow by design, raise {WHERE}"]
