"""Turns the relative nodes of a scene, such as "the leader" or "another node", into node numbers.

A *scene* is a short fault with the events that lead up to it.  The plan names no node numbers for it, so that a scene
keeps its meaning when the shrinker deletes an earlier one.  `play.ScenePlayer` asks `TargetPicker` while it plays.

The leader is taken to be the node that has sent most of the latest messages.  That needs no knowledge of the protocol,
no `leader()` from the subject, and no request.  Among equal peers it is just a busy node.  A wrong guess only gives
another scene, and never causes a false alarm.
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

    def leader(self, *, excluding: Collection[int] = ()) -> int:
        """Return the node that seems to lead.  `excluding` is ignored if it has all nodes that can lead."""
        electable = range(self._clock.plan.electable)
        candidates = [node for node in electable if node not in excluding] or electable
        return max(candidates, key=self._clock.recent_senders.count)

    def node_at(self, position: int, among: Sequence[int], leader: int) -> int | None:
        """Return the node at a position: 0 is the leader, and 1, 2 and so on cycle through the other nodes.

        The result is one of `among`, or None if that is empty.
        """
        others = [node for node in among if node != leader]
        if leader in among and (position == 0 or not others):
            return leader
        return others[(position - 1) % len(others)] if others else None

    def victims(
        self, victim: Victim, allowed: Sequence[int], *, event_node: int, leader: int, random: Random
    ) -> list[int]:
        """Return the nodes that a scene's fault hits.  `event_node` is the node at which its event has happened.

        If `victim` names none of the `allowed` nodes, a random allowed node is hit instead.
        """
        others = [node for node in allowed if node != event_node]
        # "another" is drawn even if it is not needed.  A replay depends on that order of draws.
        named = {
            "node": [event_node],
            "leader": [leader],
            "another": random.sample(others, min(1, len(others))),
            "others": others,
            "all": list(allowed),
        }[victim]
        return [node for node in named if node in allowed] or random.sample(allowed, min(1, len(allowed)))
