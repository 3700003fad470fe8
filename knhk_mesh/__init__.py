"""The reference mesh: nodes that replicate CRDTs by gossip of signed commits.

A program embeds a node with `Mesh`; docs/guides/mesh-library.md explains it.
The names in `__all__` are the public API.

The core does no I/O: time, random source and ticks are arguments, and a node returns its actions as effects.  Start
reading it at `node`.  process/ and transport/ are the shell around the core.  `Mesh` is in process/mesh.py, and a
node's own process and its HTTP API use it too.  config.py has the limits and intervals.

A write reaches another node in these steps:

1. `Node.submit` (node.py) takes the request, and the object's type turns it into an operation.
2. `Replica.write` (ledger/replica.py) signs a commit with the hashes of all that this node has accepted.
3. output_commit.py holds back all that depends on the commit, until the journal is on disk.
4. gossip/coordinator.py sends the root, a hash over all commits, to a few peers.  A peer with another root answers with
   its branch heads, and ledger/reconcile.py finds the commits that it lacks.
5. On the peer, security/validator.py checks the frame, and `Replica.merge` each commit.  The roots are now equal.

A stable write also needs votes (quorum/ballots.py).  convergence.py lets a program wait for steps 4 and 5.
checkpoints.py and archive/ move old commits out of memory.  The core reads them back through an `Archive` that its
shell provides.  That is a synchronous lookup and no effect, because the validity of a commit depends on its past.
"""

from importlib import import_module
from typing import TYPE_CHECKING

from knhk_mesh.errors import (
    ConfigError,
    InvalidRequest,
    MeshError,
    NoPeers,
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
    "NoPeers",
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
