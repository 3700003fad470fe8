"""Decides how a simulated subject uses its images: whether a server runs in one, and whether a project starts warm."""

from __future__ import annotations

import sys
from functools import cache
from multiprocessing import parent_process

from msgspec.structs import replace

from faults.streams import stream
from harness.plan.plan import Plan
from harness.subjects.images.cache import unpacked
from harness.subjects.subject import Subject
from harness.support.errors import HostError
from harness.support.output import say

COLD_SHARE = 1 / 8
"""So many runs of a project still make their own files, because a bug may lie in the first start."""


def with_images(plan: Plan, subject: Subject) -> Plan:
    """A server whose image is not here runs this machine's programs, as it does on `local`."""
    assert plan.scheduling is not None
    if subject.compose_project is not None:
        starts_warm = stream(plan.seed, "warm start", plan.campaign).random() >= COLD_SHARE
        return replace(plan, scheduling=replace(plan.scheduling, starts_warm=starts_warm))
    names = [subject.on_node(node).image for node in range(plan.cluster.nodes)]
    if not subject.kind.has_adapter or not all(names):
        return plan
    try:
        for name in names:
            unpacked(name)
    except HostError as error:
        note = f"this machine's programs run in place of the image: {error}"
        _warn_once(note)
        return replace(plan, fitted=(*plan.fitted, note))
    return replace(plan, scheduling=replace(plan.scheduling, in_images=True))


@cache
def _warn_once(note: str) -> None:
    """The verdict is then about another build than the user has named.  A sweep's workers stay silent."""
    if parent_process() is None:
        say(f"warning: {note}", file=sys.stderr)
