"""Writes how long the phases of the nodes' work took, as histogram logs (.hlog, format 1.2)."""

from __future__ import annotations

import re
from collections.abc import Iterable

from checkers.cost.windows import Counts, Windows, histogram_of, merge
from checkers.history import Event
from harness.run.records.histograms import HEAD, log_line

_UNSAFE = re.compile(r"[^A-Za-z0-9_-]+")


def histogram_logs(events: Iterable[Event]) -> dict[str, str]:
    """Return the text of each histogram log by its file name.  If no node has reported phase times, there are no logs.

    For the phase "merge", node0-merge.hlog has a line for each window of node 0, and merge.hlog covers all nodes and
    windows.  A window is the time between two reports of a node.  The tag of a line is "quiet" or "faults".
    """
    windows = Windows(events)
    if not windows.closed:
        return {}
    logs: dict[str, str] = {}
    every = [*windows.closed, *windows.clients()]
    for one in sorted(every, key=lambda one: one.begin):
        for phase, counts in one.phases.items():
            _append(logs, f"node{one.node}-{phase}", one.faulted, one.begin, one.end, counts)
    end = max(one.end for one in every)
    for (phase, faulted), counts in merge(every).items():
        _append(logs, phase, faulted, 0, end, counts)
    return logs


def _append(logs: dict[str, str], name: str, faulted: bool, begin: int, end: int, counts: Counts) -> None:
    histogram = histogram_of(counts)
    tag = "faults" if faulted else "quiet"
    file = f"{_UNSAFE.sub('_', name)}.hlog"
    logs[file] = logs.get(file, HEAD) + log_line(tag, begin, end, histogram)
