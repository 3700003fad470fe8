"""Sets the wall clocks of real nodes, and observes them.  A clock is off by the sum of the skews in force.

A dead or paused node gets its offset before it runs again.
"""

from __future__ import annotations

import time

from harness.backends.real.answers import NoAnswer
from harness.backends.real.hosts import NodeControl

CLOCK_ERROR_NS = 50_000_000
"""A node's clock may seem to be wrong by this much, because its answer takes a while."""
READINGS_MAX = 5
"""A slow answer can fit both the true and the skewed clock.  The clock is then read again."""


class Clocks:
    def __init__(self, control: NodeControl) -> None:
        self._control = control
        self._offsets: dict[int, dict[str, int]] = {}
        self._shown: dict[tuple[str, int], bool] = {}

    def _offset(self, node: int) -> int:
        return sum(self._offsets.get(node, {}).values())

    async def turn(self, fault: str, offset: int, node: int, *, running: bool) -> None:
        """Set how much `fault` adds to the node's wall clock (ns)."""
        offsets = self._offsets.setdefault(node, {})
        offsets[fault] = offset
        try:
            if running:
                await self.send(node)
        except NoAnswer:
            del offsets[fault]
            raise

    def turned_by(self, fault: str, node: int) -> bool:
        """Return whether `fault` has set the node's clock, or will do so when the node continues."""
        return fault in self._offsets.get(node, {})

    async def preset(self, node: int) -> None:
        """Leave the offset for a dead or paused node, if the node ever had a skew."""
        if node in self._offsets:
            await self._control.preset_clock(node, self._offset(node))

    async def send(self, node: int) -> None:
        """Send the offset to a running node, if the node ever had a skew."""
        if node in self._offsets:
            await self._control.set_clock(node, self._offset(node))

    async def observe(self, node: int) -> list[str]:
        """Read the clock of a running node.  Return the skews in force, if the clock does not show their sum."""
        if not self._offset(node):
            return []
        faults = [fault for fault, offset in self._offsets[node].items() if offset]
        shown = await self.is_off(node)
        self._shown.update({(fault, node): shown for fault in faults})
        return [] if shown else faults

    def shown(self, fault: str, node: int) -> bool | None:
        """Return whether the last reading under `fault` showed the offset.  None if there was no such reading."""
        return self._shown.get((fault, node))

    async def is_off(self, node: int) -> bool:
        """Return whether the node's own wall clock is off by the planned amount.

        The node reads its clock at some time between question and answer.  On a busy machine, this can take long.
        """
        for _ in range(READINGS_MAX):
            wanted, asked = self._offset(node), time.time_ns()
            try:
                wall = int((await self._control.status(node))["wall"]) - self._control.clock_lead().wall
            except (NoAnswer, KeyError, TypeError, ValueError):
                return False
            answered = time.time_ns()
            if not asked - CLOCK_ERROR_NS < wall - wanted < answered + CLOCK_ERROR_NS:
                return False
            if not asked <= wall <= answered:
                return True
        return False
