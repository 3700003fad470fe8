"""Measures what it costs a node to record the times of its phases, beside HdrHistogram's own `record_value`.

It also measures what telemetry costs for each message, and what a commit costs its receiver.
"""

from __future__ import annotations

import json
import statistics
import subprocess
import sys
from collections.abc import Sequence
from typing import Any

from harness.nightly.commit_cost import commit_cost

TICKS = "knhk_dev.bench.phase_times"
TELEMETRY = "knhk_dev.bench.telemetry_cost"
"""This module prints {"off": ns, "on": ns}, the cost of a message without and with an exporter."""
GIVE_UP_S = 120.0


def bench() -> list[str]:
    """Return one line for each measurement."""
    told, cost = _measured(TICKS), _measured(TELEMETRY)
    commits = commit_cost()
    return [
        f"to record a span: {_spread(told['span'])} (aim 150 ns)",
        f"  of which to read the clock twice: {_spread(told['clock'])}",
        f"the same by HdrHistogram.record_value: {_spread(told['record_value'])}",
        f"to fold a value into a histogram: {_spread(told['fold'])} (aim 40 ns)",
        f"telemetry, for a message in and one out: off {cost['off']:,.0f} ns, on {cost['on']:,.0f} ns",
        f"to check a signature: {commits.signature_ticks:,.0f} ticks",
        *(
            f"to verify and apply a commit of {size}: {commits.ticks_per_operation(size):,.0f} ticks for each operation"
            for size in commits.commit_ns
        ),
    ]


def _measured(module: str) -> Any:
    done = subprocess.run(
        [sys.executable, "-P", "-m", module],
        stdout=subprocess.PIPE,
        text=True,
        timeout=GIVE_UP_S,
        check=True,
    )
    return json.loads(done.stdout)


def _spread(readings: Sequence[float]) -> str:
    """Return the median, and the range of the readings without the lowest and the highest tenth."""
    tenths = statistics.quantiles(readings, n=10)
    return f"{statistics.median(readings):,.0f} ns ({tenths[0]:,.0f} to {tenths[-1]:,.0f})"
