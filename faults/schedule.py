"""Makes the planned faults of a run from the `[[faults]]` tables of a campaign.

A table may name a shape ("halves") or a number of nodes; a planned fault names exact links and nodes.  Each table has
its own random stream, by its place in the list.  A fault that is removed from a plan leaves the others unchanged.
Times are in seconds in TOML, and in integer nanoseconds in a plan.

Every table has these fields: `start_s` (default 0) or `after` (a trigger), `duration_s` (default: until all faults are
lifted), `every_s` and `times` (repeats), `jitter_s` (a random delay of each start, up to this value), and `required`
(default true).
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from random import Random

from msgspec import UNSET

from faults.kinds import Fault, FaultSpec, kind_of
from faults.kinds.kill import Kill
from faults.kinds.kind import AimedSpec, FaultError
from faults.planned import At, PlannedFault, Trigger
from faults.roles import Role, draw_among
from faults.streams import stream

SECOND = 1_000_000_000
SECONDS_MAX = 1e6
"""The longest time in a campaign, eleven days.  It also refuses TOML's `inf`."""


def compile_faults(
    specs: Sequence[FaultSpec],
    *,
    nodes: int,
    regions: Sequence[str],
    seed: int,
    load_ns: int,
    roles: Sequence[Role] = (),
) -> list[PlannedFault]:
    """The planned faults, sorted by start and id.

    Triggered faults come first.  Raises FaultError with the place `faults[i]...`.  `regions` has the region of each
    node.  A cut from table i has the id "cut-i", and its repeats have "cut-i.1", "cut-i.2" and so on.
    """
    planned: list[PlannedFault] = []
    for index, table in enumerate(specs):
        place = f"faults[{index}]"
        random = stream(seed, "fault", index)
        try:
            table.check_timing(load_ns / SECOND)
        except FaultError as error:
            raise FaultError(f"{place}.{error.place}", error.message) from None
        repeats = table.repeats(nodes)
        _check_timing(repeats[0], place, nodes, load_ns)
        for repeat, spec in enumerate(repeats):
            fault, what = _draw(spec, place, roles, regions, random)
            start = _start(spec, repeat, random)
            if isinstance(start, At) and start.at_ns >= load_ns:
                raise FaultError(f"{place}.start_s", f"begins after the load of {load_ns / SECOND:g} s has ended")
            planned.append(
                PlannedFault(
                    id=f"{kind_of(spec)}-{index}" + (f".{repeat}" if repeat else ""),
                    fault=fault,
                    start=start,
                    duration_ns=None if spec.duration_s is None else int(spec.duration_s * SECOND),
                    required=spec.required,
                    what=what,
                    leader=(isinstance(table, AimedSpec) and table.leader) or UNSET,
                )
            )
    _check_one_death_at_a_time(planned)
    return sorted(planned, key=lambda one: (one.start.at_ns if isinstance(one.start, At) else -1, one.id))


def _draw(
    spec: FaultSpec, place: str, roles: Sequence[Role], regions: Sequence[str], random: Random
) -> tuple[Fault, str]:
    try:
        return draw_among(spec, roles, regions, random)
    except FaultError as error:
        raise FaultError(f"{place}.{error.place}" if error.place else place, error.message) from None
    except ValueError as error:  # the planned fault has a value that is out of range
        field, _, message = str(error).partition(": ")
        raise FaultError(f"{place}.{field}", message) from None


def _check_timing(spec: FaultSpec, place: str, nodes: int, load_ns: int) -> None:
    def require(holds: bool, field: str, message: str) -> None:
        if not holds:
            raise FaultError(f"{place}.{field}", message)

    require(spec.start_s is None or spec.after is None, "after", "stands beside start_s: a fault has one beginning")
    for field in ("start_s", "jitter_s"):
        seconds = getattr(spec, field)
        require(seconds is None or 0 <= seconds <= SECONDS_MAX, field, f"is not in 0 .. {SECONDS_MAX:g}")
    for field in ("duration_s", "every_s"):
        seconds = getattr(spec, field)
        lasting = seconds is None or 1 <= seconds * SECOND <= SECONDS_MAX * SECOND
        require(lasting, field, f"is not above 0 and at most {SECONDS_MAX:g}")
    if spec.times > 1:
        require(spec.every_s is not None, "every_s", "is needed when times is above 1")
        require(spec.after is None, "times", "a trigger happens once")
        every, lasts = spec.every_s or 0.0, spec.duration_s
        require(
            lasts is not None and lasts + spec.jitter_s <= every,
            "duration_s",
            "and jitter_s together are at most every_s, or two repeats would overlap",
        )
    if spec.after is not None:
        require(spec.jitter_s == 0, "jitter_s", "moves a time, and a trigger has none")
        require(0 <= spec.after.node < nodes, "after.node", f"no node {spec.after.node}; nodes are 0 to {nodes - 1}")
        require(spec.after.count >= 1, "after.count", "is at least 1")


def _start(spec: FaultSpec, repeat: int, random: Random) -> At | Trigger:
    shift = random.random() * spec.jitter_s
    if spec.after is not None:
        return Trigger(after=spec.after.after, node=spec.after.node, count=spec.after.count)
    return At(int(((spec.start_s or 0.0) + repeat * (spec.every_s or 0.0) + shift) * SECOND))


def _check_one_death_at_a_time(planned: list[PlannedFault]) -> None:
    """Raises FaultError if two kills of one node overlap: the first restart would end the second kill.

    Kills that begin with a trigger or aim at the leader are not checked.
    """
    spans: dict[int, list[tuple[int, float, str]]] = {}
    for one in planned:
        if isinstance(one.fault, Kill) and isinstance(one.start, At) and not one.leader:
            begin = one.start.at_ns
            end = float("inf") if one.duration_ns is None else begin + one.duration_ns
            for node in one.fault.nodes:
                spans.setdefault(node, []).append((begin, end, one.id))
    for node, deaths in spans.items():
        deaths.sort()
        for (_, end, first), (begin, _, second) in pairwise(deaths):
            if begin < end:
                index = second.partition("-")[2].partition(".")[0]
                raise FaultError(f"faults[{index}]", f"kills node {node} while {first} has it dead")
