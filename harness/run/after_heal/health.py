"""Keeps a run going until each core node reports that it is healthy, or its time for that is over.

Nodes of the reference mesh with a quorum report their health in `state` events, and `checkers.partition` checks that
they recover in time after the heal.  But a node may notice a partition only when it is already over.  If the run ended
right then, the checker could not judge that node's recovery.  So the runner calls `await_health` near the end of each
run.
"""

from __future__ import annotations

from collections.abc import Collection

from checkers.history import History, NodeEvent
from harness.backends.backend import Clock
from harness.run.after_heal.observer import POLL_NS, Observer
from harness.run.tasks import sleep


async def await_health(observer: Observer, clock: Clock, *, healed_at: int) -> None:
    """Wait until each core node reports that it is healthy.

    The limit is the recovery time, counted from the heal or from the latest unhealthy report, whichever is later.
    """
    history = observer.recorder.history
    quorum = history.header.quorum
    if quorum is None:  # only nodes with a quorum report their health
        return
    reports = _unhealthy_reports(history, observer.core)
    if not reports:
        return
    until = max(healed_at, *(report.t for report in reports)) + quorum.recovery_ns
    while clock.now() <= until and _unhealthy_reports(history, observer.core):
        await sleep(clock, POLL_NS)


def _unhealthy_reports(history: History, nodes: Collection[int]) -> list[NodeEvent]:
    """Return the latest `state` event of each of `nodes` whose latest state is not "healthy"."""
    reports = (event for event in history.events if isinstance(event, NodeEvent) and event.name == "state")
    last = {report.node: report for report in reports if report.node in nodes}
    return [report for report in last.values() if report.data.get("to") != "healthy"]
