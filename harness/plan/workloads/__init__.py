"""The types of objects that a campaign can put under load, by name.  Each type has one module here.

`knhk_mesh.crdt` implements the types, and `checkers.types` defines what their operations mean.

Other code reads only the fields of `Workload` in workload.py, so our workloads use nothing that a user's cannot.
weak.py has the workloads that replace others if a subject claims only weak consistency.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any, Literal

from msgspec.structs import replace

from harness.plan.workloads.workload import Workload

_NAMES = (
    "ewflag", "gcounter", "gset", "lwwregister", "mvregister", "ormap", "orset", "pncounter", "rwset", "twopset",
    "lease", "lock", "log", "register", "owned-keys", "queue", "job-queue",
    "list-append", "rw-register", "bank", "drivers", "echo", "unique-ids",
)  # fmt: skip
BUNDLED: dict[str, Workload] = {
    name: replace(import_module(f"{__name__}.{name.replace('-', '_')}").WORKLOAD, type=name) for name in _NAMES
}
WORKLOADS = {name: workload for name, workload in BUNDLED.items() if workload.writes}
"""The CRDT types, which are those of the node contract."""
BY_TYPE = WORKLOADS | {name: BUNDLED[name] for name in ("lease", "lock", "register", "owned-keys")}
"""These also lend their rules to a user's workload of their type.  Later ones do not, as users may have their names."""

if TYPE_CHECKING:
    TypeName = Any
else:
    TypeName = Literal[tuple(WORKLOADS)]
