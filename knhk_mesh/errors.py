"""The errors that input from outside can cause.

    MeshError
    ├── ConfigError       an invalid configuration
    │   └── RosterRefused voters that may not follow those in the journal
    ├── Refused           a request that was certainly not carried out
    │   ├── InvalidRequest
    │   ├── NoQuorum
    │   │   └── VotersDiffer
    │   ├── NoPeers
    │   ├── Overloaded
    │   └── NotRunning
    ├── OutcomeUnknown    a write that may or may not take effect
    ├── BadFrame          a frame from a peer that is dropped
    ├── BadCommit         a commit that is invalid on every node
    ├── BadCertificate    an invalid vote or certificate
    ├── StorageError      a journal that cannot be opened, read or written
    │   ├── WriteFailed   the disk did not take a write
    │   └── CheckpointDamaged
    ├── TransportError    an address that cannot be used (in `transport`)
    ├── PeerRejected      a peer that cannot be registered (in `peer_registry`)
    └── UnknownPeer       an agent id that was never registered (in `peer_registry`)

Inside the core, an invalid operation raises `crdt.InvalidOperation`.  Bugs in the mesh itself are assertions.
"""

from __future__ import annotations


class MeshError(Exception):
    """The base class of all errors of the mesh."""


def one_line(text: str) -> str:
    """`text` without line breaks.  File names, keys and SQLite's messages may have some."""
    return " ".join(text.splitlines())


class ConfigError(MeshError):
    """An invalid configuration.  The message names the field."""


class RosterRefused(ConfigError):
    """Voters or an epoch that may not follow those in the journal, because a stable write could be lost."""


class StorageError(MeshError):
    """A journal that cannot be opened, read or written.  The message names the file."""


class WriteFailed(StorageError):
    """The disk did not take a write, for example because it is full.  The files themselves may be sound."""


class CheckpointDamaged(StorageError):
    """A checkpoint that cannot be read, or contradicts itself.  A start rebuilds it from the journal."""


class Refused(MeshError):
    """A request that was certainly not carried out, and never will be."""


class InvalidRequest(Refused, ValueError):
    """A request that this node can never carry out, such as an unknown action, or a stable write without voters."""


class NoQuorum(Refused):
    """The node does not reach a quorum, or has not yet caught up with one."""


class VotersDiffer(NoQuorum):
    """Live peers have another list of voters, so the quorums of this node need not overlap with theirs."""


class NoPeers(Refused):
    """No peer can confirm a wait, or has taken over the data of a node that wants to leave."""


class Overloaded(Refused):
    """Too many requests wait for the disk or for votes."""


class NotRunning(Refused):
    """The node has not started, is stopping, or has ended."""


class OutcomeUnknown(MeshError):
    """A write without the answer that it asked for.  It may have taken effect, or take effect later."""


class BadFrame(MeshError):
    """A frame that a node drops: it is malformed, repeated or above a limit, or its sender is not trusted.

    `reason` is one of a few fixed words, so that it can be counted.
    """

    def __init__(self, reason: str, detail: str = "") -> None:
        super().__init__(f"{reason}: {detail}" if detail else reason)
        self.reason = reason


class BadCommit(MeshError):
    """A commit that is invalid on every node, because of its content or its past."""

    def __init__(self, reason: str, detail: str = "") -> None:
        super().__init__(f"{reason}: {detail}" if detail else reason)
        self.reason = reason


class BadCertificate(MeshError):
    """An invalid vote or certificate.  `reason` is one of a few fixed words."""

    def __init__(self, reason: str, detail: str = "") -> None:
        super().__init__(f"{reason}: {detail}" if detail else reason)
        self.reason = reason
