"""A swarm: many short faults, of a few kinds that each run draws anew (Groce et al., "Swarm Testing", ISSTA 2012).

A deep bug needs the same kind of fault several times in a row.  A run with all kinds rarely has such a row, and a run
with two or three kinds often has.  The swarm becomes ordinary fault tables, so a plan names each fault and can shrink.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from random import Random
from typing import Annotated, Any, Literal, get_args

import msgspec
from msgspec import Meta

from faults.kinds import FaultSpec
from faults.kinds.cut import CutSpec
from faults.kinds.kill import KillSpec
from faults.kinds.kind import FaultError
from faults.kinds.link import LinkSpec
from faults.kinds.pause import PauseSpec
from faults.kinds.skew import SkewSpec
from faults.roles import Role, exposed, role_named
from faults.streams import stream

Kind = Literal["partition", "one-way", "kill", "power-loss", "pause", "slow", "loss", "skew"]
Target = Literal["leader", "leader-side", "majority", "all", "one", "some"]
NEEDS: dict[Kind, str] = {
    "partition": "cut",
    "one-way": "cut",
    "kill": "kill-keep",
    "power-loss": "kill-lose-unsynced",
    "pause": "pause",
    "slow": "latency",
    "loss": "loss",
    "skew": "skew-offset",
}
"""The capability that each kind needs."""
LINKS: dict[Kind, str] = {"partition": "partition", "one-way": "partition", "slow": "link", "loss": "link"}
"""The kinds that hit links, and their word in a role's `faults`.  Any other kind is its own word."""
Seconds = Annotated[float, Meta(ge=0.01, le=3600)]
AT_ONCE_S = 0.01
"""Half of the killed nodes start again after this time, so that frames for the old process reach the new one."""


class Swarm(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The table `[swarm]` of a campaign.

    A run has the first of `kinds` and one to three others, and likewise of `targets`.  From `start_s` on, a fault
    begins every `gap_s` on average, and lasts about `length_s`.  At most `overlap` faults are in force at a time;
    without that limit, a cluster gets too little done.  All faults have ended `calm_s` before the load ends.  Without
    `aimed`, a drawn node stands in for the leader.

    In a cluster with roles, each fault draws a role that it may hit, and its target lies within that role.  The leader
    is of the first role, and "all" is every node that the fault may hit.  With `role`, faults hit only that role.
    """

    kinds: Annotated[tuple[Kind, ...], Meta(min_length=1)] = get_args(Kind)
    targets: Annotated[tuple[Target, ...], Meta(min_length=1)] = get_args(Target)
    start_s: Seconds = 0.5
    gap_s: Seconds = 0.4
    length_s: Seconds = 0.8
    calm_s: Seconds = 1.0
    overlap: Annotated[int, Meta(ge=1, le=10)] = 2
    aimed: bool = True
    role: str = ""

    def possible_kinds(self, nodes: int, roles: Sequence[Role]) -> tuple[Kind, ...]:
        """Return the kinds that can hit something in a cluster with these roles.  Raises FaultError."""
        among = [role_named(roles, self.role)] if self.role else roles
        return tuple(
            kind for kind in self.kinds if exposed(among, LINKS.get(kind, kind)) and (nodes > 1 or kind not in LINKS)
        )

    def tables(self, *, nodes: int, seed: int, load_s: float, roles: Sequence[Role] = ()) -> Iterator[FaultSpec]:
        """Yield the faults of one run.  None is required, because each may happen to hit nothing."""
        random = stream(seed, "swarm")
        possible = self.possible_kinds(nodes, roles) if roles or self.role else self.kinds
        if not possible:
            raise FaultError("kinds", "no role has one of them in faults, or a single node has no links for them")
        kinds, targets = _some(possible, random), _some(self.targets, random)
        at, last = self.start_s, load_s - self.calm_s
        ends: list[float] = []
        dead_until = [0.0] * nodes
        while (at := at + random.expovariate(1 / self.gap_s)) < last - AT_ONCE_S:
            ends = sorted(end for end in ends if end > at)
            if len(ends) >= self.overlap:
                at = ends[0]
                continue
            kind, target = random.choice(kinds), random.choice(targets)
            aimed = self.aimed and target.startswith("leader")
            among = self._among(kind, target, roles, random) if roles else range(nodes)
            aimed &= among[0] == 0
            chosen = tuple(among[place] for place in _nodes(target, len(among), random, from_leader=aimed))
            length = min(self.length_s * random.uniform(0.5, 1.5), last - at)
            if NEEDS[kind].startswith("kill"):
                length = random.choice((length, AT_ONCE_S))
                chosen = tuple(node for node in chosen if aimed or dead_until[node] < at)
                for node in () if aimed else chosen:
                    dead_until[node] = at + length + 1e-6
            common = {"start_s": at, "duration_s": length, "required": False, "leader": aimed}
            if table := self._table(kind, chosen, nodes, random, common):
                ends.append(at + length)
                yield table

    def _among(self, kind: Kind, target: Target, roles: Sequence[Role], random: Random) -> Sequence[int]:
        """Return the nodes among which the target lies."""
        allowed = [role for role in roles if role.allows(LINKS.get(kind, kind)) and self.role in ("", role.name)]
        if target == "all":
            return [node for role in allowed for node in role.nodes]
        return (roles[0] if target.startswith("leader") and roles[0] in allowed else random.choice(allowed)).nodes

    def _table(
        self, kind: Kind, chosen: tuple[int, ...], nodes: int, random: Random, common: dict[str, Any]
    ) -> FaultSpec | None:
        if not chosen:
            return None
        if kind in ("kill", "power-loss"):
            return KillSpec(nodes=chosen, disk="keep" if kind == "kill" else "lose-unsynced", **common)
        if kind == "pause":
            return PauseSpec(nodes=chosen, **common)
        if kind == "skew":
            offset_ms = random.choice((-1, 1)) * round(self.length_s * 1000 * random.choice((1, 10)))
            return SkewSpec(nodes=chosen, offset_ms=offset_ms, **common)
        if nodes < 2:
            return None
        others = tuple(node for node in range(nodes) if node not in chosen)
        links: dict[str, Any] = {"groups": (chosen, others)}
        if not others:
            links = {"shape": random.choice(("random", "bridge")) if nodes > 2 else "random"}
        elif kind == "one-way":
            sources, targets = random.choice(((chosen, others), (others, chosen)))
            links = {"links": tuple((source, target) for source in sources for target in targets)}
        if kind == "slow":
            return LinkSpec(latency_ms=round(self.length_s * random.uniform(100, 700)), **links, **common)
        return LinkSpec(loss=0.5, **links, **common) if kind == "loss" else CutSpec(**links, **common)


def _some(choices: Sequence[Any], random: Random) -> list[Any]:
    first, *others = choices
    return [first, *random.sample(others, min(len(others), random.randint(1, 3)))]


def _nodes(target: Target, nodes: int, random: Random, *, from_leader: bool) -> tuple[int, ...]:
    """Return the nodes of a target.  With `from_leader`, node 0 stands for the leader and is among them."""
    sizes = {"leader-side": nodes // 2, "majority": nodes // 2 + 1, "all": nodes, "some": random.randint(1, nodes)}
    size = max(1, sizes.get(target, 1))
    chosen = [0, *random.sample(range(1, nodes), size - 1)] if from_leader else random.sample(range(nodes), size)
    return tuple(sorted(chosen))
