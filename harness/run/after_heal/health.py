"""Keeps a run going until each core node calls itself healthy, or had to.

A node may notice a partition only after the heal.  If the run ended right then, `checkers.partition` could not judge
its recovery.
"""

from __future__ import annotations

from collections.abc import Collection

from checkers.history import History, NodeEvent
from harness.backends.backend import Clock
from harness.run.after_heal.observer import POLL_NS, Observer
from harness.run.tasks import sleep


async def await_health(observer: Observer, clock: Clock, *, healed_at: int) -> None:
    """Only the nodes of a roster report their health."""
    history = observer.recorder.history
    quorum = history.header.quorum
    if quorum is None or not observer.plan.machines.corrections_0_4:
        return
    reports = _unhealthy(history, observer.core)
    if not reports:
        return
    until = max(healed_at, *(report.t for report in reports)) + quorum.recovery_ns
    while clock.now() <= until and _unhealthy(history, observer.core):
        await sleep(clock, POLL_NS)


def _unhealthy(history: History, nodes: Collection[int]) -> list[NodeEvent]:
    """Return the last report of each of `nodes` that does not call itself healthy."""
    reports = (event for event in history.events if isinstance(event, NodeEvent) and event.name == "state")
    last = {report.node: report for report in reports if report.node in nodes}
    return [report for report in last.values() if report.data.get("to") != "healthy"]
