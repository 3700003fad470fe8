"""Runs a node's threads one at a time, in an order drawn from the seed.  All their waits are in virtual time.

A simulated thread is a `Strand`.  A real thread carries it, so thread-locals, contextvars and native code behave as
usual.  The invariant: of all real threads, the simulator's included, exactly one runs.  The others are blocked on
native locks, so the operating system has nothing to choose.  Greenlets would not do, as they share thread-locals.

How a thread gets its turn.  There is no run queue and no scheduler beside the simulator's heap of events:

1. `Strand.wake` plans an event, a drawn time ahead.  So the seed decides which of two woken threads comes first.
2. At that time the simulator makes a step of the node, which calls `Strand.resume`.  A paused node makes the step after
   its pause, and a killed node never.  That is all it takes to stop their threads.
3. `Strand.run` releases the lock on which the thread is parked, and blocks the simulator's thread on a second lock.
4. The thread runs the program until it calls `Strand.park`.  That releases the second lock, and blocks on the first.
   The step goes on.  No virtual time has passed in the turn.

A turn ends in one of these ways:

    the thread                          in                      its next turn is planned by
    must wait                           `Waiters.wait`          whoever ends the wait, or the time-out
    is at a lock, queue or socket       `give_way`, if drawn    itself
    has made a drawn number of calls    `Strand._count_call`    itself
    polls a clock                       `read_clock`            itself
    finds its node killed               `halt`                  nobody
    has ended                           `Strand._carry`         nobody

A wait with a time-out can have two planned events.  Each has the number of the wait, so the later one does nothing.

The main thread has the event loop.  It needs no `wake` for its callbacks: each step that leaves some ready runs it.
An event loop can block too, and then needs a real thread of its own.  That makes each step several times slower.  So
loops run on the simulator's thread until a program needs more.  A callback cannot move to another thread, so the run
then begins again with `own_loops`.  The trace is the same in both ways.

`thread_calls` and `locks` put all this behind the standard library.
"""

from __future__ import annotations

import _thread
import sys
import threading
from _thread import allocate_lock, get_ident
from collections.abc import Callable, Container, Sequence
from functools import cached_property
from importlib import _bootstrap
from random import Random
from types import FrameType
from typing import NamedTuple, NoReturn

from harness.backends.simulator.aio import code_coverage, fence, running
from harness.backends.simulator.loop import do_nothing
from harness.backends.simulator.tcpip.endpoint import Endpoint

WAKE_NS = (1_000, 200_000)
"""A thread that can run does so after a time in this range.  That decides the order of threads."""
SWITCH_CHANCE = 0.1
"""The chance of a short switch at each `give_way`."""

# Code takes no time, so two requests would hardly ever overlap.  A stall keeps a thread off the processor for a while.
STALL_NS = 5_000_000
"""The longest stall.  This is Python's own switch interval."""
STALL_SHARE = 0.2
"""The largest share of a node's time that stalls take.  More would make a correct program miss its deadlines."""
STALLS_AHEAD_NS = 50_000_000
"""Stalls may use up their share of so much time in advance."""
STALL_CHANCE = 0.03
"""The chance of a stall at each `give_way`."""
NESTED_LOCK_STALL_CHANCE = 0.5
"""The chance of a stall before a lock inside of another.  A deadlock needs a switch at this place."""
PREEMPTION_CHANCE = 0.25
"""The chance that a turn is to end with a stall at some call."""
CALLS_BITS = 7
"""A thread that is to be preempted makes up to 2**7 calls before that."""

CLOCK_READS, CLOCK_READS_NS = 100, 2_000_000
"""So many reads of a clock in one turn take this time.  A loop that ends at a deadline would otherwise never end."""
THREADS_MAX = 10_000
"""Of one run at one time.  Those of killed nodes count, because ending them would run their `finally`."""
MAIN = get_ident()
"""The id of the simulator's thread.  Each node sees it as the id of its main thread."""

_start_thread = _thread.start_new_thread
_start_joinable_thread = getattr(_thread, "start_joinable_thread", None)  # since Python 3.13
_real_threads = 0

