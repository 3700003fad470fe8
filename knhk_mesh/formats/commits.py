r"""The signed commit: its layout, and functions that make and verify it.

A commit is sent as four byte strings.  Only the header is signed, and it has the hashes of the other parts.  So a
verifier needs only the standard library and PyNaCl (or any Ed25519), and no codec.  Integers are big-endian.

    offset size  header field
       0   16  domain         b"knhk.commit.v1\0\0", so that no other signed data can be taken for a commit
      16   32  network        the mesh to which the commit belongs
      48   32  author         the agent id, which is the Ed25519 public key
      80   16  incarnation    random; new whenever the author has lost its disk
      96    8  seq            0, 1, 2, ... within (author, incarnation)
     104   32  prev           id of the previous commit of this chain; zeros where seq is 0
     136   32  dependencies   H("deps", the ids in `deps`)
     168   32  body           H("body", `body`)
     200    8  clock          hybrid logical clock: 48 bits of milliseconds since 1970, 16 bits of counter

    id        = H("commit", header)            H: BLAKE2b-256, the name is its personalisation
    signature = Ed25519(author, header)
    deps      = dependency ids, strictly ascending, 32 bytes each, without `prev`
    body      = msgpack [operations, proof | nil], or [[], nil, dots ahead] (`ledger/named_dots.py`),
                or [operations, nil, b"", time] if it writes a register (`crdt/write_time.py`)
    operation = [object, type, action, value], followed by a time if its register needs another one than the body's

A *slot* is (author, incarnation, seq).  Two commits for one slot are a *fork*.  Their two signed headers are the
*proof* of the fork, which every node can verify without other data (docs/specification/byzantine.md).
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Sequence
from hashlib import blake2b
from itertools import pairwise
from typing import Any

import msgspec

from knhk_mesh.crdt import InvalidOperation, type_called
from knhk_mesh.crdt.write_time import CheckedWriteTime, WriteTime
from knhk_mesh.errors import BadCommit
from knhk_mesh.identity import AgentId, Signer, verify

DOMAIN = b"knhk.commit.v1\0\0"
NO_COMMIT = bytes(32)
"""The value of `prev` where seq is 0, because there is no previous commit."""

_HEADER = struct.Struct(">16s32s32s16sQ32s32s32sQ")
HEADER_BYTES = _HEADER.size
ID_BYTES = 32
INCARNATION_BYTES = 16

DEPENDENCIES_MAX = 512
OPERATIONS_MAX = 1024
BODY_BYTES_MAX = 32 * 1024
NAME_BYTES_MAX = 256
WIRE_BYTES_MAX = HEADER_BYTES + 64 + DEPENDENCIES_MAX * ID_BYTES + BODY_BYTES_MAX + 64
"""The largest size of a commit in a frame: its four parts, and the bytes that the codec adds."""

Slot = tuple[bytes, bytes, int]
Verify = Callable[[AgentId, bytes, bytes], bool]


class Operation(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True, gc=False):
    """One change to one object.

    `type` is a key of `crdt.TYPES`.  Objects of different types may have the same name.  A write to a register has the
    time of its commit, unless it has a `time` of its own.
    """

    object: str
    type: str
    action: str
    value: Any
    time: CheckedWriteTime = ()


class Proof(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """Proves that an author has forked: two headers that it signed for one slot, the one with the smaller id first."""

    first: bytes
    first_signature: bytes
    second: bytes
    second_signature: bytes

    @property
    def author(self) -> AgentId:
        """The agent that a valid proof accuses."""
        return _header_author(self.first)


class Body(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """The content of a commit.

    `proof` is against a Byzantine author, `dots_ahead` are for the operations of a later commit, and `time` is that of
    the writes to registers.
    """

    operations: tuple[Operation, ...]
    proof: Proof | None = None
    dots_ahead: bytes = b""
    time: CheckedWriteTime = ()


class WireCommit(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True, gc=False):
    """The encoded form of a commit, as it is sent and stored.  The module's docstring has the layout."""

    header: bytes
    signature: bytes
    deps: bytes
    body: bytes

    @property
    def size(self) -> int:
        """The approximate number of bytes that this commit takes in a frame."""
        return HEADER_BYTES + 80 + len(self.deps) + len(self.body)


