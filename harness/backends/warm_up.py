"""The last step of the set-up: waits until the system has done real work from end to end.

A broker is ready long before its workers have connected, and a front before its replicas.  A fault in that time hits
nodes that hold no work, and tests nothing.  So the harness first sends one write of each workload, and waits until it
shows: a job has its effect, a message comes out of its queue, each replica lists an element.

    write   to one node after the other, with a new number each time, until a node acknowledges
    look    by the workload's final action, in ever longer pauses, until the write shows or `Plan.warm_up_ns` is over

The write has the action and the object of the load, so it takes the same way through the system.

The run's clock begins after the warm-up.  So all times of a plan count from the moment when the system works, however
long it has needed for that.  The checkers must know each request that may have changed an object.  These requests
leave with the event WARM_UP, and the runner records them at the time 0.  `checkers.exposure.warm_up` is the judge.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from functools import partial
from itertools import count
from typing import Any, NamedTuple

from checkers import client_errors
from checkers.history import ObjectEntry
from checkers.service.new_writes import must_spread, shows_numbers
from checkers.types import type_named
from harness.backends.adapter_calls import OBSERVER, declared
from harness.backends.backend import Answer, Connection, Op
from harness.plan.custom import object_of, workload_of
from harness.plan.limits import MILLISECOND
from harness.plan.plan import Plan
from harness.support.named import is_reference

FIRST_NUMBER = 820_000_000
"""Of the values that the warm-up writes.  No other write has such a number."""
PAUSE_NS_MIN = 10 * MILLISECOND
PAUSES_IN_WAIT = 8
"""A pause lasts this part of the time that the warm-up has taken so far."""


class Request(NamedTuple):
    node: int
    op: Op


class Sent(NamedTuple):
    """A request that may have changed its object."""

    node: int
    op: Op
    answer: Answer


class WarmedUp(NamedTuple):
    """The data of the event WARM_UP.  `waiting` names the objects that have shown no write."""

    for_ns: int
    waiting: list[str]
    sent: list[Sent]


Steps = Generator[Request | None, Any, bool]
"""Yields a request to get its answer, or None for a pause.  Returns whether it has reached its goal."""


def objects_to_warm_up(plan: Plan) -> list[ObjectEntry]:
    """Return one object of each bundled workload whose final action is known to show a new write."""
    firsts: dict[str, ObjectEntry] = {}
    for planned in plan.objects:
        workload = planned.workload or planned.type
        if workload in firsts or is_reference(workload):  # the simulator's process must not import a user's workload
            continue
        entry = object_of(planned.name, workload)  # with the final actions, which the shrinker may have taken away
        if _shows_writes(entry) and _writers(plan, entry):
            firsts[workload] = entry
    return list(firsts.values())


def _shows_writes(entry: ObjectEntry) -> bool:
    if not entry.finals or workload_of(entry).covering_reads:
        return False
    return shows_numbers(entry) or _is_counter(entry)


def _is_counter(entry: ObjectEntry) -> bool:
    return type_named(entry.type).shows == "number"


def _writers(plan: Plan, entry: ObjectEntry) -> list[int]:
    return [node for node in plan.takers if workload_of(entry).may_write(node, entry.name)]


class WarmUp:
    """Runs on the callbacks of a backend whose nodes are ready.  `done` gets the result.

    If `has_crashed` returns True, the warm-up ends early.  The run has failed then, and the work may never be done.
    """

    def __init__(
        self, plan: Plan, backend: Connection, done: Callable[[WarmedUp], None], has_crashed: Callable[[], bool]
    ) -> None:
        self._plan, self._backend, self._done, self._has_crashed = plan, backend, done, has_crashed
        self._begun = backend.now()
        self._numbers: Iterator[int] = count(FIRST_NUMBER)
        self._sent: list[Sent] = []
        self._waiting = objects_to_warm_up(plan)
        self._steps = self._all_steps()
        self._step = 0

    def begin(self) -> None:
        self._go_on(self._step, None)

    def _go_on(self, step: int, answer: Answer | None) -> None:
        """Run until the next request or pause.  Of a request's answer and its timeout, only the first counts."""
        if step != self._step:
            return
        self._step += 1
        backend, go_on = self._backend, partial(self._go_on, self._step)
        took_ns = backend.now() - self._begun
        try:
            request = self._steps.send(answer)
        except StopIteration:
            self._done(WarmedUp(took_ns, [entry.name for entry in self._waiting], self._sent))
            return
        if request is None:
            backend.call_at(backend.now() + max(PAUSE_NS_MIN, took_ns // PAUSES_IN_WAIT), partial(go_on, None))
        else:
            timed_out = Answer("info", error=client_errors.TIME_OUT)
            backend.call_at(backend.now() + self._plan.operation_timeout_ns, partial(go_on, timed_out))
            backend.invoke(request.node, request.op, go_on)

    def _all_steps(self) -> Steps:
        """The objects take turns, so their writes are under way at the same time."""
        written: set[str] = set()
        while True:
            for entry in list(self._waiting):
                if entry.name not in written and (yield from self._write(entry)):
                    written.add(entry.name)
                if entry.name in written and (yield from self._look(entry)):
                    self._waiting.remove(entry)
            if not self._waiting or self._is_over():
                return not self._waiting
            yield None

    def _is_over(self) -> bool:
        return self._backend.now() - self._begun >= (self._plan.warm_up_ns or 0) or self._has_crashed()

    def _write(self, entry: ObjectEntry) -> Steps:
        """Try one node after the other, because only a leader may take writes."""
        for node in _writers(self._plan, entry):
            op = _op(entry, *workload_of(entry).new_write(next(self._numbers)))
            answer = yield Request(node, op)
            self._sent.append(Sent(node, op, answer))
            if answer.outcome == "ok":
                return True
        return False

    def _look(self, entry: ObjectEntry) -> Steps:
        """If a write must reach each node, then each node that answers must show it.  Followers may refuse."""
        final = entry.finals[0]
        op = _op(entry, final.action, final.value)
        is_shown = False
        for node in self._plan.core:
            answer = yield Request(node, op)
            found_nothing = answer.outcome == "ok" and answer.value is None
            if not final.reads and not found_nothing:  # a dequeue takes the message away
                self._sent.append(Sent(node, op, answer))
            if answer.outcome != "ok":
                continue
            if self._shows_write(entry, answer.value):
                is_shown = True
                if not must_spread(entry):
                    break
            elif must_spread(entry):
                return False
        return is_shown

    def _shows_write(self, entry: ObjectEntry, value: object) -> bool:
        """A write that has timed out counts, too.  Some types have the number in a string, as in "job-820000000"."""
        if _is_counter(entry):
            return bool(value)
        shown = repr(value)
        writes = (sent.op for sent in self._sent if sent.op.object == entry.name and sent.op.value is not None)
        return any(str(write.value) in shown for write in writes)


def _op(entry: ObjectEntry, action: str, value: Any) -> Op:
    return declared(Op(entry.name, entry.type, action, value, client=OBSERVER), workload_of(entry))
