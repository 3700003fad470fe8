"""Grudges: the shapes of network partitions, as lists of directed links to cut.

Each function takes the nodes and a random stream.  The stream shuffles the nodes, so the seed decides which nodes are
cut off.  The names are Jepsen's (`jepsen/nemesis.clj`).

    halves              a b | c d          two sides of n // 2 and the rest
    isolate-one         a | b c d          one node alone
    majority-minority   a b c | d e        the largest minority, and the rest
    quorum              a b c | d          exactly n - f nodes, and the rest; f = (n - 1) // 3
    below-quorum        a b | c d          one node fewer than n - f, and the rest
    bridge              a b - c - d e      two sides, and one node that is connected to both
    ring                a-b-c-d-e-a        each node is connected to its two neighbours
    majorities-ring     a-b-c-d-e-a        each node is connected to a majority; no two majorities are the same
    one-way             a b -> c d         frames arrive in one direction only
    random              a -> b, c - d      each directed link is cut with probability one half
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from random import Random

Links = tuple[tuple[int, int], ...]
Grudge = Callable[[Sequence[int], Random], Links]


def _shuffled(nodes: Sequence[int], random: Random) -> list[int]:
    order = sorted(nodes)
    random.shuffle(order)
    return order


def _sorted(links: Iterable[tuple[int, int]]) -> Links:
    return tuple(sorted(links))


def groups(parts: Sequence[Sequence[int]]) -> Links:
    """The links between different groups, in both directions.  A node in no group keeps all its links."""
    targets_of: list[tuple[int, list[int]]] = []
    for index, part in enumerate(parts):
        others = sorted(node for other in (*parts[:index], *parts[index + 1 :]) for node in other)
        targets_of += [(source, others) for source in part]
    # The links are made in order, so the last sorting has little to do even for a million of them.
    return _sorted([(source, target) for source, others in sorted(targets_of) for target in others])


def halves(nodes: Sequence[int], random: Random) -> Links:
    """The links to cut so that the nodes form two sides of equal size.

    With an odd number, one side has one node more.
    """
    order = _shuffled(nodes, random)
    return groups([order[: len(order) // 2], order[len(order) // 2 :]])


def isolate_one(nodes: Sequence[int], random: Random) -> Links:
    """The links to cut between one random node and all others."""
    order = _shuffled(nodes, random)
    return groups([order[:1], order[1:]])


def majority_minority(nodes: Sequence[int], random: Random) -> Links:
    """The links to cut between the largest minority, (n - 1) // 2 nodes, and the rest."""
    order = _shuffled(nodes, random)
    return groups([order[: (len(order) - 1) // 2], order[(len(order) - 1) // 2 :]])


def quorum(nodes: Sequence[int], random: Random) -> Links:
    """The links to cut between exactly n - f nodes and the rest.  With fewer than four nodes there are none."""
    order = _shuffled(nodes, random)
    faulty = (len(order) - 1) // 3
    return groups([order[:faulty], order[faulty:]])


def below_quorum(nodes: Sequence[int], random: Random) -> Links:
    """The links to cut between n - f - 1 nodes and the rest, so that no side has a quorum."""
    order = _shuffled(nodes, random)
    faulty = (len(order) - 1) // 3
    return groups([order[: faulty + 1], order[faulty + 1 :]])


def bridge(nodes: Sequence[int], random: Random) -> Links:
    """The links to cut between two sides.  One node keeps its links to both."""
    order = _shuffled(nodes, random)[1:]
    return groups([order[: len(order) // 2], order[len(order) // 2 :]])


def ring(nodes: Sequence[int], random: Random) -> Links:
    """The links to cut so that each node only reaches its two neighbours in a circle.

    With three nodes there are none.
    """
    return _seen_in_circle(_shuffled(nodes, random), 1)


def majorities_ring(nodes: Sequence[int], random: Random) -> Links:
    """The links to cut so that each node reaches only a majority: itself and its nearest nodes in a circle.

    The majority is the smallest odd one, and no two nodes see the same one.  A link is cut in both directions or in
    none, so every request can be answered.  With three nodes only the link between the ends of a - b - c is cut.  With
    two nodes nothing is cut.
    """
    order = _shuffled(nodes, random)
    if len(order) == 3:
        return groups([order[:1], order[2:]])
    reach = (len(order) // 2 + 1) // 2
    return _seen_in_circle(order, reach)


def _seen_in_circle(order: list[int], reach: int) -> Links:
    count = len(order)
    return _sorted(
        (order[i], order[j])
        for i in range(count)
        for j in range(count)
        if i != j and min((i - j) % count, (j - i) % count) > reach
    )


def one_way(nodes: Sequence[int], random: Random) -> Links:
    """The links to cut from one half of the nodes to the other half.  Frames in the other direction arrive."""
    order = _shuffled(nodes, random)
    half = len(order) // 2
    return _sorted((a, b) for a in order[:half] for b in order[half:])


def random_grudge(nodes: Sequence[int], random: Random) -> Links:
    """The links to cut: each directed link with probability one half.  If no link is drawn, one random link.

    Otherwise one seed in 2 ** (n * (n - 1)) would have no fault: with three nodes, one in 64.
    """
    order = sorted(nodes)
    links = [(a, b) for a in order for b in order if a != b]
    cut = [link for link in links if random.random() < 0.5]
    return _sorted(cut or (random.sample(links, 1) if links else []))


GRUDGES: dict[str, Grudge] = {
    "below-quorum": below_quorum,
    "bridge": bridge,
    "halves": halves,
    "isolate-one": isolate_one,
    "majorities-ring": majorities_ring,
    "majority-minority": majority_minority,
    "one-way": one_way,
    "quorum": quorum,
    "random": random_grudge,
    "ring": ring,
}
"""The shapes by the names that campaigns use."""
