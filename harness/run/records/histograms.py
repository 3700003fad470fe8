"""Formats a run's latencies as a histogram log (.hlog, format 1.2), which the tools for HdrHistogram can plot.

`execute` stores the result as latency.hlog.  After two comment lines, each line has an optional tag, the start and the
length of an interval in seconds, the highest value in milliseconds, and the encoded histogram:

    Tag=read,2.000,1.000,14.500,HISTFAAAAC...

The library's own writer omits tags and doubles base times.  So this module writes the lines itself, and uses the
library only to encode the histograms.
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
    """Return the line for the HdrHistogram `values` of the interval from `begin` to `end`.

    All arguments are in nanoseconds.
    """
    times = f"{begin / 1e9:.3f},{(end - begin) / 1e9:.3f},{values.get_max_value() / 1e6:.3f}"
    line = f"{times},{values.encode().decode()}\n"
    return f"Tag={quote(tag)},{line}" if tag else line


def latency_log(history: History) -> str:
    """Return the text of latency.hlog, with the time for which each request has waited.

    First come lines for the whole run.  Their tags have the action, whether a fault was active, and how the request
    ended, as in "read.calm.ok".  Then each second has the requests that were due in it: one line without a tag for all
    of them, and one line for each action.
    """
    evidence = Evidence(history)
    by_tag: dict[str, list[Wait]] = defaultdict(list)
    by_second: dict[tuple[int, str], list[Wait]] = defaultdict(list)
    for window, wait in in_windows(evidence):
        by_tag[f"{wait.action}.{window}.{wait.ending}"].append(wait)
        begin = wait.span.begin // SECOND * SECOND
        by_second[begin, ""].append(wait)
        by_second[begin, wait.action].append(wait)
    lines = [log_line(tag, 0, evidence.end, histogram(by_tag[tag])) for tag in sorted(by_tag)]
    lines += [
        log_line(tag, begin, begin + SECOND, histogram(by_second[begin, tag])) for begin, tag in sorted(by_second)
    ]
    return HEAD + "".join(lines)
