"""Tells the observer whether nodes that agree after the heal still lack an acknowledged write.

Equal reads do not prove that a system has caught up.  Nodes that read from one database are equal at once, while an
outbox, a work queue or a write-behind cache still holds writes.  An object that promises only eventual consistency has
until the deadline to show them, so the observer must keep waiting.

The checkers know best which writes a read must show.  So this module runs them on a copy of the history, in which the
latest reads are marked as final.  If they find no anomaly in those reads, a longer wait would gain nothing.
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
    """Return whether the checkers would reject the latest reads: the events from the index `newest_from` on."""
    header = history.header
    names = checks_for(header, filter(_may_lag, header.objects))
    if not names:
        return False
    newest = history.events[newest_from:]
    as_final = [replace(event, final=True) if isinstance(event, Invoke) else event for event in newest]
    trial_history = History(header, [*history.events[:newest_from], *as_final])
    verdict = compose.check(trial_history, names=names, custom=checkers_named(names))
    anomalies = [(result.checker, anomaly) for result in verdict.results for anomaly in result.anomalies]
    # Only an anomaly that cites one of the latest reads counts, because waiting cannot undo an earlier one.  But each
    # anomaly of a user's checker (`is_reference`) counts, since it need not cite the read that lacks the write.
    first_line = FIRST_LINE + newest_from
    return any(is_reference(checker) or max(anomaly.events, default=0) >= first_line for checker, anomaly in anomalies)


def checks_for(header: Header, entries: Iterable[ObjectEntry]) -> list[str]:
    """Return the names of the run's checks that may compare the final reads of these objects with their writes."""
    names = {name for entry in entries for name in _checker_names(entry)}
    return [check.name for check in header.checks if check.name in names]


def _may_lag(entry: ObjectEntry) -> bool:
    """Return whether the object allows stale reads, and the observer's polls include all of its final reads."""
    # `finals` are all requests that the object gets at the end.  `compared` are those that the observer also polls.
    all_compared = bool(entry.compared) and entry.compared == entry.finals
    return all_compared and not workload_of(entry).linearizable


def _checker_names(entry: ObjectEntry) -> Collection[str]:
    """Return each name that a checker of this object may have.  Not all of them need be checks of the run."""
    return {*type_named(entry.type).judged_by, last_writes.NAME, entry.workload, entry.checker}
