"""The ordinary faults of which a scene consists, each with a line that describes it."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from itertools import permutations
from random import Random

from faults.kinds.cut import partition
from faults.kinds.kill import Kill
from faults.kinds.kind import BaseFault, NodesFault
from faults.kinds.link import HELD_MS, Link
from faults.kinds.lost_reply import LostReply
from faults.kinds.pause import Pause
from faults.kinds.reset import EVERY, MOMENTS, Reset
from faults.kinds.restart import Restart
from faults.kinds.scene_script import End, FaultKind, log_uniform
from faults.kinds.skew import Skew
from faults.words import node_words

Edge = tuple[int, int]
Described = tuple[BaseFault, str]
READINGS_MAX = 200
"""One thread stops at one of so many next readings of the clock."""
SKEW_ROUNDS_MAX = 20
PORTIONS_MAX = 8
"""In a large cluster, the links of each direction return in so many portions."""


def on_nodes(kind: FaultKind, victims: Sequence[int], *, round_ns: int, random: Random) -> Described:
    nodes = tuple(victims)
    fault: NodesFault
    if kind == "pause":
        fault = Pause(nodes=nodes)
    elif kind == "thread":
        fault = Pause(nodes=nodes, one_thread=int(log_uniform(random, 1, READINGS_MAX)))
    elif kind == "restart":
        fault = Restart(nodes=nodes)
    elif kind == "lost-reply":
        fault = LostReply(nodes=nodes)
    elif kind == "skew":
        offset_ms = log_uniform(random, 0.5, SKEW_ROUNDS_MAX) * round_ns / 1e6
        fault = Skew(nodes=nodes, offset_ms=random.choice((-1, 1)) * max(1, round(offset_ms)))
    else:
        fault = Kill(nodes=nodes, disk="lose-unsynced" if kind == "power-loss" else "keep")
    return fault, fault.describe(node_words(nodes))


def cut(links: Collection[Edge], *, holds: bool) -> Described:
    """What a link `holds` arrives when the fault ends.  Otherwise it is lost, and so is what is under way."""
    if not holds:
        return partition(links, in_flight=True)
    fault = Link(links=tuple(sorted(links)), latency_ms=HELD_MS)
    return fault, fault.describe("")


def reset(links: Collection[Edge], random: Random) -> Described:
    fault = Reset(links=tuple(links), at=random.choice(MOMENTS), every=random.choice(EVERY))
    return fault, fault.describe("")


def links_of(victims: Sequence[int], nodes: Sequence[int], exposed: Collection[int]) -> list[Edge]:
    """Return the links between the victims and the other nodes, or all links if all nodes are victims.

    A link may be hit if one of its ends is `exposed`.
    """
    are_all = len(victims) == len(nodes)
    between = [(a, b) for a, b in permutations(nodes, 2) if are_all or (a in victims) != (b in victims)]
    return [(a, b) for a, b in between if a in exposed or b in exposed]


def in_one_direction(links: Sequence[Edge], victims: Collection[int], random: Random) -> list[Edge]:
    end = random.choice((0, 1))
    return [link for link in links if link[end] in victims]


def in_order_of_return(links: Sequence[Edge], victims: Collection[int], end: End, random: Random) -> list[list[Edge]]:
    """Return the portions in which the links come back.  An inward link leads to a victim."""
    if end == "at-once":
        return [list(links)] if links else []
    shuffled = random.sample(links, len(links))
    inward = _portions([link for link in shuffled if link[1] in victims])
    outward = _portions([link for link in shuffled if link[1] not in victims])
    portions = [*outward, *inward] if end == "outward-first" else [*inward, *outward]
    if end == "any-order":
        random.shuffle(portions)
    return portions


def _portions(links: list[Edge]) -> list[list[Edge]]:
    count = min(len(links), PORTIONS_MAX)
    return [links[start::count] for start in range(count)]
