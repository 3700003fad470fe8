"""Measures what it costs a node to record the times of its phases, beside HdrHistogram's own `record_value`.

It also measures what telemetry costs for each message, and what a commit costs its receiver.  The mesh's parts run as
processes, because the harness must not import the mesh.
"""

from __future__ import annotations

import json
import statistics
import subprocess
import sys
from collections.abc import Sequence
from typing import Any

import msgspec

from checkers.cost.ticks import TICK_NS

TICKS = "knhk_mesh.telemetry.bench"
TELEMETRY = "knhk_mesh.process.telemetry_cost"
"""This module prints {"off": ns, "on": ns}, the cost of a message without and with an exporter."""
GIVE_UP_S = 120.0


class CommitCost(msgspec.Struct, frozen=True):
    """Processor time in a loop.  `commit_ns` is that to verify and apply a commit, by the number of its operations."""

    signature_ns: float
    commit_ns: dict[int, float]

    @property
    def signature_ticks(self) -> float:
        return self.signature_ns / TICK_NS

    def ticks_per_operation(self, operations: int) -> float:
        return self.commit_ns[operations] / operations / TICK_NS


def commit_cost() -> CommitCost:
    """Measure the reference mesh on this machine.  Raises SubprocessError or OSError."""
    return msgspec.convert(_measured(TICKS, "commits"), CommitCost, str_keys=True)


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


def _measured(module: str, *arguments: str) -> Any:
    done = subprocess.run(
        [sys.executable, "-P", "-m", module, *arguments],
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
