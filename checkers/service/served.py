"""Decides which requests without an ok answer a budget for latency must count as missed.

A refusal is *rightful* if it is the answer that the client has asked for: the `cas` met another value, the lock had a
holder, the transaction had a conflict.  `refusals` names the actions that can have such an answer.  A system that sheds
its load refuses these actions too, so the history must also show a reason:

    any such action   another request to the object was in flight
    cas, locks        the last writes do not show for certain that the request had to succeed
    all others        nothing shows what the system knew.  But it must not refuse the action for good

A refusal is *doubtful* if the history cannot tell, as when a follower refuses what its leader serves.  Every other
request without an ok answer is *missed*.  Complexity: O(n log n).  Cannot see: the true reason of a refusal that
overlaps another request to its object.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import accumulate
from operator import attrgetter
from typing import Literal, NamedTuple

from checkers import client_errors
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.spans import FOREVER
from checkers.history import ObjectEntry
from checkers.service.gate import demanded_refusals
from checkers.service.lateness import TIME_OUTS, UNSENT
from checkers.service.refusals import may_be_refused

CHANCE = 1e-6
"""What a correct subject does with at most this chance is not put down to chance."""
SMALL_AMOUNT_MAX = 5
"""A counter may refuse a larger amount."""
LEADER_SHARE = 0.9
NO_METHOD = "the adapter has no method"
NOT_REFUSALS = (
    *TIME_OUTS,
    *UNSENT,
    client_errors.NO_ANSWER,
    client_errors.NO_CLIENT,
    client_errors.NOT_RUNNING,
    client_errors.NOT_STARTED,
)


class Service(NamedTuple):
    """How a request counts.  If it is doubtful, `advice` says why, and what would decide."""

    kind: Literal["served", "missed", "doubtful", "not-sent"]
    advice: str = ""


SERVED, MISSED, NOT_SENT = Service("served"), Service("missed"), Service("not-sent")
BY_FOLLOWER = Service(
    "doubtful",
    "only one node serves them: if it is the leader, let the adapter pass them on to it, "
    'or offer "leader" and set route = "leader"',
)
AT_START = Service("doubtful", "the subject had not yet taken its first write: give the budget a longer warm_up_s")
UNDECLARED = Service("doubtful", "if a healthy node may refuse them, name their action in the workload's `refusable`")
NO_CONFLICT = Service("doubtful", "no other request was in flight, so the history shows no conflict")
FOR_GOOD = Service("doubtful", "their action did not succeed again")


def services_of(evidence: Evidence, requests: Sequence[Operation]) -> dict[int, Service]:
    """Return how each of the ended requests without an ok answer counts, by its event number."""
    if all(op.ok for op in requests):
        return {}
    in_order = sorted(requests, key=attrgetter("start_ns"))
    reasons = _Reasons(evidence, in_order)
    services = {op.number: reasons.service_of(op) for op in in_order if not op.ok}
    for of_action in _by_action(evidence, in_order):
        services |= _refused_for_good(of_action, services, reasons)
        services |= dict.fromkeys(_refused_by_followers(evidence, of_action, services), BY_FOLLOWER)
    services |= dict.fromkeys(_missed_at_start(in_order, services), AT_START)
    services |= dict.fromkeys(demanded_refusals(evidence, in_order), SERVED)
    return services


def _is_refusal(op: Operation) -> bool:
    return op.outcome == "fail" and not (op.complete.error or "").startswith(NOT_REFUSALS)


class _Object:
    """The requests to one object, by their start."""

    def __init__(self, requests: list[Operation]) -> None:
        self._starts = [op.start_ns for op in requests]
        self._ends = sorted(op.end_ns for op in requests)
        self._writes = [op for op in requests if op.writes and op.outcome != "fail"]
        self._over_by = [*accumulate((op.over_by for op in self._writes), max)]

    def is_contended(self, op: Operation) -> bool:
        in_flight = bisect_right(self._starts, op.end_ns) - bisect_left(self._ends, op.start_ns)
        return in_flight > 1

    def last_writes(self, op: Operation) -> list[Operation] | None:
        """Return the last two writes before `op`, or as many as there are.  None if another may have been the last."""
        begun = bisect_right(self._writes, op.end_ns, key=attrgetter("start_ns"))
        if begun and self._over_by[begun - 1] >= op.start_ns:
            return None
        if begun > 1 and self._over_by[begun - 2] > self._writes[begun - 1].start_ns:
            return None
        return self._writes[max(0, begun - 2) : begun]


class _Reasons:
    """Looks for the reason of one refusal."""

    def __init__(self, evidence: Evidence, in_order: list[Operation]) -> None:
        self._entries = {entry.name: entry for entry in evidence.header.objects}
        self._fault_times = sorted(event.t for _, event in evidence.faults)
        by_object = defaultdict(list)
        for op in sorted((*in_order, *evidence.unfinished), key=attrgetter("start_ns")):
            by_object[op.object].append(op)
        self._objects = {name: _Object(requests) for name, requests in by_object.items()}

    def service_of(self, op: Operation) -> Service:
        entry = self._entries.get(op.object)
        if NO_METHOD in (op.complete.error or ""):
            return NOT_SENT
        if entry is None or not _is_refusal(op):
            return MISSED
        if _is_large_amount(entry, op):
            return NOT_SENT
        if not may_be_refused(entry, op.action):
            return MISSED
        if ":" in entry.workload:
            return _of_users_workload(entry, op)
        if self._objects[op.object].is_contended(op):
            return SERVED
        if entry.type in ("bank", "list-append", "rw-register"):  # an old snapshot can conflict with an ended request
            return NO_CONFLICT
        return MISSED if self.follows_state(op) and self._had_to_succeed(op) else SERVED

    def follows_state(self, op: Operation) -> bool:
        """Whether the object's last writes decide the answer.  A lease may end without a write."""
        entry = self._entries[op.object]
        if ":" in entry.workload:
            return False
        return entry.type in ("register", "lock") or (entry.type, op.action) == ("lease", "acquire")

    def _had_to_succeed(self, op: Operation) -> bool:
        writes = self._objects[op.object].last_writes(op)
        if writes is None:
            return False
        if not writes:
            return op.action == "acquire"
        last = writes[-1]
        if bisect_left(self._fault_times, last.start_ns) < bisect_right(self._fault_times, op.end_ns):
            return False  # a fault may have undone the write, and other checkers judge that
        if op.action == "cas":
            written = last.value[-1] if last.action == "cas" else last.value
            return isinstance(op.value, list | tuple) and op.value[0] == written
        if op.action == "release":
            return (last.action, last.value) == ("acquire", op.value)
        before = writes[0]
        is_by_holder = before.action != "acquire" or before.value == last.value
        return last.action == "release" and is_by_holder


