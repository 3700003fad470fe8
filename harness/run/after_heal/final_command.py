"""Runs the final test command, for a subject whose load consists of the user's own commands.

During the load, such a plan runs *driver* commands, which exercise the system.  After the heal, when the last driver
has ended, the runner calls `run_final_command`.  It waits until the nodes are ready, and then runs the one command that
checks the final state.  The plan names one command for a run in which all drivers ran to their end, and one for a run
in which a driver was interrupted.
"""

from __future__ import annotations

from checkers.history import Complete
from harness.backends.backend import Backend, Op
from harness.run.after_heal.observer import Observer
from harness.run.tasks import sleep
from harness.subjects.adapter.adapter import READY


async def run_final_command(observer: Observer, backend: Backend) -> None:
    """Run the plan's final command, if it has one, and record its result.  No driver may still be running."""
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
    """Wait until all nodes are ready, but at most for the deadline.

    A node that is still down is no error here.  The final command then shows what that means for clients.
    """
    until = backend.now() + observer.deadline_ns
    waiting = list(range(observer.plan.cluster.nodes))
    while backend.now() < until:
        answers = await observer.survey(waiting, Op("", "", READY), recorded=False)
        waiting = [node for node in waiting if answers[node].value is not True]
        if not waiting:
            return
        await sleep(backend, observer.poll_ns)
