"""Crash points: nodes die just before or after they create, truncate, sync, rename or remove a file.

The run chooses the nodes and the files, by the rules in `harness.run.reactive.crash_points`.  Each crash is a kill of
its own in the history.  The fault took effect if a node died at such a step.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Annotated, ClassVar, Literal

from msgspec import Meta

from faults.capability import Capability
from faults.kinds.kind import require
from faults.kinds.reactive import Action, ReactiveFault, ReactiveSpec

CrashFate = Literal["keep", "lose-unsynced", "torn"]
_WORDS = {"keep": "kills", "lose-unsynced": "power losses", "torn": "power losses with torn writes"}

CRASH_POINTS = Capability("crash-points", shown="crash point", role_word="crash-points", needs=())


class CrashPoints(ReactiveFault, frozen=True, tag="crash-points"):
    """`nodes` may crash, and `disk` is that of each kill.  `round_ns` is about the subject's election timeout."""

    nodes: tuple[int, ...]
    round_ns: int
    disk: CrashFate = "keep"

    listens_to: ClassVar[tuple[Action, ...]] = ("create", "truncate", "sync", "rename", "remove", "persist")

    rows = (CRASH_POINTS,)

    def __post_init__(self) -> None:
        require(bool(self.nodes) and min(self.nodes) >= 0, "nodes: at least one, numbered from 0")
        require(self.round_ns > 0, "round_ns: above 0")

    def touches(self) -> list[int]:
        return sorted(self.nodes)

    def in_words(self) -> str:
        return f"{_WORDS[self.disk]} at crash points"


class CrashPointsSpec(ReactiveSpec, frozen=True, kw_only=True, tag="crash-points"):
    """`round_s` is about the subject's election timeout."""

    round_s: Annotated[float, Meta(ge=0.001, le=600)] = 0.5
    disk: CrashFate = "keep"

    def draw(self, regions: Sequence[str], random: Random) -> tuple[CrashPoints, str]:
        fault = CrashPoints(nodes=tuple(range(len(regions))), round_ns=int(self.round_s * 1e9), disk=self.disk)
        return fault, fault.in_words()