def _is_large_amount(entry: ObjectEntry, op: Operation) -> bool:
    action, amount = op.action, op.value
    if entry.type == "ormap" and action == "update":
        action, amount = op.value[-2:]
    return action in ("increment", "decrement") and isinstance(amount, int) and amount > SMALL_AMOUNT_MAX


def _of_users_workload(entry: ObjectEntry, op: Operation) -> Service:
    if op.action in entry.refusable:
        return SERVED
    return MISSED if entry.refusable or op.action in entry.reads else UNDECLARED


def _by_action(evidence: Evidence, in_order: list[Operation]) -> list[list[Operation]]:
    types = {entry.name: entry.type for entry in evidence.header.objects}
    groups = defaultdict(list)
    for op in in_order:
        groups[types.get(op.object), op.action].append(op)
    return [*groups.values()]


def _refused_for_good(
    of_action: list[Operation], services: dict[int, Service], reasons: _Reasons
) -> dict[int, Service]:
    """Judge the refusals after the action's last success, if they are too many for its share of refusals until then."""
    until_success = max((place for place, op in enumerate(of_action, 1) if op.ok), default=0)
    refusals = [op for op in of_action[until_success:] if _is_refusal(op) and services[op.number] != NOT_SENT]
    earlier_failures = sum(not op.ok for op in of_action[:until_success])
    usual_share = (earlier_failures + 1) / (until_success + 2)
    if usual_share ** len(refusals) > CHANCE:
        return {}
    numbers = [op.number for op in refusals]
    if any(services[number] in (MISSED, NO_CONFLICT) for number in numbers):
        return dict.fromkeys(numbers, MISSED)
    if reasons.follows_state(refusals[0]):
        return {}
    return dict.fromkeys(numbers, FOR_GOOD)


def _refused_by_followers(
    evidence: Evidence, of_action: list[Operation], services: dict[int, Service]
) -> Iterator[int]:
    """If one node alone served the action before the first fault, yield the refusals of nodes that did not lead."""
    first_fault = min((event.t for _, event in evidence.faults), default=FOREVER)
    successes = [op for op in of_action if op.ok]
    servers = Counter(op.node for op in successes if op.end_ns < first_fault)
    if not servers or max(servers.values()) < LEADER_SHARE * servers.total():
        return
    for op in of_action:
        if _is_refusal(op) and services[op.number] != NOT_SENT:
            later = bisect_left(successes, op.start_ns, key=attrgetter("start_ns"))
            leader = successes[min(later, len(successes) - 1)].node
            if op.node != leader and services[op.number] != SERVED:
                yield op.number


def _missed_at_start(in_order: list[Operation], services: dict[int, Service]) -> list[int]:
    """A cluster may still elect its leader when the load begins.  That explains at most the first half of the load."""
    first_write = next((place for place, op in enumerate(in_order) if op.ok and op.writes), len(in_order))
    if 2 * first_write > len(in_order):
        return []
    return [op.number for op in in_order[:first_write] if services.get(op.number) == MISSED]
