"""Virtual time: a heap of events, and a hash of everything that happened.

Events at the same time run in the order in which they were scheduled.  So a run depends only on its plan.  The trace
hash covers each delivered frame with its time, sender, receiver and bytes, and all other noted entries.  Two runs with
the same hash did the same things at the same times.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from hashlib import blake2b
from heapq import heapify, heappop, heappush
from itertools import count
from typing import Any, NamedTuple

_NOTES_A_BATCH = 512
Entry = tuple[int, int, Callable[..., object], tuple[Any, ...]]
"""An event: its time, its number, a function and the arguments."""


class WorkDone(NamedTuple):
    """What a simulator has done so far.  Equal runs have equal counts, on any machine."""

    events: int = 0
    system_calls: int = 0


def do_nothing() -> None:
    """Stands where a call is needed and only its time matters, or until the real call is known."""


class Loop:
    """Makes planned calls in the order of their times, on a virtual clock in integer nanoseconds from 0.

    `events` counts the calls so far.  Work that costs more than one call adds to it.  `review` is called before the
    next event if `events` and the waiting events together exceed `review_at`.

    `agenda` is a second heap, for the harness's own calls.  These do not count as events.  Thousands of them wait at
    once, and would slow down each use of `heap`.
    """

    __slots__ = (
        "_hash",
        "_notes",
        "agenda",
        "count",
        "events",
        "heap",
        "held_calls",
        "now",
        "review",
        "review_at",
        "stopped",
    )

    def __init__(self) -> None:
        self.now = 0
        self.events = 0
        self.held_calls = 0
        """The system calls of supervised programs.  Each costs about as much as an event, but makes no storm."""
        self.stopped = False
        self.heap: list[Entry] = []
        self.agenda: list[Entry] = []
        self.review: Callable[[], None] = lambda: None
        self.review_at = 1 << 62
        self.count = count().__next__
        self._hash = blake2b(digest_size=16)
        self._notes: list[bytes] = []

    def at(self, when: int, call: Callable[..., object], *arguments: Any) -> None:
        """Run `call(*arguments)` at the time `when`, or now if that time has passed."""
        now = self.now
        heappush(self.heap, (when if when > now else now, self.count(), call, arguments))

    def schedule(self, when: int, call: Callable[[], object]) -> None:
        """The same as `at`, for a call of the harness."""
        now = self.now
        heappush(self.agenda, (when if when > now else now, self.count(), call, ()))

    def upcoming(self) -> Entry:
        return min(self.heap[:1] + self.agenda[:1])

    def hasten(self, call: Callable[..., None], line: Callable[..., tuple[Hashable, int] | None]) -> None:
        """Let waiting calls of `call` happen sooner, such as the arrival of frames when a fault no longer delays them.

        `line(*arguments)` returns (a key, the latest time for this call), or None to leave the call as it is.  Calls
        with the same key keep their order.
        """
        heap, now = self.heap, self.now
        lines: dict[Hashable, list[tuple[int, int, int, int]]] = {}
        for index, (when, number, waiting, arguments) in enumerate(heap):
            found = line(*arguments) if waiting == call else None
            if found is not None and when >= (by := max(now, found[1])):
                lines.setdefault(found[0], []).append((when, number, index, by))
        for held in lines.values():
            numbers = sorted(number for _, number, _, _ in held)
            for (_, _, index, by), number in zip(sorted(held), numbers, strict=True):
                heap[index] = (by, number, *heap[index][2:])
        heapify(heap)

    def cancel(self, call: Callable[..., None], applies: Callable[..., bool]) -> None:
        """Remove the waiting calls of `call` for which `applies(*arguments)` is true."""
        self.heap[:] = [entry for entry in self.heap if not (entry[2] == call and applies(*entry[3]))]
        heapify(self.heap)

    def note(self, entry: bytes) -> None:
        """Add `entry` to the trace hash."""
        self._notes.append(entry)
        if len(self._notes) >= _NOTES_A_BATCH:
            self._flush()

    def run(self, until: int | None = None) -> None:
        """Run events until `stopped` is set, no event is left, or the next event is after `until`."""
        heap, agenda = self.heap, self.agenda
        while not self.stopped:
            first = heap if heap and not (agenda and agenda[0] < heap[0]) else agenda
            if not first:
                return
            if until is not None and first[0][0] > until:
                self.now = until
                return
            if self.events + len(heap) > self.review_at:
                self.review()
            self.now, _, call, arguments = heappop(first)
            if first is heap:
                self.events += 1
            if len(arguments) == 3:  # as for every frame: Python inlines a call only without *
                call(arguments[0], arguments[1], arguments[2])
            else:
                call(*arguments)

    def work_done(self) -> WorkDone:
        return WorkDone(self.events, self.held_calls)

    def trace_hash(self) -> str:
        """Return the hash of all entries so far, as 32 hex digits."""
        self._flush()
        return self._hash.copy().hexdigest()

    def _flush(self) -> None:
        self._hash.update(b"".join(self._notes))
        self._notes.clear()