current: Strand | None = None
"""The simulated thread that runs.  None on the simulator's thread."""
own_loops = False
"""Whether each event loop of this run has a real thread."""
may_stall = True
"""False in a run that judges latency."""
run_again: Callable[[], object] = do_nothing
"""Ends this process, and has the run repeated with `own_loops`.  The process of a run sets this."""


class Threads:
    """The threads of one life.  `main` has the event loop, which `run_ready` runs until it has nothing to do.

    Threads are preempted only in `modules`.  All nodes share the others, and a kill would leave those half changed.
    """

    def __init__(self, life: running.Life, run_ready: Callable[[], None], modules: Container[str]) -> None:
        self.life = life
        self.modules = modules
        self.in_use = False
        """Whether the program has started a thread, or has waited.  Until then, a sleep stops the whole node."""
        self.started: dict[int, Strand] = {}
        """The threads that the program has started and that have not ended, by their ids."""
        self.idle = True
        """Whether the event loop is between callbacks."""
        self.stalls_paid_at = 0
        """The time at which the stalls so far will be no more than STALL_SHARE."""
        self.import_locks: dict[str, object] = {}
        """Stands in for importlib's table of module locks.  It is empty unless an import is under way."""
        self.excepthook: Callable[[threading.ExceptHookArgs], object] = threading.__excepthook__
        self._run_ready = run_ready
        self.main: Strand | None = None
        if own_loops:
            self.main = Strand(self, self._run_event_loop, threading.main_thread())

    @cached_property
    def random(self) -> Random:
        return Random(self.life.pid)  # a stream of its own, which follows from the seed

    def use(self) -> None:
        """Call this before the program starts a thread or waits.  It returns only in a run with `own_loops`."""
        if not own_loops:
            run_again()
        self.in_use = True

    def is_settled(self) -> bool:
        """Return whether the loop is between callbacks, and no thread is inside of a lock."""
        if not self.idle:
            return False
        return not self.started or not any(strand.locks_held for strand in self.started.values())

    def may_switch(self) -> bool:
        """Never within an import: another node would see a shared module half made."""
        return bool(self.started) and not self.import_locks

    def draws_stall(self, chance: float) -> bool:
        is_within_share = self.stalls_paid_at <= self.life.now + STALLS_AHEAD_NS
        return may_stall and is_within_share and self.random.random() < chance

    def _run_event_loop(self) -> None:
        assert self.main is not None
        while True:
            self.idle = False
            self._run_ready()
            self.idle = True
            self.main.park()  # until `AsyncioNode.step` has more callbacks


class Wait(NamedTuple):
    """A wait without a time-out.  `what` completes "waits for"."""

    waiters: Waiters
    what: str
    since: int


