"""Runs a plan's `Runner` in the right process.  `execute` calls `run_plan` for each run.

Usually the runner works in the harness's process.  But a `ForkedBackend` simulates its nodes in a child process, and
each call between the runner and the nodes would cross a pipe.  So the runner moves to that child.  It sends each
recorded event back to the parent, and asks the parent to show progress and to say whether a fault is possible.

The runner stays in the parent if the plan has a workload or a fault that a user has written.  That code may exist only
in the parent.  And if the child imported it, the simulated nodes would share each module that it imports.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, get_args

from msgspec.structs import astuple

from checkers.history import Event, Header, History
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
_EVENT_TYPES = get_args(Event)
"""The child sends an event as (index of its type in this tuple, its fields). pickle handles that five times faster than
a struct.
"""


def run_plan(
    plan: Plan,
    backend: Backend,
    recorder: Recorder,
    *,
    obstacles_to: FaultObstacles,
    progress: Callable[[float], None] | None = None,
    title: str = "",
) -> None:
    """Run `plan` on `backend` to its end, and record the events in `recorder`.

    `obstacles_to` and `progress` are passed to the `Runner`.  `title` is a prefix for the progress line, which names
    the current stage of the run.
    """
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

    def record_event(row: tuple[int, tuple[Any, ...]]) -> int:
        """Record an event that the child has sent, and return its time."""
        type_index, values = row
        event_type = _EVENT_TYPES[type_index]
        event: Event = event_type(**dict(zip(event_type.__struct_fields__, values, strict=True)))
        recorder.append(event)
        return event.t

    parent_calls: dict[str, Any] = {"progress": progress, "obstacles_to": obstacles_to}
    backend.carry_out(
        partial(_run_in_child, recorder.history, progress is not None),
        imports=[__name__, type(observation_named(plan.adapter)).__module__],
        take=record_event,
        answer=lambda name, argument: parent_calls[name](argument),
    )


def _has_code_of_user(plan: Plan) -> bool:
    """Return whether the plan has a workload or a fault that is imported from a user's module."""
    has_custom_workload = any(entry.imported for entry in plan.objects)
    has_custom_fault = any(isinstance(planned.fault, Custom) for planned in plan.faults)
    return has_custom_workload or has_custom_fault


class _ForwardingRecorder(Recorder):
    """The child's recorder.  It sends each new event to the parent, and keeps a copy for the runner to read."""

    def __init__(self, history_so_far: History, forward: Callable[[object], None]) -> None:
        super().__init__(history_so_far.header)
        self.history.events.extend(history_so_far.events)
        self._forward = forward

    def _secrets_of(self, header: Header) -> None:
        """The parent redacts."""

    def append(self, event: Event) -> None:
        # Forward first, so that it is the parent that raises HistoryFull and reports it.
        self._forward((_EVENT_TYPES.index(type(event)), astuple(event)))
        super().append(event)


def _run_in_child(history_so_far: History, shows_progress: bool, remote: Remote) -> None:
    """Run the plan in the child process.  `remote` is the backend there, and `remote.ask` calls the parent."""
    progress = partial(remote.ask, "progress") if shows_progress else None
    recorder = _ForwardingRecorder(history_so_far, remote.append)
    Runner(remote.plan, remote, recorder, progress=progress, obstacles_to=partial(remote.ask, "obstacles_to")).run()
