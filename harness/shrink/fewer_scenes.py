"""Twins with fewer and milder scenes.  The scene before a deleted one lasts longer, and all others keep their times."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from faults.descriptions import redescribed
from faults.kinds.twins import Twins
from faults.planned import PlannedFault
from harness.shrink.parts import without_parts


def with_simpler_scenes(planned: PlannedFault) -> Iterator[PlannedFault]:
    twins = planned.fault
    if not isinstance(twins, Twins):
        return
    scenes = twins.scenes
    for fewer in without_parts(scenes):
        yield redescribed(replace(planned, fault=replace(twins, scenes=fewer)))
    for index, scene in enumerate(scenes):
        if scene.cut_among(twins.correct()):
            joined = (*scenes[:index], replace(scene, split=False), *scenes[index + 1 :])
            yield replace(planned, fault=replace(twins, scenes=joined))


def with_scenes_twice_as_fast(planned: PlannedFault) -> PlannedFault:
    twins = planned.fault
    if not isinstance(twins, Twins):
        return planned
    scenes = tuple(replace(scene, at_ns=scene.at_ns // 2) for scene in twins.scenes)
    return replace(planned, fault=replace(twins, scenes=scenes))
