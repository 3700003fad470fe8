"""Runs a plan in the simulator up to one moment, and looks into its nodes there."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

import msgspec

from checkers.history import History, NodeEvent
from harness.backends.registry import BACKENDS
from harness.backends.simulator.backend import SimulatorBackend
from harness.backends.simulator.forked.proxy import ForkedBackend
from harness.backends.simulator.view import Look, View
from harness.backends.support import possible
from harness.fit.fit import RunTarget
from harness.fit.runnable.abilities import skipped_faults, without_skipped
from harness.fit.runnable.obstacles import fault_obstacles
from harness.plan.plan import Plan
from harness.run.execution import import_code
from harness.run.forked import run_plan
from harness.run.records.header import header_for
from harness.run.records.recorder import HistoryFull, Recorder
from harness.support.errors import LOG_FOLLOWS, FailedStart, HostError, RunBroken


class Inspection(NamedTuple):
    """`view` is None if the run has ended before that moment.  `problem` then says why, unless it was simply over."""

    history: History
    view: View | None
    ended_ns: int
    trace_hash: str
    problem: str = ""


class _Stop(Exception):
    pass


def inspect_run(plan: Plan, where: RunTarget, look: Look, *, goes_on: bool = False) -> Inspection:
    """Run `plan` until the time of `look`, or with `goes_on` to its end.  No checker judges it.  Raises BadInput."""
    assert not (goes_on and look.asks_runtimes)
    backend, subject = where.backend, where.subject
    import_code(plan, subject)
    skips = skipped_faults(plan, backend, subject)
    runnable = without_skipped(plan, skips)
    cluster = BACKENDS[backend].make(runnable, subject, None)
    assert isinstance(cluster, SimulatorBackend | ForkedBackend)
    capabilities = possible(BACKENDS[backend].support(plan, subject))
    recorder = Recorder(header_for(plan, cluster, capabilities, msgspec.to_builtins(plan), subject))
    views: list[View] = []

    def seen(view: View) -> None:
        views.append(view)
        if not goes_on:
            raise _Stop

    cluster.look_at(look, seen)
    problem = ""
    try:
        run_plan(runnable, cluster, recorder, obstacles_to=partial(fault_obstacles, plan, backend, subject))
    except _Stop:
        return Inspection(recorder.history, views[0], look.at_ns, views[0].trace_hash)
    except (FailedStart, HistoryFull, RunBroken) as error:
        problem = str(error).removesuffix(LOG_FOLLOWS)
    except HostError as error:
        raise error.as_bad_input(plan.campaign, backend) from None
    return Inspection(recorder.history, views[0] if views else None, cluster.now(), cluster.trace_hash(), problem)


def set_up_ns(plan: Plan, where: RunTarget) -> int:
    """Return how long before the load the nodes start, or how long before the failure of their start.

    Only a run can tell that, because the set-up lasts until all nodes are ready.
    """
    with TemporaryDirectory(prefix="knhk-look-") as folder:
        history = inspect_run(plan, where, Look(0, Path(folder))).history
    return -min((event.monotonic for event in history.events if isinstance(event, NodeEvent)), default=0)
