"""Queues: clients enqueue unique messages, and dequeue at the campaign's share of reads.

A dequeue returns one message, or None if the queue is empty.  The harness drains by dequeues, so a client needs no
third method, and a time-out hides only one message.
"""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

from checkers.history import Element
from harness.plan.workloads.workload import Draft, Shares, Workload


def _operations(shares: Shares, random: Random, values: Iterator[Element]) -> Iterator[Draft]:
    while True:
        yield ("dequeue", None, None) if random.random() < shares.reads else ("enqueue", next(values), None)


WORKLOAD = Workload(
    operations=_operations,
    reads=(),
    final_reads=("dequeue",),
    drains=True,
    checker="queue",
    claim="each acknowledged message comes out of its queue, and no other",
    example=([("enqueue", 7)], None),
    then=lambda _: {"dequeue": None},
    linearizable=True,
    void=("enqueue",),
)
