"""The bundled campaigns whose faults other campaigns have anyway.

A timed sweep that names no campaign leaves them out.  They still run by name, in pytest and in `knhk campaigns`.  Those
that the swarms cover stay on real nodes, which have too few runs for the swarms to come to each.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from harness.backends.registry import has_virtual_time
from harness.plan.bundled import bundled_file

LISTED = ("bridge", "isolate-one", "one-way")
"""The single faults of `partial-faults` are the same, and come first on each backend."""
COVERED_BY = {
    "swarm-large": ("everything", "overlapping-partitions", "three-seven"),
    "swarm-long": ("flapping",),
    "swarm-gossip, swarm-consensus": ("kills", "power-cuts"),
    "swarm-voters": ("skewed-members", "liars-mixed"),
}


def without_redundant(paths: Iterable[Path], backend: str) -> list[Path]:
    names = list(LISTED)
    if has_virtual_time(backend):
        names += [name for covered in COVERED_BY.values() for name in covered]
    files = set(map(bundled_file, names))
    return [path for path in paths if path not in files]
