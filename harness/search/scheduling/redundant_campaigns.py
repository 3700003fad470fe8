"""Lists the bundled campaigns that a timed sweep leaves out, because other campaigns have the same faults.

This applies only if the user names no campaign.  The campaigns below still run by name, in pytest, and in
`knhk campaigns`.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from harness.backends.registry import has_virtual_time
from harness.plan.bundled import bundled_file

COVERED_BY_PARTIAL_FAULTS = ("bridge", "isolate-one", "one-way")
"""Left out on every backend.  The campaign `partial-faults` has the same faults in its first seeds."""
COVERED_BY_SWARMS = {
    "swarm-large": ("everything", "overlapping-partitions", "three-seven"),
    "swarm-long": ("flapping",),
    "swarm-gossip, swarm-consensus": ("kills", "power-cuts"),
    "swarm-voters": ("skewed-members", "liars-mixed"),
}
"""Left out only in the simulator.  The keys name the swarms, which are campaigns with random faults, that draw the same
faults sooner or later.  Real nodes have too few runs for that."""


def without_redundant(paths: Iterable[Path], backend: str) -> list[Path]:
    """Return the campaign files in `paths`, except for those that are redundant on `backend`."""
    names = list(COVERED_BY_PARTIAL_FAULTS)
    if has_virtual_time(backend):
        names += [name for covered in COVERED_BY_SWARMS.values() for name in covered]
    redundant = set(map(bundled_file, names))
    return [path for path in paths if path not in redundant]
