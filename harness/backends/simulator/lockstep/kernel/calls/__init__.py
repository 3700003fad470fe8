"""What each held call does.  `table.py` says what a handler is; importing the other modules fills the table."""

from harness.backends.simulator.lockstep.kernel.calls import (
    facts,
    futexes,
    locks,
    native_aio,
    newer_flags,
    polls,
    posix_timers,
    processes,
    signalfds,
    signals,
    sleeps,
    streams,
    timers,
)
from harness.backends.simulator.lockstep.kernel.calls.table import HANDLERS, Handler

__all__ = [
    "HANDLERS",
    "Handler",
    "facts",
    "futexes",
    "locks",
    "native_aio",
    "newer_flags",
    "polls",
    "posix_timers",
    "processes",
    "signalfds",
    "signals",
    "sleeps",
    "streams",
    "timers",
]
