"""Sends the load once more with a single client: each action that has succeeded, on each key that the load has used.

A write to a new key shows only that a node serves.  It misses a key that stays locked, a shard that has no owner, and a
single broken action.  So the recovery after the heal (`recovery`) and each failover end with this *repeated load*. No
other client is active then, so a correct system has no reason to refuse.  `checkers.service.repeated_load` judges the
answers.

The unit is a *series*: one request, with those that it needs before and after it.  For example, a `cas` needs a write
before it, whose value it then expects, and an acquire needs a release after it.  A caller gets the list from
`RepeatedLoad.series_of`, and sends each with `RepeatedLoad.is_served`.

It is usually enough that any one node serves a series, because a node need not have each key.  But a key can also be
stuck in the memory of one node.  So if several nodes serve, a node that had errors on a key during the load gets a
series of its own, which it must at least answer.  The same goes for kinds of read that `recovery` does not send to each
node anyway, such as a poll.

Transactions write the keys of the load again, and a bank gets a transfer from each account.  If a lock is refused while
a client may still hold it, a lock with a new name is tried instead.

The values come from two sources.  A workload with example writes (`example[0]`) can make a write of any new number.
For other actions, the plan has *spare operations*, which the workload has generated but the load has not sent.  A
`Stock` has those of one action.  An outcome is "ok", "fail" (refused) or "info" (unknown, as after a timeout).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from itertools import count, islice
from typing import Any, NamedTuple

from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.history import ObjectEntry
from checkers.service.absent_nodes import TRIES_MIN
from checkers.service.errors import is_error
from harness.backends.backend import Answer, Backend, Op
from harness.plan.custom import workload_of
from harness.plan.plan import Plan
from harness.plan.workloads import BY_TYPE
from harness.plan.workloads.workload import NEW_NUMBER, Draft
from harness.run.after_heal.spare_operations import Stock, Stocks, stocks_of
from harness.run.tasks import sleep
from harness.support.named import is_reference

OBJECTS_MAX = 16
"""The maximum number of objects of each workload that are tested.  Those whose last writes failed come first."""
NODE_SERIES_MAX = 12
"""The maximum number of series of a workload that are for a particular node.  Reads and writes each get this many."""
NODE_SERIES_PER_OBJECT_MAX = 4
"""The maximum number of those write series for one object on one node."""
OTHER_VALUES_MAX = 8
"""How many other spare operations `serves_another_value` tries."""
SENDS_MAX = 4
"""How many times a request that follows a write is sent.  On a lossy network, two requests in a row seldom succeed."""

Send = Callable[[int, int, Op], Awaitable[Answer]]
"""A function that takes (number of the series, node, operation), sends the operation and returns the answer."""


class Series(NamedTuple):
    """One request to the object `entry`, with what it needs around it.

    - `request` is (action, value, seen), as a workload generates it.  It is None if the series is only a new write.
    - `follows_write`: a write of a new value to the same object comes first.
    - `spare`: `request` only names the action.  Each try takes its value from the plan's `spare_operations`.
    - `node`: only this node is asked, and a refusal counts as an answer.
    """

    entry: ObjectEntry
    request: Draft | None
    follows_write: bool
    spare: bool = False
    node: int | None = None


class RepeatedLoad:
    """Chooses the series, and sends them to `nodes` through `send`.

    `values` yields numbers that no write has used.  `serving` has the nodes that have just served a write.  They take
    turns at being asked first, and the other nodes are asked last.  `spare` has the spare operations that an earlier
    repeated load has left.  By default, all are available.
    """

    def __init__(
        self,
        plan: Plan,
        backend: Backend,
        send: Send,
        values: Iterator[int],
        nodes: Sequence[int],
        serving: set[int],
        spare: Stocks | None = None,
    ) -> None:
        self._plan, self._backend, self._send, self._values = plan, backend, send, values
        self._nodes, self._serving = nodes, serving
        self._numbers = count()
        self._spare = stocks_of(plan) if spare is None else spare
        self._last_outcome = ""
        self._known: dict[str, Any] = {}  # by object, what the answers have shown, such as a register's value
        self._maybe_held: set[str] = set()  # the locks that a client, or an earlier try, may still hold
        self._replaced_locks: set[str] = set()  # those of them that were refused, so that new locks are used instead

    def series_of(self, load: Evidence, objects: Sequence[ObjectEntry]) -> list[Series]:
        """Return the series that repeat what the load has done to these objects."""
        by_workload: dict[str, dict[ObjectEntry, list[Operation]]] = {}
        for entry in objects:
            sent = [op for operations in load.on(entry.name) for op in operations if op.invoke.by_client]
            if sent:
                by_workload.setdefault(entry.workload or entry.type, {})[entry] = sent
            if _may_be_held(entry, load):
                self._maybe_held.add(entry.name)
        series: list[Series] = []
        for name, sent_to in by_workload.items():
            served = {op.action for sent in sent_to.values() for op in sent if op.ok}
            by_suspicion = sorted(sent_to, key=lambda entry: -_trailing_failures(entry, sent_to[entry]))
            for entry in by_suspicion[:OBJECTS_MAX]:
                series += _series_on(entry, sent_to[entry], served, spare=self._spare.get(name, {}))
            workload = workload_of(by_suspicion[0])
            has_example_write = by_suspicion[0].has_code and workload.example[0]
            if len(self._serving) >= 2 and has_example_write:
                reads = served.intersection(self._spare.get(name, {}), workload.reads)
                series += islice(self._series_for_write_errors(sent_to, served), NODE_SERIES_MAX)
                series += islice(self._series_for_read_errors(sent_to, reads), NODE_SERIES_MAX)
        return series

    def _series_for_write_errors(
        self, sent_to: dict[ObjectEntry, list[Operation]], served: set[str]
    ) -> Iterator[Series]:
        """Yield write series for each object and node whose writes had errors, most errors first."""
        write = workload_of(next(iter(sent_to))).a_write[0]
        errors: dict[tuple[ObjectEntry, int], list[Operation]] = {}
        for entry, sent in sent_to.items():
            for op in sent:
                if op.action == write and op.node in self._serving and is_error(op):
                    errors.setdefault((entry, op.node), []).append(op)
        for (entry, node), failed in sorted(errors.items(), key=lambda item: -len(item[1])):
            series = [candidate for candidate in _series_on(entry, failed, served, spare=()) if _is_write(candidate)]
            yield from (candidate._replace(node=node) for candidate in series[:NODE_SERIES_PER_OBJECT_MAX])

    def _series_for_read_errors(self, sent_to: dict[ObjectEntry, list[Operation]], reads: set[str]) -> Iterator[Series]:
        """Yield a series for each of the actions `reads`, on each object and node where it ended in errors.

        The read follows a write, because it may be a poll that waits for new data.
        """
        errors = Counter(
            (entry, op.action, op.node)
            for entry, sent in sent_to.items()
            for op in sent
            if op.action in reads and op.node in self._serving and is_error(op)
        )
        for (entry, action, node), _ in errors.most_common():
            yield Series(entry, (action, None, None), follows_write=True, spare=True, node=node)

    async def is_served(
        self, series: Series, *, within_ns: int, pause_ns: int, goes_on: Callable[[], bool] = lambda: False
    ) -> bool:
        """Try `series` on one node after the other, in rounds.  Return whether a node has served it within `within_ns`.

        A series that cannot be sent, for lack of spare operations or of a node, counts as served.  Rounds are at least
        `pause_ns` apart.  When the time is over, `goes_on` is called, and can return True to get another round.
        """
        number, until = next(self._numbers), self._backend.now() + within_ns
        stock = self._stock_of(series)
        if stock and not stock.allows_new_series:
            return True
        for rounds in count(1):
            left_before = len(stock.left) if stock else 0
            for node in self._nodes_to_try(series, number):
                if await self._try_series(series, number, node):
                    self._serving.add(node)
                    return True
                if stock and not stock.left:
                    return False
            if series.node is not None and self._last_outcome == "fail":  # that node had only to answer
                return True
            if not self._nodes_to_try(series, number):
                return True
            if rounds >= TRIES_MIN and self._backend.now() >= until and not goes_on():
                break
            rationing_pause_ns = 0
            if stock:
                rationing_pause_ns = stock.pause_ns(left_before - len(stock.left), until - self._backend.now())
            await sleep(self._backend, max(pause_ns, rationing_pause_ns))
        return False

    async def serves_another_value(self, series: Series) -> bool:
        """Try a refused series with the next spare operations, and return whether one is served.

        The refusal may have been due to the value, such as a seat that is already taken.
        """
        number, stock = next(self._numbers), self._stock_of(series)
        for _ in range(OTHER_VALUES_MAX):
            if not stock or not stock.allows_new_series:
                break
            stock.advance(may_repeat=True)
            for node in self._nodes_to_try(series, number):
                if stock.left and await self._try_series(series, number, node):
                    return True
        return False

    def _stock_of(self, series: Series) -> Stock | None:
        """Return the spare operations from which the series takes its values, or None if it needs none."""
        if not series.spare or series.request is None:
            return None
        return self._spare[series.entry.workload][series.request[0]]

    def _nodes_to_try(self, series: Series, number: int) -> list[int]:
        """Return the nodes that may get the series, in the order in which to ask them.

        The list is empty if the object is a lock that may be held, and the subject accepts no new object in its place.
        """
        entry, workload = series.entry, workload_of(series.entry)
        if entry.name in self._replaced_locks and not (self._plan.recovery and self._plan.recovery.new_objects):
            return []
        if series.node is not None:
            return [series.node]
        is_read = series.request is not None and series.request[0] in workload.reads
        nodes = [node for node in self._nodes if is_read or workload.may_write(node, entry.name)]
        serving = [node for node in nodes if node in self._serving]
        first = number % len(serving) if serving else 0
        return [*serving[first:], *serving[:first], *(node for node in nodes if node not in serving)]

    async def _try_series(self, series: Series, number: int, node: int) -> bool:
        """Send the whole series once to `node`: the new write, the main request, and the release of a lock.

        Return whether it was served.
        """
        entry, workload = series.entry, workload_of(series.entry)
        if not series.follows_write:
            return await self._send_main_request(series, entry.name, number, node)
        value = next(self._values)
        name = f"{entry.name}-{value}" if entry.name in self._replaced_locks else entry.name
        action, written = workload.new_write(value)
        outcome = await self._send_request(entry, name, (action, written, None), number, node)
        if outcome != "ok":
            # For a lock, the new write is an acquire.  `workload.turn` is (acquire, release) then, and otherwise None.
            if workload.turn and outcome == "info":
                self._maybe_held.add(entry.name)
            elif entry.name in self._maybe_held:
                self._replaced_locks.add(entry.name)
            return False
        if series.request is None:
            return True
        # `after_write` has, for each other write action, a value with which it must succeed after the new write.
        action, after_write = series.request[0], workload.after(written)
        if not series.spare:
            series = series._replace(request=(action, after_write[action], None))
        is_served = is_released = await self._send_main_request(series, name, number, node)
        if workload.turn and (release := workload.turn[1]) != action and release in after_write:
            release_series = Series(entry, (release, after_write[release], None), follows_write=True)
            is_released = await self._send_main_request(release_series, name, number, node)
        if workload.turn and not is_released:
            self._maybe_held.add(entry.name)
        return is_served

    async def _send_main_request(self, series: Series, name: str, number: int, node: int) -> bool:
        """Send `series.request` to the object `name`, and return whether it was served.

        Only its author knows when a user's action may be refused.  So a refusal counts as served if the workload lists
        the action as `refusable`.
        """
        assert series.request is not None
        entry, action = series.entry, series.request[0]
        stock = self._stock_of(series)
        is_users_workload = is_reference(entry.workload)
        may_repeat = action in workload_of(entry).reads or not is_users_workload
        for _ in range(SENDS_MAX if series.follows_write else 1):
            outcome = await self._send_request(entry, name, stock.left[0] if stock else series.request, number, node)
            if stock and outcome != "fail":
                stock.advance(may_repeat=may_repeat)
            if outcome != "info" or (stock and not stock.left):
                break
        refusable = BY_TYPE.get(entry.type, workload_of(entry)).refusable
        may_refuse = series.spare and is_users_workload and action in refusable
        return outcome == "ok" or (outcome == "fail" and may_refuse)

    async def _send_request(self, entry: ObjectEntry, name: str, request: Draft, number: int, node: int) -> str:
        """Send one request, and return its outcome.  If the workload chooses to send nothing, the outcome is "ok"."""
        workload = workload_of(entry)
        action, value, seen = request
        value = _with_new_numbers(value, self._values)
        if seen is not None and workload.chooses:  # `seen` is a random number that picks from what earlier reads showed
            chosen = workload.chooses(self._known.get(name), action, value, seen)
            if chosen is None:
                return "ok"
            action, value = chosen
        answer = await self._send(number, node, Op(name, entry.type, action, value))
        self._last_outcome = answer.outcome
        if answer.outcome == "ok" and workload.knows:
            self._known[name] = workload.knows(self._known.get(name), action, value, answer.value)
        return answer.outcome


def _series_on(
    entry: ObjectEntry, sent: Sequence[Operation], served: set[str], *, spare: Iterable[str]
) -> Iterator[Series]:
    """Yield the series for one object: first its reads, and then its writes.

    `sent` has the load's operations on this object.  `served` has the actions that succeeded on any object of its
    workload, and only these are sent again.  `spare` has the actions for which the plan has spare operations.
    """
    workload = workload_of(entry)
    spare_actions = [action for action in spare if action in served]
    if not (entry.has_code and workload.example[0]):  # without an example write, only spare operations can be sent
        yield from (Series(entry, (action, None, None), follows_write=False, spare=True) for action in spare_actions)
        return
    for op in entry.finals:
        if op.reads and op.action in served:
            yield Series(entry, (op.action, op.value, None), follows_write=False)
    for action in spare_actions:
        if action in workload.reads:  # before the writes, which may need what a read has shown
            yield Series(entry, (action, None, None), follows_write=False, spare=True)
    write, written = workload.a_write
    if write not in served:
        return
    writes = [
        Series(entry, (action, None, None), follows_write=True, spare=action in spare_actions)
        for action in (*spare_actions, *workload.after(written))
        if action not in workload.reads and (action in served or workload.turn)
    ]
    yield from writes or [Series(entry, None, follows_write=True)]
    if workload.covering_writes:  # a function that gives new writes to the keys that the load has written
        covering = workload.covering_writes([(op.value, op.ok) for op in sent if op.action == write])
        yield from (Series(entry, (write, value, None), follows_write=False) for value in covering)


def _is_write(series: Series) -> bool:
    return series.follows_write or series.request is None or not workload_of(series.entry).is_read(*series.request[:2])


def _with_new_numbers(value: Any, numbers: Iterator[int]) -> Any:
    """Return `value` with each placeholder NEW_NUMBER, also in nested lists, replaced by the next of `numbers`."""
    if value is NEW_NUMBER:
        return next(numbers)
    return [_with_new_numbers(item, numbers) for item in value] if isinstance(value, list) else value


def _trailing_failures(entry: ObjectEntry, sent: Sequence[Operation]) -> int:
    """Return how many writes to the object have failed since the last one that succeeded."""
    workload = workload_of(entry)
    writes = [op for op in sent if not workload.is_read(op.action, op.value)]
    return next((failures for failures, op in enumerate(reversed(writes)) if op.ok), len(writes))


def _may_be_held(entry: ObjectEntry, load: Evidence) -> bool:
    """Return whether the object is a lock that a client may still hold.

    An acquire without an answer may take effect at any time.
    """
    turn = workload_of(entry).turn
    if turn is None:
        return False
    acquire, release = turn
    holders = []
    for op in load.ops(object=entry.name):
        if op.action == acquire and op.outcome == "info":
            return True
        if op.action == acquire and op.ok:
            holders.append(op.value)
        elif op.action == release and op.ok:
            holders = [holder for holder in holders if holder != op.value]
    return bool(holders)