class Commit(msgspec.Struct, frozen=True, eq=False, gc=False):
    """A decoded commit.  It is well-formed and signed by its author.  `CommitLog.check` checks its past."""

    id: bytes
    author: AgentId
    incarnation: bytes
    seq: int
    prev: bytes
    deps: tuple[bytes, ...]
    clock: int
    operations: tuple[Operation, ...]
    proof: Proof | None
    accused: AgentId | None
    parents: tuple[bytes, ...]
    wire: WireCommit
    dots_ahead: bytes = b""
    time: WriteTime = ()

    @property
    def slot(self) -> Slot:
        """(author, incarnation, seq).  An author that uses a slot twice has forked."""
        return (self.author, self.incarnation, self.seq)


_encode = msgspec.msgpack.Encoder().encode
_decode_body = msgspec.msgpack.Decoder(Body).decode
encode_wire: Callable[[WireCommit], bytes] = msgspec.msgpack.Encoder().encode
decode_wire: Callable[[bytes], WireCommit] = msgspec.msgpack.Decoder(WireCommit).decode


def commit_id(header: bytes) -> bytes:
    """The id of the commit with this header: 32 bytes."""
    return blake2b(header, digest_size=ID_BYTES, person=b"knhk.commit").digest()


def _deps_hash(deps: bytes) -> bytes:
    return blake2b(deps, digest_size=ID_BYTES, person=b"knhk.deps").digest()


def _body_hash(body: bytes) -> bytes:
    return blake2b(body, digest_size=ID_BYTES, person=b"knhk.body").digest()


def network_id(name: str) -> bytes:
    """The 32 bytes that identify the mesh called `name` in commits, votes and rosters."""
    return blake2b(name.encode(), digest_size=32, person=b"knhk.network").digest()


def make_commit(
    signer: Signer,
    *,
    network: bytes,
    incarnation: bytes,
    seq: int,
    prev: bytes,
    deps: Sequence[bytes],
    clock: int,
    operations: Sequence[Operation] = (),
    proof: Proof | None = None,
    dots_ahead: bytes = b"",
    time: WriteTime = (),
) -> Commit:
    """Sign a commit.  `deps` may have any order, without `prev`.  The caller must give correct seq, prev and clock."""
    ordered = tuple(sorted(deps))
    packed = b"".join(ordered)
    body = _encode_body(operations, proof, dots_ahead, time)
    author = signer.agent_id
    header = _HEADER.pack(DOMAIN, network, author, incarnation, seq, prev, _deps_hash(packed), _body_hash(body), clock)
    return Commit(
        id=commit_id(header),
        author=author,
        incarnation=incarnation,
        seq=seq,
        prev=prev,
        deps=ordered,
        clock=clock,
        operations=tuple(operations),
        proof=proof,
        accused=_header_author(proof.first) if proof else None,
        parents=ordered if seq == 0 else (prev, *ordered),
        wire=WireCommit(header, signer.sign(header), packed, body),
        dots_ahead=dots_ahead,
        time=time,
    )


def _encode_body(operations: Sequence[Operation], proof: Proof | None, dots_ahead: bytes, time: WriteTime) -> bytes:
    """The bytes of a `Body`, without the empty fields at its end and at the end of each operation."""
    encoded = [one if one.time else (one.object, one.type, one.action, one.value) for one in operations]
    if time:
        return _encode((encoded, proof, dots_ahead, time))
    if dots_ahead:
        return _encode((encoded, proof, dots_ahead))
    return _encode((encoded, proof))


def open_commit(network: bytes, wire: WireCommit, verify: Verify = verify) -> Commit:
    """Check everything in `wire` that needs no other commit, and return the decoded commit.

    The result depends only on the arguments, so a simulator may cache it.  Raises BadCommit with one of the reasons
    layout, network, link, hash, signature, body, operation, proof.
    """
    if len(wire.header) != HEADER_BYTES or len(wire.deps) % ID_BYTES or len(wire.body) > BODY_BYTES_MAX:
        raise BadCommit("layout", "header, dependencies or body has an impossible length")
    domain, net, author, _, seq, prev, deps_hash, body_hash, _ = _HEADER.unpack(wire.header)
    if domain != DOMAIN or net != network:
        raise BadCommit("network", "another domain or another mesh")
    if (seq == 0) != (prev == NO_COMMIT):
        raise BadCommit("link", "seq 0, and only it, has no previous commit")
    deps = _dependencies(wire.deps)
    if len(deps) > DEPENDENCIES_MAX or prev in deps or any(a >= b for a, b in pairwise(deps)):
        raise BadCommit("link", "dependencies must ascend, without prev, within the limit")
    if deps_hash != _deps_hash(wire.deps) or body_hash != _body_hash(wire.body):
        raise BadCommit("hash", "dependencies or body are not those that were signed")
    if not verify(author, wire.header, wire.signature):
        raise BadCommit("signature")
    body = _open_body(wire.body)
    if body.proof is not None:
        check_proof(network, body.proof, verify)
    return _commit_of(wire, body)


