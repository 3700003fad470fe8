"""The scenes of an ambush, and how the seed draws them.

A deep bug needs several fitting scenes in a row.  That is rare if each scene is drawn from all that are possible.  So
each run has one style, which leaves out most of what an ambush can do.  This is the idea of swarm testing (Groce and
others, ISSTA 2012).
"""

from __future__ import annotations

from random import Random
from typing import Annotated, Literal, NamedTuple, get_args

import msgspec
from msgspec import Meta

Chance = Annotated[float, Meta(ge=0, le=1)]
Count = Annotated[int, Meta(ge=0, le=100)]
Rounds = Annotated[float, Meta(ge=0, le=100)]
Fall = Literal["at-once", "at-message", "at-answer", "later"]
Then = Literal["without-it", "with-it", "rivals"]
Role = Literal["old-leader", "new-leader", "voter"]
TrapFault = Literal["restart", "restart-unheard", "isolate", "cut-link", "pause"]
MESSAGES_MAX = 12
RETRIES = 18


class LeaderTerm(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """One leader's term, from its election until the ambush makes it fall, and the time until the next election."""

    seed: int
    """Draws the nodes and the old messages."""
    writes: Count = 0
    reads: bool = True
    """What the leader gets when it rises, unless it falls at once."""
    retries: Count = 6
    """So often a refused write is sent again, because a leader may rise well before it serves."""
    fall: Fall = "at-answer"
    messages: Count = 1
    """A fall "at-message" comes when so many have passed between the leader and its peers."""
    then: Then = "without-it"
    """The next majority lacks the leader, or has it with other peers.  Or two candidates are made rivals first."""
    narrow: bool = False
    """The next majority shares as few nodes as possible with the last.  Restarts and old messages aim at those."""
    scattered: bool = False
    """The nodes outside the majority do not reach each other."""
    paused: bool = False
    """The fallen leader is paused, too."""
    hasty: bool = False
    """All other nodes restart at the fall, and the fallen leader gets a read of its successor's first write."""
    late_writes: Count = 0
    """What the leader gets after its fall."""
    restarts: Chance = 0.0
    """That a node restarts at the fall, or when it has sent news."""
    old_messages: Chance = 0.0
    """That a node gets old messages at these moments."""
    floods: Chance = 0.0
    """That these are whole stretches of the past, and not a few messages."""
    repeats: Chance = 0.0
    """That news arrives twice."""


class ViewChange(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """One forced view change: the leader is replaced, and the Byzantine nodes lie at one step of that."""

    seed: int
    """Draws the nodes and the lies."""
    role: Role = "voter"
    """What the liar is to be.  The scene waits for a leader with which it probably is."""
    witnesses: Count = 1
    """So many correct nodes still hear the step that is broken off.  They may lock or decide what the others do not."""
    keeps_witness: bool = False
    """The witnesses take part in the change.  Otherwise up to f of them stay cut off."""
    step: Count = 0
    """The step that is broken off: the n-th kind of message since the proposal, which is number 0."""
    further_breaks: Count = 0
    """The rounds of so many next leaders are broken off too, each before other witnesses."""
    learns_after: bool = True
    """Whether the time after the scene counts as calm.  Its timeouts can then pass for proposals."""


class Trap(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True):
    """One fault against a node that has just sent or received something new."""

    seed: int
    """Draws the kind of message."""
    wait: Rounds = 0.0
    """The calm time before the trap is set."""
    action: Literal["send", "receive"] = "send"
    fault: TrapFault = msgspec.field(default="restart", name="blow")  # its key in stored plans
    length: Rounds = 0.0


class _Style(NamedTuple):
    """`falls` and `thens` are weights, in the order of Fall and Then.  The floats are chances."""

    burst: int
    falls: tuple[float, float, float, float]
    thens: tuple[float, float, float]
    narrow: float = 0.0
    paused: float = 0.0
    restarts: float = 0.0
    old_messages: float = 0.0
    floods: float = 0.0
    repeats: float = 0.0
    hasty: bool = False


def _short_terms(random: Random) -> _Style:
    """Only partitions.  Each leader leaves writes that few nodes have, so the logs differ."""
    falls = (random.choice((1, 2)), random.choice((0, 1)), 2, 0.3)
    thens = (3, random.choice((0, 0, 1)), 0)
    return _Style(random.choice((4, 16, 16, 24)), falls, thens, narrow=0.7)


def _sleeping_leaders(random: Random) -> _Style:
    """A leader wakes when its successor has fallen, and may still take itself for the leader."""
    return _Style(2, (0, 0.5, 1, 1), (1, 0, 0), paused=0.8)


def _rivals(random: Random) -> _Style:
    """Two candidates at once, and voters that restart or hear old requests."""
    return _Style(
        random.choice((2, 6)),
        (2, 1, 1, 1),
        (1, 1, random.choice((1, 2))),
        narrow=0.7,
        restarts=random.choice((0, 0.2, 0.4)),
        old_messages=random.choice((0.2, 0.5)),
        floods=0.2,
        repeats=0.3,
    )


def _changing_followers(random: Random) -> _Style:
    """A leader that stays, with followers that lag, and messages of the past."""
    return _Style(
        random.choice((6, 12, 20)),
        (random.choice((0, 1)), random.choice((0, 1)), 2, 0.5),
        (random.choice((1, 3)), 1, 0),
        narrow=random.choice((0, 0.9)),
        restarts=random.choice((0, 0, 0.1)),
        old_messages=random.choice((0.3, 0.6)),
        floods=0.5,
        repeats=random.choice((0, 0.2)),
    )


def _forgetful_witnesses(random: Random) -> _Style:
    """An acknowledged write rests on the few nodes that both majorities have, and these lose power.

    Or the followers restart when their leader is cut off, and so may replace it before it has noticed.
    """
    if random.random() < 0.5:
        return _Style(1, (0, 0, 1, 0), (1, 0, 0), hasty=True)
    return _Style(random.choice((1, 3)), (0, 0.3, 2, 0), (1, 1, 0), narrow=1.0, restarts=0.6)


_STYLES = {_short_terms: 3, _sleeping_leaders: 1, _rivals: 3, _changing_followers: 2, _forgetful_witnesses: 1}


def draw_terms(random: Random, count: int) -> tuple[LeaderTerm, ...]:
    (draw_style,) = random.choices(list(_STYLES), list(_STYLES.values()))
    style = draw_style(random)
    return tuple(_draw_term(style, random) for _ in range(count))


def _draw_term(style: _Style, random: Random) -> LeaderTerm:
    (fall,) = random.choices(get_args(Fall), style.falls)
    (then,) = random.choices(get_args(Then), style.thens)
    paused = then == "without-it" and random.random() < style.paused
    gets_late_writes = then == "without-it" and not paused and random.random() < 0.5
    return LeaderTerm(
        seed=random.getrandbits(32),
        writes=0 if fall == "at-once" else random.choice((1, random.randint(1, style.burst))),
        fall=fall,
        messages=random.randint(1, MESSAGES_MAX) if fall == "at-message" else 1,
        then=then,
        narrow=random.random() < style.narrow,
        scattered=random.random() < 0.3,
        paused=paused,
        hasty=style.hasty,
        retries=RETRIES,
        late_writes=random.randint(style.burst // 2 + 1, style.burst) if gets_late_writes else 0,
        restarts=style.restarts,
        old_messages=style.old_messages,
        floods=style.floods,
        repeats=style.repeats,
    )


def draw_view_changes(random: Random, count: int) -> tuple[ViewChange, ...]:
    view_changes = tuple(
        ViewChange(
            seed=random.getrandbits(32),
            role=random.choice(("old-leader", "new-leader", "new-leader", "voter")),
            witnesses=random.choice((0, 1, 1, 1, 2)),
            keeps_witness=random.random() < 0.25,
            step=random.choice((0, 1, 2, 2, 3, 5)),
            learns_after=False,
        )
        for _ in range(count)
    )
    return tuple(_with_further_breaks(view_change, random) for view_change in view_changes)


def _with_further_breaks(view_change: ViewChange, random: Random) -> ViewChange:
    """Rival locks need a witness that has heard votes, and that the next leader does not hear."""
    if view_change.witnesses != 1 or view_change.keeps_witness or view_change.step == 0:
        return view_change
    return msgspec.structs.replace(view_change, further_breaks=random.choice((0, 0, 2, 3)))


def draw_traps(random: Random, count: int) -> tuple[Trap, ...]:
    faults = random.sample(get_args(TrapFault), random.randint(2, 4))
    longest = random.choice((0.2, 1.0, 3.0))
    return tuple(
        Trap(
            seed=random.getrandbits(32),
            wait=round(random.uniform(0.1, 1.0), 3),
            action=random.choice(("send", "receive")),
            fault=random.choice(faults),
            length=round(random.uniform(0, longest), 3),
        )
        for _ in range(count)
    )
