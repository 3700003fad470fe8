"""Says which nodes a scene means.

The leader is the node that has sent most of the latest messages.  That needs no protocol and no `leader()`, and costs
no request.  Among equal peers it is just a busy node.  A wrong guess gives another scene, and never changes a verdict.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from random import Random

from faults.kinds.scene_script import Victim
from harness.run.reactive.scenes.fault_clock import FaultClock


class TargetPicker:
    def __init__(self, clock: FaultClock) -> None:
        self._clock = clock
        self.nodes = range(clock.plan.cluster.nodes)

    def leader(self, *, dead: Collection[int] = ()) -> int:
        electable = range(self._clock.plan.electable)
        alive = [node for node in electable if node not in dead] or electable
        return max(alive, key=self._clock.senders.count)

    def at(self, place: int, among: Sequence[int], leader: int) -> int | None:
        """Return the node at a place, counted from the leader.  None if there is nobody to choose from."""
        others = [node for node in among if node != leader]
        if leader in among and (place == 0 or not others):
            return leader
        return others[(place - 1) % len(others)] if others else None

    def victims(self, victim: Victim, among: Sequence[int], *, node: int, leader: int, random: Random) -> list[int]:
        """`node` is that of the event.  If the fault may not hit the nodes that are meant, a drawn one stands in."""
        others = [other for other in among if other != node]
        meant = {
            "node": [node],
            "leader": [leader],
            "another": random.sample(others, min(1, len(others))),
            "others": others,
            "all": list(among),
        }[victim]
        return [one for one in meant if one in among] or random.sample(among, min(1, len(among)))
