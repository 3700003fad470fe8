"""Empties an object after the heal, by repeating its final action until each node returns None.

Only one request is in flight, because rival requests time out more often, and each timeout may hide a loss.

The drain comes at the deadline, because a broker may hold a message back for a while, or deliver it again.  If repeats
are allowed, only the first reason is left.  `drain_early` then ends the wait as soon as none can be lost.  A dequeue
from a cluster that still recovers could time out, and so excuse a loss.  An enqueue that times out excuses nothing.  So
the early drain begins only when the nodes have taken a new message, and it ends for good at its first timeout.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import count
from typing import Protocol

from checkers.evidence.evidence import Evidence
from checkers.history import Invoke, ObjectEntry
from checkers.queue.runs import is_accounted_for, is_drained
from harness.backends.backend import Answer, Backend, Op
from harness.plan.custom import workload_of
from harness.run.records.recorder import Recorder
from harness.run.tasks import Future, sleep

FIRST_PROBE = 800_000_000
"""The first message that tests whether a node serves.  Neither the load nor the last writes use such numbers."""
PAUSES_IN_DEADLINE = 20


class Surveyor(Protocol):
    """What a drain needs of the observer, which sends its requests and records them."""

    recorder: Recorder
    deadline_ns: int

    @property
    def poll_ns(self) -> int: ...

    @property
    def core(self) -> tuple[int, ...]: ...

    def survey(
        self, nodes: Sequence[int], op: Op, *, final: bool = False, writes: bool = False
    ) -> Future[dict[int, Answer]]: ...


async def drain(observer: Surveyor, backend: Backend, op: Op, load: Evidence) -> None:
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


async def drain_early(observer: Surveyor, backend: Backend, queues: Sequence[ObjectEntry], *, until: int) -> bool:
    """Take messages before the time `until`.  Return whether each acknowledged one is accounted for."""
    load = Evidence(observer.recorder.history)
    pause_ns = max(observer.poll_ns, observer.deadline_ns // PAUSES_IN_DEADLINE)
    for queue in queues:
        if not await _await_service(observer, backend, queue, load, until=until):
            return False
    while backend.now() < until:
        for queue in queues:
            if not await _take_ready(observer, backend, queue, until=until):
                return False
        taken = Evidence(observer.recorder.history)
        if all(is_accounted_for(taken, queue.name) for queue in queues):
            return True
        await sleep(backend, max(0, min(pause_ns, until - backend.now())))
    return False


async def _await_service(
    observer: Surveyor, backend: Backend, queue: ObjectEntry, load: Evidence, *, until: int
) -> bool:
    """Enqueue until each node that serves has acknowledged a message.  Return False if the time is over first."""
    numbers = count(FIRST_PROBE)
    serving: set[int] = set()
    while backend.now() < until:
        for node in sorted(set(observer.core) - serving):
            probe = Op(queue.name, queue.type, *workload_of(queue).new_write(next(numbers)))
            if (await observer.survey([node], probe, writes=True))[node].outcome == "ok":
                serving.add(node)
        if is_drained(load, queue.type, serving):
            return True
        await sleep(backend, observer.poll_ns)
    return False


async def _take_ready(observer: Surveyor, backend: Backend, queue: ObjectEntry, *, until: int) -> bool:
    """Dequeue on each node until it has nothing new.  Return False if the outcome of a dequeue is unknown."""
    dequeue = Op(queue.name, queue.type, queue.finals[0].action, queue.finals[0].value)
    most = sum(isinstance(event, Invoke) for event in observer.recorder.history.events)
    seen: set[str] = set()
    for node in observer.core:
        while backend.now() < until:
            answer = (await observer.survey([node], dequeue, writes=True))[node]
            if answer.outcome == "info" or len(seen) > most:  # the second is a queue that invents messages
                return False
            if answer.outcome == "fail" or answer.value is None or repr(answer.value) in seen:
                break
            seen.add(repr(answer.value))
    return True
