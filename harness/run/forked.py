"""Runs a plan where its nodes are.  If the simulator has a process of its own, the runner moves there.

A user's workload or fault keeps the runner here.  Its code may exist only in this process, and the nodes would share
each module that it imports there.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, get_args

from msgspec.structs import astuple

from checkers.history import Event, History
from faults.kinds.custom import Custom
from harness.backends.backend import Backend
from harness.backends.simulator.forked.proxy import ForkedBackend
from harness.plan.observation import observation_named
from harness.plan.plan import Plan
from harness.run.faults.nemesis import FaultObstacles
from harness.run.records.recorder import Recorder
from harness.run.runner import Runner
from harness.support.activity import doing

if TYPE_CHECKING:
    from harness.backends.simulator.forked.remote import Remote

_STAGES_AFTER_LOAD = {
    "heal": "lifting the faults",
    "quiesce": "waiting for the nodes to recover",
    "final": "the final reads and writes",
    "done": "stopping the nodes",
}
"""What the progress line says during each phase that follows the load."""
_KINDS = get_args(Event)
"""An event travels as (its place here, its fields), which pickle handles five times faster than a struct."""


def run_plan(
    plan: Plan,
    backend: Backend,
    recorder: Recorder,
    *,
    obstacles_to: FaultObstacles,
    progress: Callable[[float], None] | None = None,
    title: str = "",
) -> None:
    """Do what `Runner.run` does.  `title` stands before the stage of the run in the lines of progress."""
    with doing(lambda: title + _describe_stage(recorder, plan.load_ns)):
        _run_plan(plan, backend, recorder, obstacles_to, progress)


def _describe_stage(recorder: Recorder, load_ns: int) -> str:
    """Return how far the run has come, for the progress line."""
    phase = recorder.last_phase
    if phase is None:
        return "starting the nodes"
    if phase.phase != "load":
        return _STAGES_AFTER_LOAD[phase.phase]
    elapsed_ns = recorder.history.events[-1].t - phase.t
    share_done = elapsed_ns / max(load_ns, 1)
    return f"the load, {min(max(share_done, 0), 1):.0%} done"


def _run_plan(
    plan: Plan,
    backend: Backend,
    recorder: Recorder,
    obstacles_to: FaultObstacles,
    progress: Callable[[float], None] | None,
) -> None:
    if not isinstance(backend, ForkedBackend) or _has_code_of_user(plan):
        Runner(plan, backend, recorder, progress=progress, obstacles_to=obstacles_to).run()
        return

    def take(row: tuple[int, tuple[Any, ...]]) -> int:
        kind = _KINDS[row[0]]
        event: Event = kind(**dict(zip(kind.__struct_fields__, row[1], strict=True)))
        recorder.append(event)
        return event.t

    helpers: dict[str, Any] = {"progress": progress, "obstacles_to": obstacles_to}
    backend.carry_out(
        partial(_run_there, recorder.history, progress is not None),
        imports=[__name__, type(observation_named(plan.adapter)).__module__],
        take=take,
        answer=lambda name, argument: helpers[name](argument),
    )


def _has_code_of_user(plan: Plan) -> bool:
    workloads = any(entry.imported for entry in plan.objects)
    return workloads or any(isinstance(planned.fault, Custom) for planned in plan.faults)


class _Forwarder(Recorder):
    """Gives each new event to the harness.  The runner also reads the history, so this recorder keeps it, too."""

    def __init__(self, begun: History, forward: Callable[[object], None]) -> None:
        super().__init__(begun.header)
        self.history.events.extend(begun.events)
        self._forward = forward

    def append(self, event: Event) -> None:
        self._forward((_KINDS.index(type(event)), astuple(event)))  # first, so the harness reports a full history
        super().append(event)


def _run_there(begun: History, shows_progress: bool, remote: Remote) -> None:
    progress = partial(remote.ask, "progress") if shows_progress else None
    recorder = _Forwarder(begun, remote.append)
    Runner(remote.plan, remote, recorder, progress=progress, obstacles_to=partial(remote.ask, "obstacles_to")).run()
