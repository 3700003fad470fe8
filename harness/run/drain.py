"""Empties an object after the heal, by repeating its final action until each node returns None.

Only one request is in flight, because rival requests time out more often, and each time-out may hide a loss.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from checkers.evidence.evidence import Evidence
from checkers.queue.runs import is_drained
from harness.backends.backend import Backend, Op
from harness.run.tasks import sleep

if TYPE_CHECKING:
    from harness.run.observer import Observer


async def drain(observer: Observer, backend: Backend, op: Op, load: Evidence) -> None:
    """Give up after a deadline without a new result.  The load cannot have left more results than it had operations."""
    most = sum(map(len, load.on(op.object)))
    seen: set[str] = set()
    empty: set[int] = set()
    until = backend.now() + observer.deadline_ns
    while True:
        for node in observer.core:
            while node not in empty:
                answer = (await observer.survey([node], op, final=True, writes=True))[node]
                if answer.outcome != "ok":
                    break
                if answer.value is None:
                    empty.add(node)
                    break
                empty.clear()
                if repr(answer.value) in seen or len(seen) > most:
                    break
                seen.add(repr(answer.value))
                until = backend.now() + observer.deadline_ns
        if is_drained(load, op.type, empty) or backend.now() >= until:
            return
        await sleep(backend, observer.poll_ns)
