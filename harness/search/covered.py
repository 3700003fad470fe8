"""The bundled campaigns whose faults and sizes the swarms draw in the simulator.

A simulated timed sweep that names no campaign leaves them out.  They still run by name, in pytest, in `knhk campaigns`,
and on real nodes, which have too few runs for the swarms to come to each.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from harness.backends.registry import has_virtual_time
from harness.plan.bundled import bundled_file

COVERED_BY = {
    "swarm-large": ("bridge", "everything", "overlapping-partitions", "three-seven"),
    "swarm-long": ("flapping",),
    "swarm-gossip, swarm-consensus": ("isolate-one", "one-way", "kills", "power-cuts"),
    "swarm-voters": ("skewed-members", "liars-mixed"),
}


def without_covered(paths: Iterable[Path], backend: str) -> list[Path]:
    if not has_virtual_time(backend):
        return list(paths)
    covered = {bundled_file(name) for names in COVERED_BY.values() for name in names}
    return [path for path in paths if path not in covered]
