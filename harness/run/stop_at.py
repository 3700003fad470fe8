"""Runs a plan in the simulator up to a given time, and captures the state of its nodes there, for `knhk replay --at`.

The caller describes the request in a `Look`: the time, and a folder for copies of the nodes' disks.  The simulator
answers with a `View`: each node's files, and what its threads wait for.  The run is set up as in `execute`, so it takes
the same course, but it is neither checked nor stored.
"""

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
from harness.support import confined
from harness.support.errors import LOG_FOLLOWS, FailedStart, HostError, RunBroken
from harness.support.redaction import known_secrets, redacted_prints


class Inspection(NamedTuple):
    """The result of `inspect_run`.  `ended_ns` and `trace_hash` describe the run at the time when it stopped.

    `view` is None if the run ended before the requested time.  If an error ended it, `problem` has the message.
    """

    history: History
    view: View | None
    ended_ns: int
    trace_hash: str
    problem: str = ""


class _Stop(Exception):
    """Raised inside the simulator's callback, to end the run once the view has been taken."""


def inspect_run(plan: Plan, where: RunTarget, look: Look, *, goes_on: bool = False) -> Inspection:
    """Run `plan` until the time of `look`, and return the view of the nodes.  Raises BadInput.

    With `goes_on`, the run then continues to its end.  That is impossible if `look` asks the runtimes for their stacks,
    which disturbs the programs.
    """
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

    def on_view(view: View) -> None:
        secrets = known_secrets()
        for file in confined.files(look.folder):
            secrets.in_file(look.folder / file)
        views.append(secrets.in_data(view))
        if not goes_on:
            raise _Stop

    cluster.look_at(look, on_view)
    problem = ""
    try:
        with redacted_prints():
            run_plan(runnable, cluster, recorder, obstacles_to=partial(fault_obstacles, plan, backend, subject))
    except _Stop:
        return Inspection(recorder.history, views[0], look.at_ns, views[0].trace_hash)
    except (FailedStart, HistoryFull, RunBroken) as error:
        problem = str(error).removesuffix(LOG_FOLLOWS)
    except HostError as error:
        raise error.as_bad_input(plan.campaign, backend) from None
    return Inspection(recorder.history, views[0] if views else None, cluster.now(), cluster.trace_hash(), problem)


def set_up_ns(plan: Plan, where: RunTarget) -> int:
    """Return how long the nodes' start-up takes: until the load begins, or until the start fails.

    This runs the start of the plan, because the start-up lasts until all nodes are ready, and only a run can tell when
    that is.
    """
    with TemporaryDirectory(prefix="knhk-look-") as folder:
        history = inspect_run(plan, where, Look(0, Path(folder))).history
    # The nodes' monotonic clock is 0 when the load begins, so the events of the start-up have negative times.
    return -min((event.monotonic for event in history.events if isinstance(event, NodeEvent)), default=0)
