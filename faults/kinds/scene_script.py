"""The script of the fault `scenes`: what a scene is, and how the seed draws one.

A scene has six parts: the state before, an event, a delay, a victim, a fault with its length, and the end of that
fault.  Each part is drawn on its own.  So no scene is made for one known bug, and a long sweep keeps drawing new ones.

A scene names no node and no time, so it keeps its meaning when another scene is deleted.  A node is a *place*: 0 is the
leader, and 1, 2 and so on are the other nodes.  Times are in *rounds*.  A round is about one election.
"""

from __future__ import annotations

from collections.abc import Mapping
from random import Random
from typing import Annotated, Literal, NamedTuple, TypeVar, cast

from msgspec import Meta, Struct

from faults.kinds.cut import CUT
from faults.kinds.kill import KILL, POWER_LOSS
from faults.kinds.lost_reply import LOST_REPLY
from faults.kinds.operator import OPERATOR
from faults.kinds.pause import PAUSE, PAUSED_THREAD
from faults.kinds.reset import RESET
from faults.kinds.restart import RESTART
from faults.kinds.skew import SKEW_OFFSET

T = TypeVar("T")
Rounds = Annotated[float, Meta(ge=0, le=100)]
Place = Annotated[int, Meta(ge=0)]
Absence = Literal["", "partition", "kill"]
Event = Literal["read", "write", "action-begins", "action-ends", "restart", "heal"]
Awaited = Literal["message", "file", "sync", "news"]
"""A node sends a message, makes a call on a file, begins a sync, or receives a kind of message for the first time."""
Victim = Literal["node", "leader", "another", "others", "all"]
FaultKind = Literal[
    "pause", "thread", "kill", "power-loss", "restart", "partition", "reset", "lost-reply", "skew", "operator",
]  # fmt: skip
End = Literal["at-once", "inward-first", "outward-first", "any-order"]

_WEIGHTS = {
    PAUSE: 3.0,
    PAUSED_THREAD: 1,
    KILL: 2,
    POWER_LOSS: 2,
    RESTART: 1,
    CUT: 2,
    RESET: 0.7,
    LOST_REPLY: 0.3,
    SKEW_OFFSET: 0.5,
    OPERATOR: 0.5,
}
ROW_OF = {cast(FaultKind, row.drawn_as): row for row in _WEIGHTS}
"""The capability that each fault needs."""
CAUSED_BY: dict[Event, FaultKind] = {
    "action-begins": "operator",
    "action-ends": "operator",
    "restart": "kill",
    "heal": "partition",
}
"""The events that need a fault."""
RETURNS: tuple[Event, ...] = ("restart", "heal")
"""The events in which an absent node comes back."""
HOLD = "latency"
"""The capability with which links hold their messages back."""
CRASH_POINTS = "crash-points"
"""The capability with which a scene can wait for a call on a file."""

FAULT_KINDS = {kind: _WEIGHTS[row] for kind, row in ROW_OF.items()}
EVENTS: dict[Event, float] = {"read": 2, "write": 2, "action-begins": 1, "action-ends": 2, "restart": 1, "heal": 1}
VICTIMS: dict[Victim, float] = {"node": 3, "leader": 3, "another": 1, "others": 1, "all": 1}
ENDS: dict[End, float] = {"at-once": 4, "inward-first": 2, "outward-first": 1, "any-order": 1}
"""The weights of the choices."""

MOMENT, MESSAGE, REQUEST, ELECTIONS = 0.00001, 0.001, 0.1, 3.0
"""In rounds: some microseconds, about the way of one message, about a slow request, and several elections."""
FAULT_KINDS_KEPT = 0.7
"""A run leaves out each other fault.  So a few faults come many times in a row, and some runs lose no node's memory."""
LOADED_RUNS = 1 / 3
"""The other runs have almost no load, and so play more scenes in the same CPU time."""
RATE_MIN, RATE_MAX = 4, 40
BURST_MIN, BURST_MAX = 2, 128
STEPS_MAX = 16
CATCH_UP_SYNCS, CATCH_UP_KINDS = 6, 4


