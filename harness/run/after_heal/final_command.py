"""The end of a run of test commands: the last drivers end, the nodes become ready, and the final command runs."""

from __future__ import annotations

from checkers.history import Complete
from harness.backends.backend import Backend, Op
from harness.run.after_heal.observer import Observer
from harness.run.tasks import sleep
from harness.subjects.adapter.adapter import READY


async def run_final_command(observer: Observer, backend: Backend) -> None:
    """Call this after the heal, when no driver runs any more."""
    plan = observer.plan
    if plan.commands is None:
        return
    events = observer.recorder.history.events
    interrupted = any(isinstance(event, Complete) and event.outcome == "info" for event in events)
    command = plan.commands.after_interruption if interrupted else plan.commands.final
    if command is None:
        return
    await _await_ready_nodes(observer, backend)
    op = Op(command.template, plan.objects[0].type, command.name)
    await observer.survey([command.node], op, final=True, writes=True)


async def _await_ready_nodes(observer: Observer, backend: Backend) -> None:
    """Wait at most until the deadline.  The final command then shows what a node that is still down does to clients."""
    until = backend.now() + observer.deadline_ns
    waiting = list(range(observer.plan.cluster.nodes))
    while backend.now() < until:
        answers = await observer.survey(waiting, Op("", "", READY), recorded=False)
        waiting = [node for node in waiting if answers[node].value is not True]
        if not waiting:
            return
        await sleep(backend, observer.poll_ns)