def reopen_commit(wire: WireCommit) -> Commit:
    """Decode a commit that has passed `open_commit` before, and is known to be unchanged.  It checks nothing."""
    return _commit_of(wire, _decode_body(wire.body))


def _dependencies(packed: bytes) -> tuple[bytes, ...]:
    return tuple(packed[i : i + ID_BYTES] for i in range(0, len(packed), ID_BYTES)) if packed else ()


def _commit_of(wire: WireCommit, body: Body) -> Commit:
    _, _, author, incarnation, seq, prev, _, _, clock = _HEADER.unpack(wire.header)
    deps = _dependencies(wire.deps)
    return Commit(
        id=commit_id(wire.header),
        author=author,
        incarnation=incarnation,
        seq=seq,
        prev=prev,
        deps=deps,
        clock=clock,
        operations=body.operations,
        proof=body.proof,
        accused=body.proof.author if body.proof else None,
        parents=deps if seq == 0 else (prev, *deps),
        wire=wire,
        dots_ahead=body.dots_ahead,
        time=body.time,
    )


def _open_body(data: bytes) -> Body:
    try:
        body = _decode_body(data)
    # The decoder's greatest depth depends on the stack, but the validity of a commit must not.  So unknown fields are
    # refused, and no type accepts a deeply nested value.
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise BadCommit("body", str(error)) from None
    if len(body.operations) > OPERATIONS_MAX:
        raise BadCommit("body", f"more than {OPERATIONS_MAX} operations")
    for index, operation in enumerate(body.operations):
        try:
            check_operation(operation)
        except InvalidOperation as error:
            raise BadCommit("operation", f"operations[{index}]: {error}") from None
    return body


def check_operation(operation: Operation) -> None:
    """Raise InvalidOperation unless the operation is valid for a known type."""
    kind = type_called(operation.type)
    check_name(operation.object)
    kind.check(operation.action, operation.value)


def check_name(name: str) -> None:
    """Raise InvalidOperation unless an object can have this name."""
    if not name or len(name.encode("utf-8", "replace")) > NAME_BYTES_MAX:
        raise InvalidOperation(f"an object's name has 1 to {NAME_BYTES_MAX} bytes")


def fits_a_commit(operations: Sequence[Operation], time: WriteTime = ()) -> bool:
    """Whether these checked operations fit into the body of one commit.  An author must check this before it signs."""
    if len(operations) > OPERATIONS_MAX:
        return False
    return len(_encode_body(operations, None, b"", time)) <= BODY_BYTES_MAX


def _header_author(header: bytes) -> AgentId:
    return header[48:80]


def make_proof(a: Commit, b: Commit) -> Proof:
    """The proof that the author of `a` and `b`, two commits for one slot, has forked."""
    assert a.slot == b.slot and a.id != b.id
    first, second = sorted((a, b), key=lambda commit: commit.id)
    return Proof(first.wire.header, first.wire.signature, second.wire.header, second.wire.signature)


def check_proof(network: bytes, proof: Proof, verify: Verify = verify) -> AgentId:
    """The agent that `proof` accuses.  Raises BadCommit("proof") if the proof is invalid.

    Both headers must be of this network, share author, incarnation and seq (offsets 48 to 104), differ, be in ascending
    order of id, and have their author's signatures.
    """
    first, second = proof.first, proof.second
    if len(first) != HEADER_BYTES or len(second) != HEADER_BYTES:
        raise BadCommit("proof", "a header has another length")
    if any(header[:48] != DOMAIN + network for header in (first, second)):
        raise BadCommit("proof", "another domain or another mesh")
    if first[48:104] != second[48:104] or commit_id(first) >= commit_id(second):
        raise BadCommit("proof", "not two different commits for one slot, in order")
    author = _header_author(first)
    if not (verify(author, first, proof.first_signature) and verify(author, second, proof.second_signature)):
        raise BadCommit("proof", "a signature does not verify")
    return author
