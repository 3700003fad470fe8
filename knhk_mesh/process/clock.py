"""The clocks of a node process.

POST /clock and the clock file of docs/reference/node-contract.md set the wall clock.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from knhk_mesh.effects import Instant
from knhk_mesh.errors import ConfigError

OFFSET_NS_MAX = 10**18
FILE_BYTES_MAX = 64
POLL_NS = 10_000_000
"""The file is checked at most this often.  After a longer pause, the check comes before the first use of the clock."""


class Clock:
    """This machine's clocks, with an offset on the wall clock.  Raises ConfigError if `file` contains no offset."""

    def __init__(self, file: Path | None, *, monotonic: Callable[[], int], wall: Callable[[], int]) -> None:
        self._monotonic = monotonic
        self._wall = wall
        self._file = file
        self._modified_ns: int | None = None
        self.offset_ns = 0
        self._poll()

    def now(self) -> Instant:
        if self._monotonic() - self._polled_ns > POLL_NS:
            self._poll()
        return Instant(self._monotonic(), self._wall() + self.offset_ns)

    def set_offset(self, offset_ns: int) -> None:
        self._poll()  # an unread file is older than this offset
        self.offset_ns = offset_ns

    def _poll(self) -> None:
        self._polled_ns: int = self._monotonic()
        try:
            if self._file is None or (modified_ns := self._file.stat().st_mtime_ns) == self._modified_ns:
                return
            with self._file.open(encoding="utf-8-sig") as file:
                offset_ns = int(file.read(FILE_BYTES_MAX))
        except FileNotFoundError:
            return
        except (OSError, ValueError) as error:
            raise ConfigError(f"{self._file}: must contain an integer, in nanoseconds: {error}") from None
        if abs(offset_ns) > OFFSET_NS_MAX:
            raise ConfigError(f"{self._file}: the offset is not within {OFFSET_NS_MAX}")
        self._modified_ns, self.offset_ns = modified_ns, offset_ns
