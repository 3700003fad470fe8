"""The requests of clients to a node, and their results, as defined in the node contract.

Every request gets exactly one result.  `Refusal` means that nothing was done.  `Indefinite` means that the outcome is
unknown.  A local write is answered when it is durable on this node.  A stable write is answered when it has a
certificate.  A quorum read is answered after this node has reconciled with a quorum.  A read's result names the branch
heads that its value was computed from, so that checkers can verify the value.
"""

from __future__ import annotations

from typing import Any, Literal

import msgspec

from knhk_mesh.errors import Refused
from knhk_mesh.formats.certificates import Certificate
from knhk_mesh.formats.commits import Proof
from knhk_mesh.partition import PartitionStatus
from knhk_mesh.topology.round_trips import RoundTripReport


class ClientOperation(msgspec.Struct, frozen=True):
    """A change to one object, as a client requests it.  `value` is for example an element or an amount."""

    object: str
    type: str
    action: str
    value: Any


class Write(msgspec.Struct, frozen=True, tag_field="request", tag="write"):
    """Carry out all operations in one commit.

    With level `local`, the answer comes when the commit is durable on this node.  With `stable`, the node first
    accepts everything that n - f members have accepted, and the answer comes with a certificate of n - f members.
    """

    operations: tuple[ClientOperation, ...]
    level: Literal["local", "stable"] = "local"


class Read(msgspec.Struct, frozen=True, tag_field="request", tag="read"):
    """Read an object.  With `local`, the value comes from the state of this node.

    With `quorum`, this node first accepts everything that n - f members have accepted.
    """

    object: str
    type: str
    level: Literal["local", "quorum"] = "local"


class Digest(msgspec.Struct, frozen=True, tag_field="request", tag="digest"):
    """Command the root (a hash of the accepted commits) and the digest (a hash of all objects) of the same moment."""


class CertificateOf(msgspec.Struct, frozen=True, tag_field="request", tag="certificate"):
    """A client requests the certificate of a commit: the votes of n - f members.

    `commit` is a 32-byte id.
    """

    commit: bytes


class Status(msgspec.Struct, frozen=True, tag_field="request", tag="status"):
    """Command the state of the node and its peers."""


class Members(msgspec.Struct, frozen=True, tag_field="request", tag="members"):
    """Asks for the members that the node holds to be live."""


class CatchUpWithPeers(msgspec.Struct, frozen=True, tag_field="request", tag="catch-up"):
    """Answer when this node has all that its live peers have now.  It has no time limit."""


class HandOver(msgspec.Struct, frozen=True, tag_field="request", tag="hand-over"):
    """Answer when the live peers have all that this node has written until now.  It has no time limit.

    A node that wants `to_leave` also hands over what others have written, because it may have the only copy.
    """

    to_leave: bool = False


Wait = CatchUpWithPeers | HandOver
Command = Write | Read | Digest | CertificateOf | Status | Members | Wait


class Written(msgspec.Struct, frozen=True):
    """The result of a write.  `commit` is a 32-byte id.

    `resolved` says for each operation how many earlier ones it replaces or removes, for example {"dots": 2}.  Only a
    stable write has a `certificate`.
    """

    commit: bytes
    resolved: tuple[dict[str, int], ...]
    certificate: Certificate | None = None


class Value(msgspec.Struct, frozen=True):
    """The result of a read.  `visible` has the ids of the branch heads that the value was computed from."""

    value: Any
    visible: tuple[bytes, ...]


class Digests(msgspec.Struct, frozen=True):
    """The answer to `Digest`.  `root` and `digest` have 32 bytes each.

    `heads` are the ids of the branch heads (the newest commit of each chain).
    """

    root: bytes
    digest: bytes
    heads: tuple[bytes, ...] = ()


class Kept(msgspec.Struct, frozen=True):
    """The answer to `CertificateOf`: the certificate, or None if this node has none."""

    certificate: Certificate | None


class View(msgspec.Struct, frozen=True):
    """The answer to `Members`: this node, and the peers that it has heard within the peer timeout, sorted."""

    members: tuple[bytes, ...]


class Converged(msgspec.Struct, frozen=True):
    """The answer to `CatchUpWithPeers` and to `HandOver`.  The wait has ended without the peers in `skipped`.

    `silent_seeds` has the addresses of the seeds that have never answered, so that this node cannot name them by id.
    """

    skipped: tuple[bytes, ...] = ()
    silent_seeds: tuple[str, ...] = ()


class StatusReport(msgspec.Struct, frozen=True):
    """The state of the node.  `monotonic` and `wall` are its own clocks in nanoseconds."""

    root: bytes
    monotonic: int
    wall: int
    rounds: int
    peers: int
    active: int
    accepted: int
    pending: int
    proven: tuple[bytes, ...]
    rejected: dict[str, int]
    sent: dict[str, int]
    partition: PartitionStatus
    voting: Literal["no roster", "enrolling", "votes", "abstains"]
    suspected: tuple[bytes, ...]
    proofs: dict[bytes, Proof]
    used: dict[str, int]
    round_trips: dict[bytes, RoundTripReport]
    work: dict[str, int]
    not_voting: tuple[bytes, ...] = ()


class Refusal(msgspec.Struct, frozen=True):
    """The request was certainly not carried out.  `reason` is one line, and `error` the exception for a program."""

    reason: str
    error: type[Refused] = Refused


class Indefinite(msgspec.Struct, frozen=True):
    """It is unknown whether the request was or will be carried out.  `reason` is one line."""

    reason: str


Result = Written | Value | Digests | Kept | View | Converged | StatusReport | Refusal | Indefinite
