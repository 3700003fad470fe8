"""Resets in a swarm: of connections between nodes, and of those of clients.

Only some subjects have connections, and no file says so: a program may speak only UDP.  So these faults come beside
the swarm's others, from a random stream of their own.  A subject that they cannot hit loses none of its faults.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from random import Random
from typing import Any, Literal, NamedTuple

from faults.kinds import FaultSpec
from faults.kinds.lost_reply import LostReplySpec
from faults.kinds.reset import Moment, ResetSpec
from faults.roles import Role, exposed, loaded
from faults.streams import stream

ResetKind = Literal["reset", "lost-reply"]
SHARE_OF_RUNS = 0.5
"""For each kind.  The other runs search as deep as without it."""
FAULTS_MAX = 3
"""Of each kind in one run."""
MOMENTS: tuple[Moment, ...] = ("reply", "reply", "data")
"""A stream without replies is hit only by "data"."""
EVERY = (1, 1, 2, 3, 5)
"""Above 1, a reset also gets behind the greeting of a new connection, or to the commit of a transaction."""


class Times(NamedTuple):
    """A swarm's faults lie between `start_s` and `end_s`, and each lasts about `length_s`."""

    start_s: float
    end_s: float
    length_s: float

    def draw(self, random: Random) -> dict[str, Any]:
        length_s = min(self.length_s * random.uniform(0.5, 1.5), self.end_s - self.start_s)
        start_s = random.uniform(self.start_s, self.end_s - length_s)
        return {"start_s": start_s, "duration_s": length_s}


def drawn_resets(
    kinds: Collection[ResetKind], times: Times, *, nodes: int, seed: int, roles: Sequence[Role]
) -> Iterator[FaultSpec]:
    """Yield the resets of one run.  `roles` are those that the swarm may hit, or none in a cluster without roles."""
    among = roles or [Role(name="", nodes=tuple(range(nodes)))]
    for kind in dict.fromkeys(kinds):
        random = stream(seed, "swarm", kind)
        allowed = exposed(among, kind)
        if kind == "lost-reply":
            allowed = loaded(among, allowed)
        lacks_links = kind == "reset" and nodes < 2
        if not allowed or lacks_links or random.random() >= SHARE_OF_RUNS:
            continue
        for _ in range(random.randint(1, FAULTS_MAX)):
            chosen = random.choice((allowed, (random.choice(allowed),)))
            common = {"every": random.choice(EVERY), "required": False, **times.draw(random)}
            if kind == "lost-reply":
                yield LostReplySpec(nodes=chosen, **common)
            else:
                yield ResetSpec(at=random.choice(MOMENTS), **_links_of(chosen, nodes), **common)


def _links_of(chosen: tuple[int, ...], nodes: int) -> dict[str, Any]:
    """Return the fields that select the links between these nodes and the others, or else all links."""
    others = tuple(node for node in range(nodes) if node not in chosen)
    return {"groups": (chosen, others)} if others else {}
