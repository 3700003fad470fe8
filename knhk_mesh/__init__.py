"""The reference mesh: nodes that replicate CRDTs by gossip of signed commits.

A program embeds a node with `Mesh`; docs/guides/mesh-library.md explains it.
The names in `__all__` are the public API.

The core does no I/O: time, random source and ticks are arguments, and a node returns its actions as effects.  Start
reading it at `node`.
"""

from contextlib import suppress
from importlib import import_module
from typing import TYPE_CHECKING

from knhk_mesh.errors import (
    ConfigError,
    InvalidRequest,
    MeshError,
    NoQuorum,
    NotRunning,
    OutcomeUnknown,
    Overloaded,
    Refused,
    StorageError,
    VotersDiffer,
)

if TYPE_CHECKING:
    from knhk_mesh.partition import PartitionStatus
    from knhk_mesh.process.keys import node_id
    from knhk_mesh.process.mesh import Mesh, Peer
    from knhk_mesh.requests import Value, Written
    from knhk_mesh.transport import TransportError

__all__ = [
    "ConfigError",
    "InvalidRequest",
    "Mesh",
    "MeshError",
    "NoQuorum",
    "NotRunning",
    "OutcomeUnknown",
    "Overloaded",
    "PartitionStatus",
    "Peer",
    "Refused",
    "StorageError",
    "TransportError",
    "Value",
    "VotersDiffer",
    "Written",
    "node_id",
]

_IMPORTED_ON_USE = {
    "Mesh": "knhk_mesh.process.mesh",
    "PartitionStatus": "knhk_mesh.partition",
    "Peer": "knhk_mesh.process.mesh",
    "TransportError": "knhk_mesh.transport",
    "Value": "knhk_mesh.requests",
    "Written": "knhk_mesh.requests",
    "node_id": "knhk_mesh.process.keys",
}
"""The simulator and the relay use only parts of this package, and should not wait for the import of a whole node."""

if not TYPE_CHECKING:  # a type checker would accept any name

    def __getattr__(name: str) -> object:
        if name not in _IMPORTED_ON_USE:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(_IMPORTED_ON_USE[name]), name)

    def __dir__() -> list[str]:
        return __all__


with suppress(ModuleNotFoundError):  # the package also works without its old paths, as in the image of a node
    from knhk_moved import keep_old_paths

    keep_old_paths(__name__)