class Strand:
    """A simulated thread.  `thread` is the program's object for it, and `ident` the id that the program sees."""

    def __init__(self, threads: Threads, body: Callable[[], None], thread: threading.Thread) -> None:
        self.threads = threads
        self.thread = thread
        self.ident = thread.ident or MAIN
        self.real_ident = 0
        """The id of the real thread, once that exists."""
        self.done = False
        self.clock_reads = 0
        self.locks_held = 0
        """Those that it has taken through `with`, and the reentrant ones."""
        self.joiners = _Joiners(self)
        self.stuck: Wait | None = None
        """`deadlocks` reads this and `future_worker`."""
        self.future_worker: Callable[[], Strand | None] | None = None
        """Returns the thread that works on the future for which this one waits."""
        self.waiting: tuple[Waiters, str] | None = None
        """Its present wait, with or without a time-out, and the words for it."""
        self._body = body
        self.wait_number = 0
        self._calls_left = 0
        """Until it is preempted.  With 0, calls are not counted."""
        self._join_real_thread: Callable[[], object] = do_nothing

        # These native locks are signals: one thread blocks in `acquire` until the other calls `release`.
        self._turn_begins = allocate_lock()
        self._turn_ends = allocate_lock()
        self._turn_begins.acquire()
        self._turn_ends.acquire()

    def wake(self, after_ns: int = 0) -> None:
        """Plan the end of the present wait.  A thread that calls this for itself then parks."""
        life = self.threads.life
        latency_ns = self.threads.random.randint(*WAKE_NS)
        life.at(life.now + after_ns + latency_ns, self.resume, self.wait_number)

    def resume(self, wait_number: int) -> None:
        if wait_number != self.wait_number:  # an earlier event has ended that wait
            return
        self.wait_number += 1
        number_in_trace = 0 if self.ident == MAIN else self.ident  # MAIN differs between processes
        self.threads.life.note(f"runs thread {number_in_trace}")
        self.run()

    def run(self) -> None:
        """Give this thread a turn, and block the caller until the turn ends."""
        global current
        threads = self.threads
        if not self.real_ident:  # as late as this, so that the process that forks has no threads
            self._start_real_thread()

        # The caller is a simulated thread if it has caused a kill: see `databases.take_over`.
        caller, callers_ident = current, running.thread
        current, running.thread = self, self.real_ident
        # Python has these two once for the process, and each life needs its own.
        vars(_bootstrap)["_module_locks"] = threads.import_locks
        threading.excepthook = threads.excepthook

        self._turn_begins.release()
        self._turn_ends.acquire()

        threads.excepthook = threading.excepthook  # the program may have set it
        current, running.thread = caller, callers_ident
        if self.done:
            self._end_real_thread()

    def park(self) -> None:
        """End this thread's turn, and return in its next one.  Only the thread itself calls this."""
        self._stop_counting_calls()

        self._turn_ends.release()
        self._turn_begins.acquire()

        self.clock_reads = 0
        threads = self.threads
        if threads.may_switch() and threads.draws_stall(PREEMPTION_CHANCE):
            self._plan_preemption()

    def stall(self) -> None:
        threads = self.threads
        span_ns = threads.random.randrange(STALL_NS)
        cost_ns = int(span_ns / STALL_SHARE)
        threads.stalls_paid_at = max(threads.stalls_paid_at, threads.life.now) + cost_ns
        self.wake(span_ns)
        self.park()

    def _plan_preemption(self) -> None:
        """End this turn at a call, as Python may.  So a race shows even where the program takes no lock."""
        random = self.threads.random
        calls_max = 1 << random.randint(1, CALLS_BITS)  # two draws favour small numbers, since most turns are short
        self._calls_left = random.randint(1, calls_max)
        sys.setprofile(self._count_call)

    def _count_call(self, frame: FrameType, event: str, _: object) -> None:
        """Count the start of a Python function and the end of a native one.  CPython switches at these places, too."""
        if event not in ("call", "c_return"):
            return
        if frame.f_globals.get("__name__", "") not in self.threads.modules:
            return
        if self._calls_left > 1:
            self._calls_left -= 1
        elif running.node is self.threads.life and self.threads.may_switch():  # or else at a later call
            self.stall()

    def _stop_counting_calls(self) -> None:
        if self._calls_left:
            self._calls_left = 0
            sys.setprofile(None)

    def _start_real_thread(self) -> None:
        """Return when the new thread is parked before its first turn."""
        global _real_threads
        _real_threads += 1
        node, running.node = running.node, None  # `fence` refuses a real thread that a node starts
        try:
            if _start_joinable_thread is None:
                _start_thread(self._carry, ())
            else:
                self._join_real_thread = _start_joinable_thread(self._carry).join
        except RuntimeError:
            _end_run_at_limit(_real_threads, "this machine's")
        self._turn_ends.acquire()
        running.node = node

    def _carry(self) -> None:
        """Be the real thread, from its start to its end."""
        self.real_ident = get_ident()
        code_coverage.measure_this_thread()
        if _start_joinable_thread is None:
            sentinel = vars(_thread)["_set_sentinel"]()  # Python releases this lock after the thread's end
            sentinel.acquire()
            self._join_real_thread = sentinel.acquire
        self.park()
        try:
            self._body()
        finally:
            self._stop_counting_calls()
            self.done = True
            self.joiners.wake_all()
            self._turn_ends.release()
            # The real thread must not end while this strand is `current`.  Its end runs finalizers of the program, and
            # these would try to give way.  So it waits once more, until `_end_real_thread` lets it go.
            self._turn_begins.acquire()

    def _end_real_thread(self) -> None:
        global _real_threads
        _real_threads -= 1
        self._turn_begins.release()
        self._join_real_thread()  # the finalizers of its thread-locals must not run beside other code


