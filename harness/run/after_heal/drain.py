"""Empties a queue after the heal, so that the checker can tell which messages were lost.

To *drain* a queue is to dequeue on each node until all of them return None.  The observer does that as part of the
final reads.  Only one dequeue is in flight at a time.  Concurrent ones would time out more often, and a dequeue that
times out may have taken a message, so it can hide a loss.

`drain` normally runs at the deadline, for two reasons: a broker may hold a message back for a while, and it may deliver
a duplicate late.  If the subject is allowed to deliver duplicates, only the first reason remains.  `drain_early` then
starts before the deadline, and ends the wait as soon as each acknowledged message is accounted for.

An early dequeue from a cluster that is still recovering could time out, and so hide a loss.  An enqueue that times out
hides nothing.  So the early drain begins only after the nodes have accepted a new message, and it stops for good at its
first timeout.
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
"""The first of the numbers that are enqueued to test whether a node serves.  No other enqueue uses such numbers."""
PAUSES_IN_DEADLINE = 20
"""The pause between two rounds of an early drain is the deadline divided by this."""


class Surveyor(Protocol):
    """The part of `Observer` that a drain uses.  Importing that class would make an import cycle."""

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
    """Send the dequeue `op` to each core node until the queue is empty, or a whole deadline brings no new message.

    `load` is the history so far.  A broken queue may never become empty.  So duplicates do not count as new, and
    neither do more messages than the load had operations.
    """
    messages_max = sum(map(len, load.on(op.object)))
    seen: set[str] = set()
    empty_nodes: set[int] = set()
    until = backend.now() + observer.deadline_ns
    while True:
        for node in observer.core:
            while node not in empty_nodes:
                answer = (await observer.survey([node], op, final=True, writes=True))[node]
                if answer.outcome != "ok":
                    break
                if answer.value is None:
                    empty_nodes.add(node)
                    break
                empty_nodes.clear()  # the queue was not empty, so the other nodes must be asked again
                if repr(answer.value) in seen or len(seen) > messages_max:
                    break
                seen.add(repr(answer.value))
                until = backend.now() + observer.deadline_ns
        if is_drained(load, op.type, empty_nodes) or backend.now() >= until:
            return
        await sleep(backend, observer.poll_ns)


async def drain_early(observer: Surveyor, backend: Backend, queues: Sequence[ObjectEntry], *, until: int) -> bool:
    """Dequeue from `queues` until each acknowledged message is accounted for.

    Return False if that is not so by `until`.
    """
    load = Evidence(observer.recorder.history)
    pause_ns = max(observer.poll_ns, observer.deadline_ns // PAUSES_IN_DEADLINE)
    for queue in queues:
        if not await _await_service(observer, backend, queue, load, until=until):
            return False
    while backend.now() < until:
        for queue in queues:
            if not await _dequeue_available(observer, backend, queue, until=until):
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
        # The same rule as for a drain says which nodes are enough: all core nodes, or any one if followers refuse.
        if is_drained(load, queue.type, serving):
            return True
        await sleep(backend, observer.poll_ns)
    return False


async def _dequeue_available(observer: Surveyor, backend: Backend, queue: ObjectEntry, *, until: int) -> bool:
    """Dequeue on each node until it has nothing new.  Return False if the early drain must stop."""
    dequeue = Op(queue.name, queue.type, queue.finals[0].action, queue.finals[0].value)
    messages_max = sum(isinstance(event, Invoke) for event in observer.recorder.history.events)
    seen: set[str] = set()
    for node in observer.core:
        while backend.now() < until:
            answer = (await observer.survey([node], dequeue, writes=True))[node]
            if answer.outcome == "info" or len(seen) > messages_max:  # a timeout, or invented messages
                return False
            if answer.outcome == "fail" or answer.value is None or repr(answer.value) in seen:
                break
            seen.add(repr(answer.value))
    return True
