"""The protocol of a backend, by which one runner drives the simulator, local processes and containers.

No method waits.  The backend calls back, in virtual or in real time.  Times are integer nanoseconds since the
start of the load, on the harness's own clock.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any, Protocol

import msgspec

from checkers.history import Level
from faults.fault import Proof
from faults.planned import Action, PlannedFault, Trigger
from harness.backends.steps import Listener
from harness.plan.bounds import Allowance


class Op(msgspec.Struct, frozen=True):
    """One operation of `client` on one node.  `value` is its argument, any JSON value.

    An operation without an object and a type is about the node itself.  `also` has the further writes of a batch.
    `spread`, `void` and `refusable` say that the action is in these fields of its workload.
    `nameless` is the workload's.
    """

    object: str
    type: str
    action: str
    value: Any = None
    level: Level = "local"
    also: tuple[Op, ...] = ()
    client: str = ""
    spread: bool = False
    void: bool = False
    refusable: bool = False
    nameless: bool = False


class Answer(msgspec.Struct, frozen=True):
    """The outcome of a request: "ok", "fail" (certainly not carried out) or "info" (unknown).

    The value of a write to a CRDT type is a list with the effect of each operation, or None.

    With `breaks_contract`, the node's answer broke the node contract, and `error` says how.

    `took_ns` is the time of the call without the harness's own delays, if the backend has measured that.
    """

    outcome: str
    value: Any = None
    error: str | None = None
    commit: str | None = None
    visible: list[str] | None = None
    certificate: dict[str, Any] | None = None
    breaks_contract: bool = False
    took_ns: int | None = None


FaultDone = Callable[[Proof, str | None], None]
"""Called with (evidence, problem) after a fault has started or ended.

The problem is one line if the fault could not be started or ended, else None.
"""

NodeObserver = Callable[[int, str, int, int, dict[str, Any]], None]
"""Called for each event of a node with (node, event name, node's monotonic ns, node's wall ns, data)."""


class Drift(msgspec.Struct, frozen=True):
    """How late (ns) the harness made its timed calls, and started and ended faults.

    The fields are the median, the 99th percentile and the largest delay.
    """

    p50_ns: int
    p99_ns: int
    max_ns: int

    def line(self) -> str:
        """Return the drift as one line of text."""
        p50, p99, most = (one / 1e6 for one in (self.p50_ns, self.p99_ns, self.max_ns))
        return f"timing drift p50 {p50:.1f} ms, p99 {p99:.1f} ms, max {most:.1f} ms"


class Clock(Protocol):
    """Virtual or real time."""

    def now(self) -> int:
        """Return the nanoseconds since the start of the load."""
        ...

    def call_at(self, at: int, call: Callable[[], None]) -> None:
        """Call `call` once at the time `at`, or as soon as possible after it."""


class Connection(Clock, Protocol):
    """All that a client needs."""

    def invoke(self, node: int, ask: Op, done: Callable[[Answer], None]) -> None:
        """Send a request to a node, on a path that no fault affects.  Of N nodes, N + n is the twin of node n.

        `done` is called at most once, and perhaps never if no answer comes.  So the caller needs its own time-out.
        """


class Injector(Clock, Protocol):
    """All that the nemesis needs."""

    def when(self, trigger: Trigger, call: Callable[[], None]) -> None:
        """Call `call` once, right after the action that the trigger names.  Only possible before `start`."""

    def inject(self, planned: PlannedFault, done: FaultDone) -> None:
        """Start a fault.

        `done` is called once: when the start is confirmed, or when the start has failed and is undone.
        """

    def lift(self, planned: PlannedFault, done: FaultDone) -> None:
        """End a fault.

        `done` is called once: with the observed effects when the end is confirmed, or with a problem.
        """


class Observable(Protocol):
    """What a backend in virtual time offers besides, for reactive faults."""

    def listen(self, actions: Collection[Action], listener: Listener) -> None:
        """From now on, call `listener` inside each step of a node with one of these actions."""

    def end_load(self) -> None:
        """End what the plan has only during the load, such as stalled threads, because the load is over early."""


class Backend(Connection, Injector, Protocol):
    """The life cycle of one cluster for one run."""

    name: str
    network_name: str
    allowance: Allowance

    def start(self, observer: NodeObserver) -> None:
        """Start every node.  `observer` gets what nodes report, and what the backend observes of them."""

    def agents(self) -> list[str]:
        """Return the agent id (hex) of each node, by number."""
        ...

    def hear(self, done: Callable[[], None]) -> None:
        """At the end of a run, record the nodes' remaining events and last measurements.  Then call `done`."""

    def run(self) -> None:
        """Run until a callback calls `stop`."""

    def stop(self) -> None:
        """End `run`.  If it has already ended, end and remove everything that was started."""

    def trace_hash(self) -> str | None:
        """Return a hash of everything that happened; None if runs do not repeat exactly."""
        ...

    def drift(self) -> Drift | None:
        """Return how late the plan was carried out; None in virtual time, where nothing is late."""
        ...
