"""Fetches the events that nodes report about themselves, and records each of them once.

A node numbers its events, and starts again after a restart.  GET /events?after=N returns a batch of the events after
number N, the number of the last one ("next"), and how many the node had to drop before the batch ("lost").
docs/reference/node-contract.md has the details.

`RealBackend` calls `fetch` for each node at intervals, and `fetch_all` before a kill, before a pause and at the end of
the run.  These calls may overlap, so a response may contain events that are already recorded.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.backends.real.answers import ContractBroken, Count, NoAnswer
from harness.backends.real.hosts import REQUEST_TIMEOUT_S
from harness.plan.workloads.workload import Integer

FETCHES_MAX = 50
"""The maximum number of requests in one call of `fetch_all`."""
SMALL_BATCH = 100
"""If a request brings fewer new events than this, the node has no more waiting."""
RESERVED_EVENT_NAMES = (
    *("started", "starved", "clock", "broke-contract", "bad-exit", "events-lost", "harness-failed", "disk-unused"),
    *("telemetry", "ticks", "floors", "work", "memory", "heap", "traffic", "switch-lost", "repeated", "files-lost"),
    *("wrote-outside", "write-refused"),
    *("exited", "stays-down", "start-failed", "disk-idle", "stopped", "files-emptied", "disk-undone"),
    *("decided", "decisions-failed", "decisions-missing", "harness-stood-still", "liar-signed", "hook-unconfirmed"),
    *("uses", "http-error", "long-wait", "alone", "still-alone", "alone-ended", "never-alone"),
    *("restart-took", "load-waited", "half-closed", "sent-lie", "control-run", "warm-up", "disk-unseen"),
    *("never-written", "more-time"),
)
"""The events that only the harness may record.  If a node reports an event with such a name, it is ignored."""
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
    """Fetches and records the events of all nodes, until `close` is called.

    The arguments are callbacks of the backend:

        get                sends a GET request to a node's control API, and returns the JSON
        record_reported    records an event that a node has reported
        record_event       records an event that the harness has observed
        record_violation   records that a response has broken the node contract
        clock_lead         gets a node's first event after each start, and returns how far the node's monotonic clock
                           is ahead of its machine's
    """

    def __init__(
        self,
        *,
        get: Callable[..., Awaitable[Any]],
        record_reported: Callable[[int, ReportedEvent], None],
        record_event: Callable[[int, str, dict[str, Any]], None],
        record_violation: Callable[[int, str], None],
        clock_lead: Callable[[int, ReportedEvent], Awaitable[int]],
    ) -> None:
        self._get = get
        self._record_reported = record_reported
        self._record_event = record_event
        self._record_violation = record_violation
        self._clock_lead = clock_lead
        self._leads: dict[tuple[int, int], int] = {}  # (node, incarnation) -> the result of `clock_lead`
        self._cursors: dict[int, int] = {}  # node -> the number of its last fetched event since its start
        self._incarnations: dict[int, int] = {}  # node -> how often it was killed
        self._unreadable: set[int] = set()  # nodes whose events broke the contract
        self.closed = False

    def close(self) -> None:
        """Record no more events."""
        self.closed = True

    def note_kill(self, node: int) -> None:
        """Note that the node is killed.  After a restart, it numbers its events from the beginning."""
        self._cursors[node] = 0
        self._incarnations[node] = self._incarnations.get(node, 0) + 1

    async def fetch_all(self, node: int, timeout_s: float = REQUEST_TIMEOUT_S) -> bool:
        """Fetch events until none are waiting.  Return whether this succeeded.

        A node returns a limited number of events at a time, and has new ones meanwhile.
        """
        for _ in range(FETCHES_MAX):
            before = self._cursors.get(node, 0)
            if not await self.fetch(node, timeout_s):
                return False
            if self._cursors.get(node, 0) - before < SMALL_BATCH:
                return True
        return False

    async def fetch(self, node: int, timeout_s: float = REQUEST_TIMEOUT_S) -> bool:
        """Fetch and record one batch of new events.  Return whether the node responded, even with a bad response."""
        incarnation, after = self._incarnations.get(node, 0), self._cursors.get(node, 0)
        try:
            batch = await self._request_events(node, after, timeout_s)
        except ContractBroken as error:
            self._record_violation(node, str(error))
            if node not in self._unreadable:
                self._unreadable.add(node)
                self._record_event(node, "events-lost", {})
            return True
        except NoAnswer:
            return False
        if batch.events and (node, incarnation) not in self._leads:
            self._leads.setdefault((node, incarnation), await self._clock_lead(node, batch.events[0]))
        if self.closed or incarnation != self._incarnations.get(node, 0):
            return True  # the run is over, or the node was killed during the request
        # An overlapping call may have moved the cursor.  It has then recorded the first events of this batch.
        already_fetched = self._cursors.get(node, 0) - after
        self._cursors[node] = max(batch.next, self._cursors.get(node, 0))
        if batch.lost and not already_fetched:
            self._record_event(node, "events-lost", {"count": batch.lost})
        for event in batch.events[max(0, already_fetched - batch.lost) :]:
            if event.name not in RESERVED_EVENT_NAMES:
                self._record_reported(node, replace(event, monotonic=event.monotonic - self._leads[node, incarnation]))
        return True

    async def _request_events(self, node: int, after: int, timeout_s: float) -> EventsResponse:
        """Return the node's events after number `after`.  Raises NoAnswer, or its subclass ContractBroken."""
        body = await self._get(node, "/events", timeout_s, after=str(after))
        try:
            return msgspec.convert(body, EventsResponse)
        except msgspec.ValidationError as error:
            raise ContractBroken(f"GET /events: {error}, and the contract says: {EVENTS_RULE}") from None
