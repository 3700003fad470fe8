"""Finds the threads of a life that can never go on.  Only waits without a time-out count.

There are two kinds.  In a cycle, each thread waits for a lock, a future or the end of the next one.  Or the event loop
and all other threads wait, and none of them for input or for time.  An idle worker of a pool is in neither.

Cannot see: a lost notification while some thread runs, and a lock that a thread has kept beyond its end.
"""

from __future__ import annotations

import sys
import traceback
from typing import NamedTuple

from harness.backends.simulator.aio.threads import Strand, Threads
from harness.subjects.adapter.exceptions import line_of, name_of_thread, place_of
from harness.subjects.adapter.log import storable
from harness.support.frames import is_theirs

STANDS_NS = 10**9
"""A cycle counts after this time, because another thread may still cancel a future or release a lock."""
THREADS_SHOWN, FRAMES_SHOWN = 8, 8


class Deadlock(NamedTuple):
    since: int
    threads: str
    """The names of the threads."""
    error: str
    traceback: list[str]

    def event(self) -> dict[str, object]:
        return {"in": self.threads, "error": self.error, "traceback": self.traceback}


def find(threads: Threads, now: int) -> Deadlock | None:
    if threads.main is None:  # nothing has ever waited
        return None
    strands = [threads.main, *threads.started.values()]
    if cycle := _cycle(strands):
        if now - _stuck_since(cycle) < STANDS_NS:
            return None
        return _describe(cycle, is_cycle=True)
    if all(map(_waits_for_a_thread, strands)):
        return _describe(strands, is_cycle=False)
    return None


def _waits_for_a_thread(strand: Strand) -> bool:
    return strand.stuck is not None and not strand.stuck.waiters.for_input


def _stuck_since(strands: list[Strand]) -> int:
    return max(strand.stuck.since for strand in strands if strand.stuck)


def _cycle(strands: list[Strand]) -> list[Strand]:
    """Return a cycle of the wait-for graph, or [].  A thread has at most one blocker, so each walk is a plain path."""
    seen: set[Strand] = set()
    for first in strands:
        path: list[Strand] = []
        strand: Strand | None = first
        while strand is not None and strand not in seen:
            seen.add(strand)
            path.append(strand)
            strand = _blocker(strand)
        if strand is not None and strand in path:
            return path[path.index(strand) :]
    return []


def _blocker(strand: Strand) -> Strand | None:
    """Return the only thread that can end this thread's wait, if that is known."""
    if strand.stuck is None:
        return None
    if holder := strand.stuck.waiters.holder():
        return holder
    if strand.future_worker:
        return strand.future_worker()
    return None


def _describe(stuck: list[Strand], *, is_cycle: bool) -> Deadlock:
    shown = stuck[:THREADS_SHOWN]
    names = _distinct_names(stuck)
    top_frames = sys._current_frames()
    lines: list[str] = []
    places: list[str] = []
    for strand in shown:
        stack = traceback.extract_stack(top_frames[strand.real_ident])
        frames = [frame for frame in stack if is_theirs(frame.filename)]
        lines.append(f"{names[strand]} waits for {_reason(strand, names)}:")
        lines.extend(map(line_of, frames[-FRAMES_SHOWN:]))
        if frames:
            places.append(place_of(frames[-1]))

    if not is_cycle:
        error = "all threads wait"
        places = places[:1]
    elif len(stuck) > 1:
        error = "threads wait for each other"
    else:
        error = "a thread waits for itself"
    if places:
        error += f" ({', '.join(sorted(set(places)))})"

    threads = ", ".join(dict.fromkeys(map(_name, shown)))
    return Deadlock(_stuck_since(stuck), storable(threads), storable(error), list(map(storable, lines)))


def _name(strand: Strand) -> str:
    if strand is strand.threads.main:
        return "the main thread"
    return f"the thread {name_of_thread(strand.thread)}"


def _distinct_names(strands: list[Strand]) -> dict[Strand, str]:
    """Number all threads if two have the same name."""
    names = {strand: _name(strand) for strand in strands}
    if len(set(names.values())) == len(names):
        return names
    return {strand: f"{names[strand]} ({number})" for number, strand in enumerate(strands, 1)}


def _reason(strand: Strand, names: dict[Strand, str]) -> str:
    """Complete "waits for"."""
    assert strand.stuck is not None
    blocker = _blocker(strand)
    if blocker is None:
        return "another thread"
    name = names.get(blocker) or _name(blocker)
    if strand.stuck.waiters.holder():
        return f"{strand.stuck.what} of {name}"
    return f"a future of {name}"
