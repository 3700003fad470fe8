"""Skews the wall clocks of real nodes, and checks that the nodes show the skew.

A *skew* is a fault that adds an offset to a node's wall clock.  Skews may overlap: under skews of +5 s and -2 s, the
clock is 3 s ahead.  `NodeStates` calls this module whenever a skew changes, and whenever a node restarts or resumes.

A running node gets its offset by a request (`send`).  A dead or paused node cannot answer, so its offset is stored
where it will read it when it runs again (`preset`).
"""

from __future__ import annotations

import time

from harness.backends.real.answers import NoAnswer
from harness.backends.real.hosts import NodeControl

CLOCK_ERROR_NS = 50_000_000
"""The tolerance when a node's clock is compared with the expected time, because the response takes a while."""
READINGS_MAX = 5
"""The maximum number of readings in one check.  If a response is slow, it can fit both the true and the skewed time."""


class Clocks:
    """The wall clock offsets of all nodes in one run.  `fault` is always the id of a skew."""

    def __init__(self, control: NodeControl) -> None:
        self._control = control
        self._offsets: dict[int, dict[str, int]] = {}  # node -> fault -> offset (ns)
        self._observed: dict[tuple[str, int], bool] = {}  # (fault, node) -> whether the last check saw the offset

    def _total_offset(self, node: int) -> int:
        return sum(self._offsets.get(node, {}).values())

    async def set_skew(self, fault: str, offset: int, node: int, *, running: bool) -> None:
        """Set how much `fault` adds to the node's wall clock (ns).  Send the new total if the node is `running`."""
        offsets = self._offsets.setdefault(node, {})
        offsets[fault] = offset
        try:
            if running:
                await self.send(node)
        except NoAnswer:
            del offsets[fault]
            raise

    def has_skew(self, fault: str, node: int) -> bool:
        """Return whether `fault` has set the node's clock, or will do so when the node continues."""
        return fault in self._offsets.get(node, {})

    async def preset(self, node: int) -> None:
        """Store the total offset for a dead or paused node, if the node ever had a skew."""
        if node in self._offsets:
            await self._control.preset_clock(node, self._total_offset(node))

    async def send(self, node: int) -> None:
        """Send the total offset to a running node, if the node ever had a skew."""
        if node in self._offsets:
            await self._control.set_clock(node, self._total_offset(node))

    async def observe(self, node: int) -> list[str]:
        """Check the clock of a running node.  Return the ids of its skews if it does not show their sum, or else []."""
        if not self._total_offset(node):
            return []
        faults = [fault for fault, offset in self._offsets[node].items() if offset]
        is_skewed = await self._shows_offset(node)
        self._observed.update({(fault, node): is_skewed for fault in faults})
        return [] if is_skewed else faults

    def was_observed(self, fault: str, node: int) -> bool | None:
        """Return whether the last check under `fault` saw the offset, or None if there was no such check."""
        return self._observed.get((fault, node))

    async def _shows_offset(self, node: int) -> bool:
        """Return whether the node's wall clock is wrong by the planned offset.

        The node reads its clock at some time between our request and its response.  On a busy machine, that interval
        can be longer than the offset.  Such a reading proves nothing, and is retried.
        """
        for _ in range(READINGS_MAX):
            offset, sent_ns = self._total_offset(node), time.time_ns()
            try:
                wall = int((await self._control.status(node))["wall"]) - self._control.clock_lead().wall
            except (NoAnswer, KeyError, TypeError, ValueError):
                return False
            received_ns = time.time_ns()
            if not sent_ns - CLOCK_ERROR_NS < wall - offset < received_ns + CLOCK_ERROR_NS:
                return False
            if not sent_ns <= wall <= received_ns:  # a correct clock could not have given this reading
                return True
        return False
