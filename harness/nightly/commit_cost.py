"""Measures what a commit costs its receiver in the reference mesh.  That explains a figure of the nightly report.

The mesh's part runs as a process, because the harness must not import the mesh.
"""

from __future__ import annotations

import subprocess
import sys

import msgspec

from checkers.cost.ticks import TICK_NS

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
    command = [sys.executable, "-P", "-m", "knhk_mesh.telemetry.bench"]
    done = subprocess.run(command, stdout=subprocess.PIPE, timeout=GIVE_UP_S, check=True)
    return msgspec.json.decode(done.stdout, type=CommitCost)