class Scene(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """The fields are in the order in which they act.  `seed` draws the details, such as the direction of a cut."""

    seed: int
    rate: Annotated[float, Meta(ge=0, le=1000)] = 0.0
    """So many further requests come in each round of the scene."""
    holds: bool = False
    """Whether its partitions hold the messages back until they end, and do not lose them."""

    # The state before
    absence: Absence = ""
    absent: Place = 0
    wait: Rounds = 0.0
    writes: Annotated[int, Meta(ge=0, le=10_000)] = 0
    """A burst.  An absent node is far behind after it."""
    deletes: bool = False

    # The event.  The node of a restart or a heal is away during the state before.
    event: Event
    node: Place = 0
    action: str = ""
    leader_goes: bool = False
    """Whether the leader is cut off when a node returns, so that the election needs that node."""

    # The delay: a time, or else until the victims have taken so many `steps`
    delay: Rounds = 0.0
    steps: Annotated[int, Meta(ge=0)] = 0
    awaited: Awaited = "message"

    # The fault
    victim: Victim
    fault: FaultKind
    fault_action: str = ""
    length: Rounds
    writes_meanwhile: bool = False
    """Whether the other nodes get a write before the fault ends."""

    # The end.  Unless it comes at once, the victims' links return one by one, with a `gap` between them.
    end: End = "at-once"
    gap: Rounds = 0.0

    # What follows the end.  The peers would otherwise repair what the fault has left half done.
    helper_goes: bool = False
    """Whether the busiest other node is cut off until the victims serve without it."""
    restarts_again: bool = False

    def needs(self) -> set[str]:
        kinds = (self.fault, self.absence or None, CAUSED_BY.get(self.event))
        needed = {ROW_OF[kind].name for kind in kinds if kind is not None}
        if self.holds or self.end != "at-once":
            needed.add(HOLD)
        if self.awaited in ("file", "sync"):
            needed.add(CRASH_POINTS)
        if self.leader_goes or self.helper_goes:
            needed.add(CUT.name)
        if self.restarts_again:
            needed.add(KILL.name)
        return needed


class Means(NamedTuple):
    """What the scenes of a subject may use: `capabilities`, the `actions` of its operator, and deletes."""

    capabilities: frozenset[str]
    actions: tuple[str, ...] = ()
    deletes: bool = False

    def allow(self, kind: FaultKind) -> bool:
        return ROW_OF[kind].name in self.capabilities


def draw_scenes(random: Random, count: int, means: Means) -> tuple[Scene, ...]:
    """Return no scenes if `means` allow no fault."""
    possible = {kind: weight for kind, weight in FAULT_KINDS.items() if means.allow(kind)}
    if not possible:
        return ()
    kinds = {kind: weight for kind, weight in possible.items() if random.random() < FAULT_KINDS_KEPT} or possible
    rate = log_uniform(random, RATE_MIN, RATE_MAX) if random.random() < LOADED_RUNS else 0.0
    return tuple(_draw_scene(random, means, kinds, rate) for _ in range(count))


def _draw_scene(random: Random, means: Means, kinds: Mapping[FaultKind, float], rate: float) -> Scene:
    event = _weighted(random, _possible_events(means))
    kind = _weighted(random, kinds)
    absence = _draw_absence(random, means, event)
    node_is_away = bool(absence) or event in RETURNS
    has_burst = random.random() < (0.4 if node_is_away else 0.1)
    waits_for_steps = random.random() < 0.4
    waits_for_file = waits_for_steps and CRASH_POINTS in means.capabilities and random.random() < 0.4
    end = _weighted(random, ENDS) if HOLD in means.capabilities else "at-once"
    return Scene(
        seed=random.getrandbits(32),
        rate=rate,
        holds=HOLD in means.capabilities and random.random() < 0.3,
        absence=absence,
        absent=_draw_place(random) if absence else 0,
        wait=_draw_length(random, long=0.3 if node_is_away else 0.0),
        writes=round(log_uniform(random, BURST_MIN, BURST_MAX)) if has_burst else 0,
        deletes=means.deletes and random.random() < 0.5,
        event=event,
        node=_draw_place(random),
        action=random.choice(means.actions) if event.startswith("action") else "",
        delay=0.0 if waits_for_steps else _draw_delay(random),
        steps=int(log_uniform(random, 1, STEPS_MAX)) if waits_for_steps else 0,
        awaited="file" if waits_for_file else "message",
        victim=_weighted(random, VICTIMS),
        fault=kind,
        fault_action=random.choice(means.actions) if kind == "operator" else "",
        length=_draw_length(random, long=0.4),
        writes_meanwhile=random.random() < 0.7,
        end=end,
        gap=0.0 if end == "at-once" else log_uniform(random, MESSAGE, 3 * REQUEST),
    )


def draw_catch_ups(random: Random, count: int, means: Means) -> tuple[Scene, ...]:
    """In each of these scenes, a node returns behind the others, and is interrupted while it catches up.

    That needs five parts to fit, which independent draws seldom give.  The scenes of a run take each of the
    first steps in turn.  `means` must allow partitions and kills.
    """
    at_sync = CRASH_POINTS in means.capabilities and random.random() < 0.5
    steps = list(range(1, 1 + (CATCH_UP_SYNCS if at_sync else CATCH_UP_KINDS)))
    random.shuffle(steps)
    return tuple(_draw_catch_up(random, means, steps[number % len(steps)], at_sync=at_sync) for number in range(count))


def _draw_catch_up(random: Random, means: Means, steps: int, *, at_sync: bool) -> Scene:
    crash: FaultKind = "power-loss" if means.allow("power-loss") else "kill"
    is_far_behind = random.random() < (0.25 if at_sync else 0.8)
    return Scene(
        seed=random.getrandbits(32),
        writes=random.randint(BURST_MAX // 4, BURST_MAX // 2) if is_far_behind else BURST_MIN,
        event="heal" if at_sync else random.choice(RETURNS),  # the syncs of a start have crash points
        node=_draw_place(random),
        leader_goes=random.random() < (0.8 if at_sync else 0.3),
        steps=steps,
        awaited="sync" if at_sync else "news",
        victim="node",
        fault=crash if at_sync else "partition",
        length=log_uniform(random, MESSAGE, REQUEST),
        helper_goes=random.random() < 0.9,
        restarts_again=not at_sync,
    )


def _possible_events(means: Means) -> dict[Event, float]:
    impossible = [event for event, kind in CAUSED_BY.items() if not means.allow(kind)]
    return {event: weight for event, weight in EVENTS.items() if event not in impossible}


def _draw_absence(random: Random, means: Means, event: Event) -> Absence:
    """Beside the node of a restart or a heal, a second absent node mostly stops a cluster.  So that is rarer."""
    chance = 0.15 if event in RETURNS else 0.35
    absence: Literal["partition", "kill"] = "partition" if random.random() < 0.6 else "kill"
    return absence if random.random() < chance and means.allow(absence) else ""


def _draw_place(random: Random) -> int:
    """Twelve places are spread evenly over two, three or four other nodes."""
    return 0 if random.random() < 0.4 else random.randint(1, 12)


def _draw_delay(random: Random) -> float:
    """Most of what an event sets off is over soon, so most delays are short."""
    if random.random() < 0.5:
        return log_uniform(random, MESSAGE, REQUEST)
    return log_uniform(random, MOMENT, ELECTIONS)


def _draw_length(random: Random, *, long: float) -> float:
    """The share `long` outlasts an election.  Of a single range from microseconds on, only a tenth would."""
    if random.random() < long:
        return log_uniform(random, 1, ELECTIONS)
    return log_uniform(random, MOMENT, 1)


def log_uniform(random: Random, low: float, high: float) -> float:
    """Each order of magnitude is equally likely.  Three digits keep a plan easy to read."""
    return float(f"{low * (high / low) ** random.random():.3g}")


def _weighted(random: Random, weights: Mapping[T, float]) -> T:
    return random.choices(list(weights), list(weights.values()))[0]
