"""Fetches the events that the nodes report about themselves, by GET /events."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.backends.real.answers import ContractBroken, Count, NoAnswer
from harness.backends.real.hosts import REQUEST_TIMEOUT_S
from harness.plan.workloads.workload import Integer

FETCHES_MAX, SMALL_BATCH = 50, 100
"""A node's last events are fetched at most FETCHES_MAX times.  If fewer than FEW are new, no more are waiting."""
RESERVED_EVENT_NAMES = (
    *("started", "starved", "clock", "broke-contract", "bad-exit", "events-lost", "harness-failed", "disk-unused"),
    *("telemetry", "ticks", "floors", "work", "memory", "heap", "traffic", "switch-lost", "repeated", "files-lost"),
    *("exited", "stays-down", "start-failed", "disk-idle", "stopped", "files-emptied", "disk-undone"),
    *("decided", "decisions-failed", "decisions-missing", "harness-stood-still", "liar-signed", "hook-unconfirmed"),
    *("uses", "http-error", "long-wait", "alone", "still-alone", "alone-ended", "never-alone"),
    *("restart-took", "load-waited", "half-closed", "sent-lie", "control-run", "warm-up", "disk-unseen"),
    "never-written",
)
"""Events that only the harness records.  If a node reports an event with such a name, it is ignored."""
EVENTS_RULE = '"events" is a list of {"name", "monotonic", "wall", "data"}, "next" the last one\'s number'


class ReportedEvent(msgspec.Struct, frozen=True):
    """One event in the answer to GET /events."""

    name: str
    monotonic: Integer
    wall: Integer
    data: dict[str, Any]


class EventsResponse(msgspec.Struct, frozen=True):
    """The answer to GET /events, as docs/reference/node-contract.md describes it."""

    events: list[ReportedEvent]
    next: Count
    lost: Count = 0


class EventPoller:
    """Fetches the nodes' events and records each once, until `close`.

    `get` fetches a route of a node's control API.  `record` records an event of a node, and `tell` one that the harness
    itself has observed.  `breaks_contract` records an answer that breaks the node contract.  `clock_lead` gets the
    first event of each life of a node, and returns how far the node's monotonic clock is ahead of its machine's.
    """

    def __init__(
        self,
        *,
        get: Callable[..., Awaitable[Any]],
        record: Callable[[int, ReportedEvent], None],
        tell: Callable[[int, str, dict[str, Any]], None],
        breaks_contract: Callable[[int, str], None],
        clock_lead: Callable[[int, ReportedEvent], Awaitable[int]],
    ) -> None:
        self._get = get
        self._record = record
        self._tell = tell
        self._breaks_contract = breaks_contract
        self._clock_lead = clock_lead
        self._leads: dict[tuple[int, int], int] = {}  # by node and life
        self._heard: dict[int, int] = {}  # node -> the number of its last fetched event since its start
        self._starts: dict[int, int] = {}
        self._unheard: set[int] = set()  # nodes whose events broke the contract
        self.closed = False

    def close(self) -> None:
        """Record no more events."""
        self.closed = True

    def killed(self, node: int) -> None:
        """Call this when a node is killed: after a restart, it numbers its events from the beginning."""
        self._heard[node] = 0
        self._starts[node] = self._starts.get(node, 0) + 1

    async def fetch_all(self, node: int, timeout_s: float = REQUEST_TIMEOUT_S) -> bool:
        """Fetch events until none are waiting.  Return whether this succeeded.

        A node returns a limited number of events at a time, and has new ones meanwhile.
        """
        for _ in range(FETCHES_MAX):
            before = self._heard.get(node, 0)
            if not await self.fetch(node, timeout_s):
                return False
            if self._heard.get(node, 0) - before < SMALL_BATCH:
                return True
        return False

    async def fetch(self, node: int, timeout_s: float = REQUEST_TIMEOUT_S) -> bool:
        """Fetch and record the node's new events.  Return whether the node answered, even if against the contract.

        Another fetch may run at the same time.  Events that it has already recorded are left out.
        """
        start, after = self._starts.get(node, 0), self._heard.get(node, 0)
        try:
            events = await self._ask(node, after, timeout_s)
        except ContractBroken as error:
            self._breaks_contract(node, str(error))
            if node not in self._unheard:
                self._unheard.add(node)
                self._tell(node, "events-lost", {})
            return True
        except NoAnswer:
            return False
        if events.events and (node, start) not in self._leads:
            self._leads.setdefault((node, start), await self._clock_lead(node, events.events[0]))
        if self.closed or start != self._starts.get(node, 0):
            return True
        known = self._heard.get(node, 0) - after
        self._heard[node] = max(events.next, self._heard.get(node, 0))
        if events.lost and not known:
            self._tell(node, "events-lost", {"count": events.lost})
        for event in events.events[max(0, known - events.lost) :]:
            if event.name not in RESERVED_EVENT_NAMES:
                self._record(node, replace(event, monotonic=event.monotonic - self._leads[node, start]))
        return True

    async def _ask(self, node: int, after: int, timeout_s: float) -> EventsResponse:
        """Return the node's events after number `after`.  Raises NoAnswer, or its subclass ContractBroken."""
        told = await self._get(node, "/events", timeout_s, after=str(after))
        try:
            return msgspec.convert(told, EventsResponse)
        except msgspec.ValidationError as error:
            raise ContractBroken(f"GET /events: {error}, and the contract says: {EVENTS_RULE}") from None
