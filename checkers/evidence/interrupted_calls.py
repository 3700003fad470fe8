"""Says when a crash may come from the way in which a fault takes hold of a real process.

A pause stops the process, and so do the tracing for a slow disk and the patch for a skew.  Linux then ends some
waiting calls with EINTR.  A program that does not retry them has a bug, but its user would search for it in the syncs
or the clocks.
"""

from __future__ import annotations

import re

from checkers.evidence.evidence import Evidence

STOPPING_FAULTS = ("pause", "slow-disk", "skew")
INTERRUPTED = re.compile(r"\bEINTR\b|interrupted system call", re.IGNORECASE)


def interrupted_call_notes(evidence: Evidence) -> list[str]:
    """Return a note about the first crash whose last output names EINTR, if such a fault has hit its node before."""
    if evidence.header.backend == "sim":
        return []
    planned = {entry.id: entry for entry in evidence.header.faults}
    for crash in evidence.crashes:
        if not INTERRUPTED.search(str(crash.data.get("error"))):
            continue
        begun = (event for _, event in reversed(evidence.faults) if event.stage == "injected" and event.t <= crash.t)
        for event in begun:
            entry = event.entry or planned.get(event.fault)
            if entry is not None and entry.fault in STOPPING_FAULTS and crash.node in entry.nodes:
                return [
                    f"node {crash.node} crashed with EINTR after the fault {entry.fault}, which stops its threads for "
                    "a moment. Linux then interrupts calls such as epoll_wait or a recv with a timeout, even without "
                    "a signal handler. The program must retry such a call"
                ]
    return []