class Waiters:
    """The threads that wait for one thing.  A woken thread must check again whether it can go on."""

    for_input = True
    """Whether anything but a thread of the same life can end the wait."""
    endpoints: Sequence[Endpoint] = ()
    """The sockets whose change can end the wait."""

    def __init__(self) -> None:
        self._strands: list[Strand] = []

    def holder(self) -> Strand | None:
        """Return the only thread that can end the wait, if that is known."""
        return None

    def wait(self, timeout_ns: int | None, what: str) -> bool:
        """Park the thread that runs.  Return False after the time-out.  `what` completes "waits for"."""
        if timeout_ns is not None and timeout_ns <= 0:
            return False
        if running.node is not None:
            running.node.threads.use()
        strand = current
        if strand is None or running.node is None:
            raise SystemExit("a finalizer or an invariant cannot wait")

        if timeout_ns is None:
            strand.stuck = Wait(self, what, strand.threads.life.now)
        else:
            strand.wake(timeout_ns)
        self._strands.append(strand)
        strand.waiting = (self, what)
        strand.park()
        strand.stuck = strand.waiting = None

        timed_out = strand in self._strands  # `_wake` would have removed it
        if timed_out:
            self._strands.remove(strand)
        return not timed_out

    def wake_all(self) -> None:
        while self._strands:
            self._wake(0)

    def wake_one(self) -> None:
        """Wake a drawn thread.  Python's locks promise no order, either."""
        if self._strands:
            random = self._strands[0].threads.random
            self._wake(random.randrange(len(self._strands)))

    def refuse_other_lives(self) -> None:
        """A pool or a queue in a shared module would let one node's thread work for another node."""
        if running.node is None or not self._strands:
            return
        if self._strands[0].threads.life is not running.node:
            fence.refuse("wakes a thread of another node or of an earlier life, through a module that all nodes share")

    def _wake(self, index: int) -> None:
        fence.note_waker()
        strand = self._strands.pop(index)
        strand.stuck = strand.waiting = None
        strand.wake()


class _Joiners(Waiters):
    for_input = False

    def __init__(self, strand: Strand) -> None:
        super().__init__()
        self._strand = strand

    def holder(self) -> Strand | None:
        return self._strand


def give_way(*, before_lock: bool = False) -> None:
    """Let other threads and the node's kernel run first, if the seed says so."""
    strand = current
    if strand is None or running.node is None or not strand.threads.may_switch():
        return
    stall_chance = STALL_CHANCE
    if before_lock and strand.locks_held:
        stall_chance = NESTED_LOCK_STALL_CHANCE
    if strand.threads.draws_stall(stall_chance):
        strand.stall()
    elif strand.threads.random.random() < SWITCH_CHANCE:
        strand.wake()
        strand.park()


def read_clock() -> None:
    """Count a read of a clock, and let time pass for a thread that polls."""
    strand = current
    if strand is None or not strand.threads.in_use:
        return
    strand.clock_reads += 1
    if strand.clock_reads >= CLOCK_READS and not strand.done:
        strand.wake(CLOCK_READS_NS)
        strand.park()


def halt() -> None:
    """Never return if the thread's node was killed, and the program has threads."""
    strand = current
    if strand is not None and strand.threads.in_use and not strand.threads.life.alive:
        strand.park()


def check_thread_limit() -> None:
    if _real_threads >= THREADS_MAX:
        _end_run_at_limit(THREADS_MAX, "the simulator's")


def _end_run_at_limit(limit: int, whose: str) -> NoReturn:
    place = fence.place()
    running.node = None
    fence.end_run(f"{place} needs more than {limit:,} threads with those of killed nodes, which is {whose} limit")


def nanoseconds(seconds: float | None) -> int | None:
    """Convert a time-out.  An infinite one becomes about 30 years."""
    if seconds is None:
        return None
    return int(min(seconds, 1e9) * 1e9)
