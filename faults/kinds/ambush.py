"""Ambush: faults and requests that follow the nodes' messages.  `harness.run.reactive.ambush` has the rules.

The plan has a script, which names moments and roles, such as "the leader, at its first answer".  The run decides which
nodes and times these are.  So a part of the script keeps its meaning when the shrinker deletes another.

All lengths are in rounds.  A round is the time in which the subject replaces a leader, or spreads a write.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import ceil
from random import Random
from typing import Annotated, ClassVar

from msgspec import Meta, field

from faults.ambush_script import LeaderTerm, Trap, ViewChange, draw_terms, draw_traps, draw_view_changes
from faults.capability import Capability, Need
from faults.kinds.kind import FaultError, require
from faults.kinds.reactive import Action, ReactiveFault, ReactiveSpec
from faults.words import nodes_words

MEANS = ("pause", "kill-keep", "kill-lose-unsynced", "late", "duplicate")
"""The capabilities that an ambush uses beside partitions, if the subject and the backend allow them."""
SCENES_A_ROUND, SCENES_MAX = 3, 300
WITHOUT_LEADER = 0.1
"""The share of the seeds in which even a subject with a leader gets the traps."""

AMBUSH = Capability("ambush", shown="ambush", role_word="ambush", needs=(Need.PEERS,))


class Ambush(ReactiveFault, frozen=True, tag="ambush"):
    """The ambush plays its leaders' `terms` one after the other.  If it has none, it plays its `traps`.

    With `liars`, it forces its `view_changes` instead, and these nodes are Byzantine.

    `means` has those of MEANS that it may use.  It leaves out the parts of its script that need others.

    Two fields have other keys in JSON, because stored plans have these keys.
    """

    round_ns: int
    terms: tuple[LeaderTerm, ...] = field(default=(), name="reigns")
    traps: tuple[Trap, ...] = ()
    means: tuple[str, ...] = ()
    liars: tuple[int, ...] = ()
    view_changes: tuple[ViewChange, ...] = field(default=(), name="coups")

    listens_to: ClassVar[tuple[Action, ...]] = ("send", "receive")

    rows = (AMBUSH,)

    def __post_init__(self) -> None:
        require(self.round_ns > 0, "round_ns: above 0")
        require(set(self.means) <= set(MEANS), f"means: some of {', '.join(MEANS)}")

    def needs(self) -> list[str]:
        return ["ambush", "cut", *self.means, *(["lie"] if self.liars else [])]

    def tolerance(self) -> str:
        return "byzantine" if self.liars else ""

    def touches(self) -> list[int]:
        return sorted(self.liars)


class AmbushSpec(ReactiveSpec, frozen=True, kw_only=True, tag="ambush"):
    """`round_s` is about the subject's election timeout.  The seed draws `liars` nodes that sign lies."""

    round_s: Annotated[float, Meta(ge=0.001, le=600)] = 0.5
    liars: Annotated[int, Meta(ge=0)] = 0

    def draw(self, regions: Sequence[str], random: Random) -> tuple[Ambush, str]:
        scenes = SCENES_MAX
        if self.duration_s is not None:
            scenes = min(scenes, ceil(SCENES_A_ROUND * self.duration_s / self.round_s))
        if self.liars:
            if self.liars > (len(regions) - 1) // 3:
                raise FaultError("liars", f"{self.liars} need at least {3 * self.liars + 1} nodes")
            liars = tuple(sorted(random.sample(range(len(regions)), self.liars)))
            view_changes = draw_view_changes(random, ceil(scenes / SCENES_A_ROUND))
            ambush = Ambush(round_ns=int(self.round_s * 1e9), liars=liars, view_changes=view_changes)
            return ambush, f"an ambush that forces changes of the leader, with lies of {nodes_words(liars)}"
        terms = () if random.random() < WITHOUT_LEADER else draw_terms(random, scenes)
        ambush = Ambush(round_ns=int(self.round_s * 1e9), terms=terms, traps=draw_traps(random, scenes))
        return ambush, "an ambush, whose faults follow the messages"
