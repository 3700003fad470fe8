"""Builds the ordinary faults of a scene, each with the line that describes it in the history.

A *scene* is a short fault with the events that lead up to it.  Its script names only a kind of fault, such as "pause".
`play.ScenePlayer` chooses the *victims*, the nodes to hit, and calls these functions to draw the remaining details.

A partition need not end at once.  Its links can return in *batches*, so that a victim hears its peers, for example,
before they hear the victim.
"""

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
"""A directed link: the sender and the receiver."""
DescribedFault = tuple[BaseFault, str]
CLOCK_READINGS_MAX = 200
"""A pause of a single thread stops it at one of this many next readings of the clock."""
SKEW_ROUNDS_MAX = 20
"""The largest clock offset.  One round is about the subject's election timeout."""
BATCHES_MAX = 8
"""The maximum number of batches in which the links of one direction return.  It matters in a large cluster."""


def node_fault(kind: FaultKind, victims: Sequence[int], *, round_ns: int, random: Random) -> DescribedFault:
    """Return a fault of a kind that acts on nodes, and not on links."""
    nodes = tuple(victims)
    fault: NodesFault
    if kind == "pause":
        fault = Pause(nodes=nodes)
    elif kind == "thread":
        fault = Pause(nodes=nodes, one_thread=int(log_uniform(random, 1, CLOCK_READINGS_MAX)))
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


def partition_fault(links: Collection[Edge], *, delays_messages: bool) -> DescribedFault:
    """Return a fault that blocks these links.

    With `delays_messages`, the messages arrive when the fault ends.  Otherwise they are lost, as are those in flight.
    """
    if not delays_messages:
        return partition(links, in_flight=True)
    fault = Link(links=tuple(sorted(links)), latency_ms=HELD_MS)
    return fault, fault.describe("")


def reset_fault(links: Collection[Edge], random: Random) -> DescribedFault:
    """Return a fault that resets the connections on these links."""
    fault = Reset(links=tuple(links), at=random.choice(MOMENTS), every=random.choice(EVERY))
    return fault, fault.describe("")


def links_of(victims: Sequence[int], nodes: Sequence[int], allowed: Collection[int]) -> list[Edge]:
    """Return the links between the victims and the other nodes, or all links if all nodes are victims.

    A link is left out unless one of its ends is among the `allowed` nodes, whose roles tolerate the fault.
    """
    all_are_victims = len(victims) == len(nodes)
    links = [(a, b) for a, b in permutations(nodes, 2) if all_are_victims or (a in victims) != (b in victims)]
    return [(a, b) for a, b in links if a in allowed or b in allowed]


def in_one_direction(links: Sequence[Edge], victims: Collection[int], random: Random) -> list[Edge]:
    """Return either the links from the victims or the links to them, at random."""
    side = random.choice((0, 1))
    return [link for link in links if link[side] in victims]


def in_order_of_return(links: Sequence[Edge], victims: Collection[int], end: End, random: Random) -> list[list[Edge]]:
    """Return the batches in which the links come back.  An inward link is one that leads to a victim."""
    if end == "at-once":
        return [list(links)] if links else []
    shuffled = random.sample(links, len(links))
    inward = _batches([link for link in shuffled if link[1] in victims])
    outward = _batches([link for link in shuffled if link[1] not in victims])
    batches = [*outward, *inward] if end == "outward-first" else [*inward, *outward]
    if end == "any-order":
        random.shuffle(batches)
    return batches


def _batches(links: list[Edge]) -> list[list[Edge]]:
    count = min(len(links), BATCHES_MAX)
    return [links[start::count] for start in range(count)]
