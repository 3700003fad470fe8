"""No poll shows a send before its transaction has committed.

So a transaction does not poll its own send.  Nor is there a cycle of transactions in which each has polled a send of
the one before, or began after that one had ended.  The order of offsets adds no edge, because sends may interleave.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict, deque
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from operator import attrgetter

from checkers.jepsen.kafka.steps import Message, Operation, place
from checkers.linear.explain import show
from checkers.places import named
from checkers.transactions.graph import components
from checkers.verdict import Anomaly
from checkers.words import short

CYCLES_SHOWN = 3
EDGES_SHOWN = 8


def own_sends(operations: Sequence[Operation], senders: Mapping[Message, Operation]) -> Iterator[tuple[str, Anomaly]]:
    """Yield each anomaly with its key."""
    for operation in operations:
        own = (message for message in operation.polled() if senders.get(message) is operation)
        for key, value in islice(own, 1) if operation.sends else ():
            words = f"{place(operation.call)} has polled its own send of {short(value)}, which was not committed yet"
            yield key, Anomaly("precommitted-read", words, [operation.call.line])


def cycles(operations: Sequence[Operation], senders: Mapping[Message, Operation]) -> Iterator[Anomaly]:
    """Without a call that both sends and polls, each cycle has a poll that ended before its send began: a phantom."""
    if not any(operation.sends and operation.batches for operation in operations):
        return
    graph = _Graph([operation for operation in operations if not operation.call.failed], senders)
    for cycle in islice(graph.cycles(), CYCLES_SHOWN):
        steps = zip(cycle, [*cycle[1:], cycle[0]], strict=True)
        sentences = [_sentence(source, target, senders) for source, target in islice(steps, EDGES_SHOWN)]
        if len(cycle) > EDGES_SHOWN:
            sentences.append(f"{len(cycle) - EDGES_SHOWN:,} more lead back")
        claim = f"each of {len(cycle):,} transactions must commit before the next, in a cycle"
        yield Anomaly("G1c", f"{claim}: {'; '.join(sentences)}", [operation.call.line for operation in cycle])


def _sentence(source: Operation, target: Operation, senders: Mapping[Message, Operation]) -> str:
    first, second = named(source.call.line), named(target.call.line)
    for key, value in target.polled():
        if senders.get((key, value)) is source:
            return f"{first} sent {short(value)} to key {show(key)}, and {second} polled that"
    return f"{first} ended before {second} began"


class _Graph:
    """The operations are the vertices from 1.  Each later vertex is the moment at which an operation has ended."""

    def __init__(self, operations: list[Operation], senders: Mapping[Message, Operation]) -> None:
        self._operations = operations
        vertex_of = {operation: vertex for vertex, operation in enumerate(operations, 1)}
        ended = sorted((operation for operation in operations if operation.call.ok), key=attrgetter("call.end"))
        ends = [operation.call.end for operation in ended]
        first_moment = len(operations) + 1
        self._size = first_moment + len(ended)
        self._edges = [(vertex_of[operation], moment) for moment, operation in enumerate(ended, first_moment)]
        self._edges += [(moment, moment + 1) for moment in range(first_moment, self._size - 1)]
        for operation, vertex in vertex_of.items():
            if ended_before := bisect_left(ends, operation.call.start):
                self._edges.append((first_moment + ended_before - 1, vertex))
            for sender in dict.fromkeys(map(senders.get, operation.polled())):
                # A send that began after the poll had ended is reported as a phantom.
                if sender in vertex_of and sender is not operation and sender.call.start <= operation.call.end:
                    self._edges.append((vertex_of[sender], vertex))

    def cycles(self) -> Iterator[list[Operation]]:
        """Yield one cycle of each strongly connected component."""
        labels = components(self._size, [edge[0] for edge in self._edges], [edge[1] for edge in self._edges])
        onward: dict[int, list[int]] = defaultdict(list)
        for source, target in self._edges:
            if labels[source] == labels[target]:
                onward[source].append(target)
        for start in {labels[vertex]: vertex for vertex in sorted(onward, reverse=True)}.values():
            cycle = _cycle_through(start, onward)
            yield [self._operations[vertex - 1] for vertex in cycle if vertex <= len(self._operations)]


def _cycle_through(start: int, onward: Mapping[int, list[int]]) -> list[int]:
    came_from: dict[int, int] = {}
    waiting = deque([start])
    while start not in came_from:
        vertex = waiting.popleft()
        for target in onward[vertex]:
            if target not in came_from:
                came_from[target] = vertex
                waiting.append(target)
    backwards = [came_from[start]]
    while backwards[-1] != start:
        backwards.append(came_from[backwards[-1]])
    return backwards[::-1]
