"""Decides how a subject in the simulator uses its container images.

`plan_for` calls `with_images` for each simulated subject that does not run in our Python process.  There are two cases:

- A compose project usually *starts warm*: from the files that an earlier start has created, which saves time.  A few
  runs start cold.
- A server with an adapter runs inside its image, if each of its nodes has one.
"""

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
"""The share of a compose project's runs that start cold, because the first start may have bugs of its own."""


def with_images(plan: Plan, subject: Subject) -> Plan:
    """Return the plan with `starts_warm` or `in_images` set in its `scheduling`.

    This unpacks a server's images.  If an image is not available, the server runs this machine's programs instead, as
    it does on the backend `local`, and the user gets a warning.
    """
    assert plan.scheduling is not None
    if subject.compose_project is not None:
        starts_warm = stream(plan.seed, "warm start", plan.campaign).random() >= COLD_SHARE
        return replace(plan, scheduling=replace(plan.scheduling, starts_warm=starts_warm))
    images = [subject.on_node(node).image for node in range(plan.cluster.nodes)]
    if not subject.kind.has_adapter or not all(images):
        return plan
    try:
        for image in images:
            unpacked(image)
    except HostError as error:
        note = f"this machine's programs run in place of the image: {error}"
        _warn_once(note)
        return replace(plan, fitted=(*plan.fitted, note))
    return replace(plan, scheduling=replace(plan.scheduling, in_images=True))


@cache
def _warn_once(note: str) -> None:
    """Warn that the verdict is about another build than the user has named.  A sweep's workers stay silent."""
    if parent_process() is None:
        say(f"warning: {note}", file=sys.stderr)
