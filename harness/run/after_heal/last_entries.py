"""Asks for the last entry of each log by a poll, after the final reads have shown that entry.

A poll may be stale, so an empty one proves nothing during the load.  But after the heal, a node must deliver within the
deadline what its own read has.  `checkers.values.log` judges the answers.
"""

from __future__ import annotations

from checkers.evidence.evidence import Evidence
from harness.backends.backend import Backend, Op
from harness.plan.custom import workload_of
from harness.run.after_heal.observer import Observer
from harness.run.tasks import sleep


async def poll_last_entries(observer: Observer, backend: Backend) -> None:
    """Send the request of each workload's `after_final_read` to the nodes that have answered a final read."""
    entries = [entry for entry in observer.plan.objects if workload_of(entry).after_final_read]
    if not entries:
        return
    evidence = Evidence(observer.recorder.history)
    for entry in entries:
        request_after = workload_of(entry).after_final_read
        assert request_after is not None
        finals = {op.node: op.result for op in evidence.ops(object=entry.name, outcome="ok") if op.final}
        for node, result in finals.items():
            if request := request_after(result):
                await _ask_until_not_empty(observer, backend, node, Op(entry.name, entry.type, *request))


async def _ask_until_not_empty(observer: Observer, backend: Backend, node: int, op: Op) -> None:
    """The last request begins a whole deadline after the first answer.  An error or a refusal ends the wait."""
    empty = workload_of(observer.recorder.objects[op.object]).empty
    answer = (await observer.survey([node], op))[node]
    until = backend.now() + observer.deadline_ns
    is_late = False
    while answer.outcome == "ok" and answer.value == empty and not is_late:
        await sleep(backend, observer.poll_ns)
        is_late = backend.now() >= until
        answer = (await observer.survey([node], op))[node]
