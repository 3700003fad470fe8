"""Chooses the calls on files at which the fault `crash-points` crashes nodes.

A *point* is the moment just before or just after one kind of call on one file, such as "after truncating snapshot.N".
`crasher.Crasher` calls `PointPicker.visit` whenever a node reaches a point, and crashes the node if that returns True.
It also calls `add_target` from time to time, which makes one of the points seen so far a *target*.

Rare points are preferred as targets, and so are *risky* points, at which a crash leaves a file without its content.
An ordinary target is dropped after one crash.  A risky target stays until all nodes have crashed there, because a
single node would get its data back from its peers.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from random import Random
from typing import NamedTuple

from faults.planned import Action
from harness.backends.steps import Step

PID_OR_LOCK_FILE = re.compile(r"(^|[/.])(pid|lock)$", re.IGNORECASE)
RISKY_FOR_KILLS = {("create", False), ("truncate", False)}
RISKY_FOR_POWER_LOSSES = {("sync", True), ("rename", False), ("truncate", False)}
"""The risky points, each as an action and whether the crash comes before it."""
RISKY_WEIGHT = 8
"""How many times more often a risky point is drawn than another point."""
RECOVERY_SHARE = 0.3
"""The share of the targets that are drawn from a node's recovery.  Its many points must not take all the crashes."""
NEW_RISKY_CHANCE = 0.8
"""The chance that a risky point outside a recovery becomes a target after its first visit."""
FIRST_VISIT_CHANCE = 0.1
"""The chance of a crash at the first visit of a point, once the common points are known.  It may never come again."""
RISKY_CRASHES_MIN = 3
"""The minimum number of crashes at a risky target outside a recovery, even in a smaller cluster."""
RISKY_CRASHES_PER_NODE_MAX = 3
"""If some node never reaches a risky target, it is dropped after this many crashes times the number of nodes."""


class Point(NamedTuple):
    action: Action
    file: str
    """The file's name, without its numbers."""
    before: bool
    """Whether the point is before the call, and not after it."""
    in_recovery: bool
    """Whether the node has just restarted."""


class PointPicker:
    """Learns the points of one run, and keeps its targets.  `nodes` are the nodes that may crash."""

    def __init__(self, random: Random, nodes: Sequence[int], *, loses_power: bool) -> None:
        self.visits: Counter[Point] = Counter()
        self.has_restarted_all = False
        """Whether the crasher has restarted all nodes, as it does once at the beginning."""
        self.knows_common_points = False
        """Whether the cluster has served again after that restart, so that a point seen for the first time is rare."""
        self._random = random
        self._nodes = nodes
        self._targets: dict[Point, list[int]] = {}  # each with the nodes that have crashed there
        self._times_targeted: Counter[Point] = Counter()
        self._last_visitor: dict[Point, int] = {}
        self._risky_calls = RISKY_FOR_POWER_LOSSES if loses_power else RISKY_FOR_KILLS

    def visit(self, point: Point, node: int) -> bool:
        """Record that a node has reached a point, and return whether it should crash there."""
        self.visits[point] += 1
        self._last_visitor[point] = node
        if self.visits[point] > 1 or point.in_recovery or not self.has_restarted_all:
            return self._is_target_for(point, node)
        # A first visit is usually spared, because a crash does more harm to a file that replaces an older one.
        if self._is_risky(point) and self._random.random() < NEW_RISKY_CHANCE:
            self._make_target(point)
        return self.knows_common_points and self._random.random() < FIRST_VISIT_CHANCE

    def add_target(self) -> None:
        """Draw a further target from the points seen so far."""
        in_recovery = self._random.random() < RECOVERY_SHARE
        candidates = [point for point in self.visits if point.in_recovery == in_recovery and point not in self._targets]
        if candidates:
            self._make_target(self._draw(candidates))

    def _draw(self, points: list[Point]) -> Point:
        (point,) = self._random.choices(points, [self._weight(point) for point in points])
        return point

    def _is_risky(self, point: Point) -> bool:
        return (point.action, point.before) in self._risky_calls

    def _weight(self, point: Point) -> float:
        """Return the point's relative chance to be drawn.

        It falls with the square of the visits, because a server has many more frequent points than rare ones.
        """
        weight = RISKY_WEIGHT if self._is_risky(point) else 1
        return weight / self.visits[point] ** 2 / (1 + self._times_targeted[point])

    def _make_target(self, point: Point) -> None:
        self._targets[point] = []
        self._times_targeted[point] += 1

    def _is_target_for(self, point: Point, node: int) -> bool:
        """Return whether the node should crash here.  In a recovery it does so only once, or it would never start."""
        crashed_nodes = self._targets.get(point)
        return crashed_nodes is not None and not (point.in_recovery and node in crashed_nodes)

    def node_to_provoke(self) -> int:
        """Return a node whose crash may bring some node to a target.

        For a target in a recovery, that is a node that has yet to crash there.  Otherwise it is the target's last
        visitor, such as the leader, whose successor will then make the same call.
        """
        if not self._targets:
            return self._random.choice(self._nodes)
        point = self._draw(list(self._targets))
        if point.in_recovery:
            return self._random.choice([node for node in self._nodes if self._is_target_for(point, node)])
        return self._last_visitor[point]

    def record_crash(self, point: Point, node: int) -> None:
        """Record that a node crashes at a point, and drop the point from the targets if it has had enough crashes."""
        crashed_nodes = self._targets.get(point)
        if crashed_nodes is None:
            return
        crashed_nodes.append(node)
        has_hit_all_nodes = set(crashed_nodes) == set(self._nodes)
        has_minimum = point.in_recovery or len(crashed_nodes) >= RISKY_CRASHES_MIN
        has_maximum = len(crashed_nodes) >= RISKY_CRASHES_PER_NODE_MAX * len(self._nodes)
        if not self._is_risky(point) or (has_hit_all_nodes and has_minimum) or has_maximum:
            del self._targets[point]


def is_on_data_file(step: Step) -> bool:
    """Return whether a call is on a file other than a pid or lock file.

    Such files have no data, and a server may rightly ask its operator to remove one that is half written.
    """
    return not PID_OR_LOCK_FILE.search(step.what)
