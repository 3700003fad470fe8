"""Scenes: many short faults, each at a drawn moment after an event.  `harness.run.reactive.scenes` plays them.

The fault took effect if one of the faults that it started did.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Annotated, ClassVar

from msgspec import Meta

from faults.capability import Capability
from faults.kinds.kind import require
from faults.kinds.reactive import Action, ReactiveFault, ReactiveSpec
from faults.kinds.scene_script import ROW_OF, Means, Scene, draw_scenes

ON_FILES: tuple[Action, ...] = ("create", "truncate", "sync", "rename", "remove", "persist")
SCENES_UNFITTED = 50

SCENES = Capability("scenes", shown="scenes", role_word="scenes", needs=())


class Scenes(ReactiveFault, frozen=True, tag="scenes"):
    """The `script` is played in its order, as far as the time allows."""

    round_ns: int
    script: tuple[Scene, ...]

    listens_to: ClassVar[tuple[Action, ...]] = ("send", "receive", *ON_FILES)

    rows = (SCENES,)

    def __post_init__(self) -> None:
        require(self.round_ns > 0, "round_ns: above 0")

    def needs(self) -> list[str]:
        return ["scenes", *sorted({capability for scene in self.script for capability in scene.needs()})]


class ScenesSpec(ReactiveSpec, frozen=True, kw_only=True, tag="scenes"):
    """`round_s` is about the subject's election timeout."""

    round_s: Annotated[float, Meta(ge=0.001, le=600)] = 0.5

    def draw(self, regions: Sequence[str], random: Random) -> tuple[Scenes, str]:
        """These scenes have only pauses, which suit any subject.

        `harness.fit.faults.scenes` draws them anew for its own.
        """
        script = draw_scenes(random, SCENES_UNFITTED, Means(frozenset([ROW_OF["pause"].name])))
        return Scenes(round_ns=int(self.round_s * 1e9), script=script), "scenes of short faults"
