"""Plans with fewer lies.  A liar tells a hundred, and mostly one of them does the harm.

Deleting lies blindly seldom works.  A lie that peers throw away still costs a round, so each deletion moves all later
blocks, and the harmful lie meets another one.  These two ideas come first:

- The harmful lie is probably one that a correct node has repeated.  Each of these is tried without the other lies.  It
  is told at several times, so that one of its copies meets a suitable message.
- A run stays the same until its first deleted lie.  So a bisection finds the last lie that the failure needs, which is
  then tried alone, and with the few before it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from msgspec.structs import replace

from checkers.exposure.lies import BELIEVED
from faults.kinds.lie import Lie
from faults.planned import At, PlannedFault
from harness.plan.limits import SECOND
from harness.plan.plan import Plan
from harness.run.execution import Result
from harness.shrink.clues import with_faults
from harness.shrink.passes import Best, Pass, shortest_beginning

FEW = 3
"""So many lies are no more work than any other faults."""
COPIES, SUSPECTS_MAX = 8, 16
LAST_ONES = (1, 2, 4, 8)
AFTERMATH_NS = SECOND


def with_fewer_lies(best: Best, run: Callable[[], Result]) -> Pass:
    """`run()` returns a run of `best()`."""
    if len(_lies(best())) > COPIES:
        yield _with_one_believed_lie(best(), run())
    if len(_lies(best())) > FEW:
        yield from _with_last_needed_lies(best)


def _with_one_believed_lie(plan: Plan, run: Result) -> Iterator[Plan]:
    """A failure that begins with a lie often ends all progress, so the last ones come first."""
    believed = {event.data["lie"] for event in run.evidence.told(BELIEVED)}
    suspects = [planned for planned in _lies(plan) if planned.id in believed]
    yield _with_lies(plan, suspects)
    others = _with_lies(plan, ()).faults
    for suspect in suspects[::-1][:SUSPECTS_MAX]:
        times = (plan.load_ns * number // COPIES for number in range(COPIES - 1))
        copies = (replace(suspect, id=f"{suspect.id}+{number}", start=At(at)) for number, at in enumerate(times))
        yield replace(plan, faults=(*others, *copies, suspect))


def _with_last_needed_lies(best: Best) -> Pass:
    yield from shortest_beginning(best, _lies, _with_lies)
    if lies := _lies(best()):
        yield [_ending_after(best(), lies[-1])]
    lies = _lies(best())
    yield [_with_lies(best(), lies[-count:]) for count in LAST_ONES if count < len(lies)]


def _lies(plan: Plan) -> list[PlannedFault]:
    return sorted((planned for planned in plan.faults if isinstance(planned.fault, Lie)), key=_start_ns)


def _start_ns(planned: PlannedFault) -> int:
    return planned.start.at_ns if isinstance(planned.start, At) else 0


def _with_lies(plan: Plan, lies: Sequence[PlannedFault]) -> Plan:
    kept = {planned.id for planned in lies}
    faults = (planned for planned in plan.faults if planned.id in kept or not isinstance(planned.fault, Lie))
    return replace(plan, faults=tuple(faults))


def _ending_after(plan: Plan, last: PlannedFault) -> Plan:
    load_ns = min(plan.load_ns, _start_ns(last) + AFTERMATH_NS)
    operations = tuple(op for op in plan.operations if op.at_ns < load_ns)
    faults = tuple(planned for planned in plan.faults if _start_ns(planned) < load_ns)
    return replace(with_faults(plan, faults), load_ns=load_ns, operations=operations)
