"""Writes histogram logs (.hlog, format 1.2), which every tool for HdrHistograms reads.

The library's own writer omits tags and doubles base times.  So this module writes the lines, and uses the library only
to encode the histograms.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Any
from urllib.parse import quote

from checkers.evidence.evidence import Evidence
from checkers.history import History
from checkers.service.latency import histogram
from checkers.service.waits import Wait, in_windows
from harness.plan.limits import SECOND

HEAD = "#[Histogram log format version 1.2]\n#[StartTime: 0.000 (seconds since the start of the load)]\n"


def log_line(tag: str, begin: int, end: int, values: Any) -> str:
    """Return the line for the HdrHistogram `values`.  All times are in ns."""
    times = f"{begin / 1e9:.3f},{(end - begin) / 1e9:.3f},{values.get_max_value() / 1e6:.3f}"
    line = f"{times},{values.encode().decode()}\n"
    return f"Tag={quote(tag)},{line}" if tag else line


def latency_log(history: History) -> str:
    """Return the clients' waits.

    First come lines for the whole run, with tags such as "read.calm.ok".  Then each second has the requests that were
    due in it: one line with all of them, which has no tag, and one for each action.
    """
    evidence = Evidence(history)
    of_run: dict[str, list[Wait]] = defaultdict(list)
    of_seconds: dict[tuple[int, str], list[Wait]] = defaultdict(list)
    for window, wait in in_windows(evidence):
        of_run[f"{wait.action}.{window}.{wait.ending}"].append(wait)
        begin = wait.span.begin // SECOND * SECOND
        of_seconds[begin, ""].append(wait)
        of_seconds[begin, wait.action].append(wait)
    lines = [log_line(tag, 0, evidence.end, histogram(of_run[tag])) for tag in sorted(of_run)]
    lines += [
        log_line(tag, begin, begin + SECOND, histogram(of_seconds[begin, tag])) for begin, tag in sorted(of_seconds)
    ]
    return HEAD + "".join(lines)
