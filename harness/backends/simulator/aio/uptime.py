"""The monotonic clock of a simulated machine.  As on Linux, it counts from the boot."""

from __future__ import annotations

from random import Random

FIRST_S = (1e3, 1e7)
"""The range of a machine's uptime when the run begins.  Up to here, a float of seconds is exact to 2 ns."""
BOOT_S = (5.0, 60.0)
"""The range of the uptime at which a program starts after a power loss."""


class Uptime:
    """The clock shows `offset_ns` plus the simulator's time."""

    def __init__(self, random: Random) -> None:
        self._random = random
        self.runs = True
        least, most = FIRST_S
        seconds = least * (most / least) ** random.random()  # uniform on a logarithmic scale
        self.offset_ns: int = int(seconds * 1e3) * 10**6

    def power_on(self, now: int) -> None:
        if not self.runs:
            self.offset_ns = int(self._random.uniform(*BOOT_S) * 1e9) - now
        self.runs = True
