"""Decides whether equal reads after the heal still lack an acknowledged write.

Nodes that read from one store are equal at once, while an outbox, a work queue or a write-behind cache still holds
writes.  A type that promises only convergence has until the deadline to show them.

The checkers know best which writes a read must show.  So they judge the newest reads as if these were the final ones.
If they find no anomaly, a longer wait could gain nothing.  The history itself is not changed.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from msgspec.structs import replace

from checkers import compose
from checkers.history import FIRST_LINE, Header, History, Invoke, ObjectEntry
from checkers.types import type_named
from checkers.values import last_writes
from harness.plan.custom import checkers_named, workload_of
from harness.support.named import is_reference


def lacks_writes(history: History, newest_from: int) -> bool:
    """Whether the checkers object to the newest reads, which are the events from the index `newest_from` on."""
    header = history.header
    names = judges_of(header, filter(_may_lag, header.objects))
    if not names:
        return False
    newest = history.events[newest_from:]
    as_final = [replace(event, final=True) if isinstance(event, Invoke) else event for event in newest]
    supposed = History(header, [*history.events[:newest_from], *as_final])
    verdict = compose.check(supposed, names=names, custom=checkers_named(names))
    anomalies = [(found.checker, anomaly) for found in verdict.results for anomaly in found.anomalies]
    # Time repairs no anomaly of earlier reads.  But a user's checker need not cite the read that lacks a write.
    first_line = FIRST_LINE + newest_from
    return any(is_reference(checker) or max(anomaly.events, default=0) >= first_line for checker, anomaly in anomalies)


def judges_of(header: Header, entries: Iterable[ObjectEntry]) -> list[str]:
    """Return the checks of a run that may compare the final reads of these objects with their writes."""
    judges = {name for entry in entries for name in _judges(entry)}
    return [check.name for check in header.checks if check.name in judges]


def _may_lag(entry: ObjectEntry) -> bool:
    """Whether stale reads are allowed, and the wait for equal nodes makes all of the object's final reads."""
    all_compared = bool(entry.compared) and entry.compared == entry.finals
    return all_compared and not workload_of(entry).linearizable


def _judges(entry: ObjectEntry) -> Collection[str]:
    return {*type_named(entry.type).judged_by, last_writes.NAME, entry.workload, entry.checker}
