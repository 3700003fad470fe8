"""Decides a register with unique values and ties (`checkers.ties`), after the zones have found no contradiction.

A linearization puts whole chains one after the other (`zones`).  A chain must precede another if one of its calls ends
before a call of the other starts, or is tied to one.  The calls are linearizable exactly if no tie leads back within a
chain, and if the chains can be taken one by one, each when no remaining chain must precede it.  That takes n log n.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from heapq import heapify, heappop, heappush
from math import inf
from operator import attrgetter

from checkers.calls import Call
from checkers.ties import ties

Steps = Sequence[Sequence[Call]]
"""The calls of a chain: a write, the reads of its value, a compare-and-set, the reads of its value, and so on."""


@dataclass(eq=False)
class _Chain:
    """`earlier` and `later` are the chains to which a tie leads.  `waits_for` counts the remaining earlier ones."""

    calls: list[Call]
    first_end: float
    last_start: float
    earlier: list[_Chain] = field(default_factory=list)
    later: list[_Chain] = field(default_factory=list)
    waits_for: int = 0
    is_taken: bool = False

    def __lt__(self, other: _Chain) -> bool:
        return self.last_start < other.last_start


def against_ties(all_steps: Sequence[Steps]) -> list[Call]:
    """Return calls that are not linearizable, or none if all are."""
    chains = []
    places: dict[int, tuple[_Chain, int]] = {}
    for steps in all_steps:
        calls = [call for step in steps for call in step]
        chain = _Chain(calls, min(call.end for call in calls), max(call.start for call in calls))
        chains.append(chain)
        places |= {id(call): (chain, place) for place, step in enumerate(steps) for call in step}
    for first, second in ties(call for chain in chains for call in chain.calls):
        (source, source_place), (target, target_place) = places[id(first)], places[id(second)]
        if source is not target:
            source.later.append(target)
            target.earlier.append(source)
            target.waits_for += 1
        elif source_place > target_place:
            return source.calls
    return [call for chain in _cycle(chains) for call in chain.calls]


def _cycle(chains: list[_Chain]) -> list[_Chain]:
    """Return chains of which each must precede the next, or none if all chains have an order."""
    by_end = sorted(chains, key=attrgetter("first_end"), reverse=True)
    untied = [chain for chain in chains if not chain.waits_for]
    heapify(untied)
    while _drop_taken(by_end):
        first = by_end.pop()
        second = by_end[-1] if _drop_taken(by_end) else None
        by_end.append(first)
        while untied and untied[0].is_taken:
            heappop(untied)
        # A chain's own end does not hold it back, so the first to end is compared with the second.
        if not first.waits_for and first.last_start <= (second.first_end if second else inf):
            taken = first
        elif untied and untied[0].last_start <= first.first_end:
            taken = untied[0]
        else:
            return _walk_back(first, second or first)
        taken.is_taken = True
        for chain in taken.later:
            chain.waits_for -= 1
            if not chain.waits_for:
                heappush(untied, chain)
    return []


def _drop_taken(by_end: list[_Chain]) -> bool:
    """Return whether a chain remains."""
    while by_end and by_end[-1].is_taken:
        by_end.pop()
    return bool(by_end)


def _walk_back(first: _Chain, second: _Chain) -> list[_Chain]:
    """Each remaining chain must follow another: by a tie, or else by time, one of the two that end first."""
    visited: dict[_Chain, int] = {}
    chain = first
    while chain not in visited:
        visited[chain] = len(visited)
        by_time = second if chain is first else first
        chain = next((earlier for earlier in chain.earlier if not earlier.is_taken), by_time)
    return list(visited)[visited[chain] :]
