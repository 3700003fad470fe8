"""The frames that peers exchange, and their bytes.

A frame is one msgpack array.  Its first element names the kind:

    ["push",  session, sequence, root]                       my root
    ["pull",  session, sequence, root, heads, low, high, wants, answer]
                                                             my branch heads: send me the commits that I lack
    ["delta", session, sequence, commits]                    commits; each comes after its past, if the sender sends
                                                             that
    ["probe", session, sequence, nonce, incarnation]         send this nonce back; and my incarnation
    ["echo",  session, sequence, nonce, enrolled, standing]  the nonce, the incarnation of you that I have enrolled,
                                                             and my standing as a voter
    ["ask",   session, sequence, nonce]                      send me your frontier
    ["frontier", session, sequence, nonce, ids, standing, is_settled]
                                                             ids of commits whose past has all that I have accepted
    ["propose", session, sequence, commits]                  commits of my own: vote for them
    ["votes", session, sequence, votes]                      my votes for commits of yours
    ["certificates", session, sequence, certificates]        certificates that members have made
    ["hello", session, sequence, record, digest]             my peer record; a hash of my peer table, and after it
                                                             perhaps a tag of my voters (`quorum/voter_lists.py`)
    ["known", session, sequence, fingerprints]               my peer table: send me the records that I lack
    ["peers", session, sequence, records, silent_ms]         peer records, and for how long each peer has been silent

Only nodes with discovery send the last three.

`session` is a random 64-bit number, new at each start of a node.  `sequence` grows by one for each frame to that peer.

`heads` is a row of 48-byte entries, one for each branch head (`pack_head`): 8 bytes that name the chain, the seq in 8
bytes big-endian, and the commit's id.  A node uses these claims only to decide which commits to send or request
(docs/specification 17).  The row covers only the chains with low <= tag < high.  Nodes with more heads than fit a frame
compare them part by part.  Two empty strings mean all chains.

`wants` are ids of commits that the sender requests in addition, for example missing dependencies.  If `answer` is true,
the receiver sends no pull back.  Otherwise two nodes could ask each other without end.

Frames are not signed, because peers authenticate their connection.  Commits and proofs have their own signatures
(docs/specification 12).  The structs contain no maps, so equal frames have equal bytes.
"""

from __future__ import annotations

import struct
from hashlib import blake2b
from typing import Annotated, Literal, get_args

import msgspec

from knhk_mesh.errors import BadFrame
from knhk_mesh.formats.certificates import Certificate, Vote
from knhk_mesh.formats.commits import DEPENDENCIES_MAX, ID_BYTES, INCARNATION_BYTES, WIRE_BYTES_MAX, Commit, WireCommit
from knhk_mesh.formats.peer_records import PeerRecord

FRAME_BYTES_MIN = WIRE_BYTES_MAX + 64
"""The least limit for a frame.  Every commit fits into such a frame, so commits are never split."""

HEAD_BYTES = 48
TAG_BYTES = 8
WANTS_MAX = 64
PROBE_BYTES = 8
FRONTIER_MAX = DEPENDENCIES_MAX + 1
VOTES_MAX = 64
CERTIFICATES_MAX = 16
RECORDS_MAX = 64
TABLE_DIGEST_BYTES = 16

_HEAD = struct.Struct(">8sQ32s")

Counter64 = Annotated[int, msgspec.Meta(ge=0)]
"""An unsigned 64-bit integer, the largest of msgpack."""

RosterTag = Annotated[bytes, msgspec.Meta(min_length=TAG_BYTES, max_length=TAG_BYTES)]
Voting = Literal["enrolling", "votes", "abstains"]


class Standing(msgspec.Struct, array_like=True, forbid_unknown_fields=True, gc=False, frozen=True):
    """What a voter says of itself.  `epoch_change` and `roster_history` in quorum/ explain the fields.

    A roster is named by a hash of its epoch and its voters.
    """

    roster: RosterTag
    voting: Voting
    has_begun: bool
    complete_in: Counter64 | None = None
    former_epochs: tuple[Counter64, ...] = ()
    was_plain: bool = False
    is_copy: bool = False


class Push(msgspec.Struct, array_like=True, forbid_unknown_fields=True, tag="push", gc=False, frozen=True):
    """The sender's root: a hash (32 bytes) that identifies its accepted commits.

    If the receiver has the same root, the exchange ends.
    """

    session: Counter64
    sequence: Counter64
    root: bytes


class Pull(msgspec.Struct, array_like=True, forbid_unknown_fields=True, tag="pull", frozen=True):
    """A request for the commits that the sender lacks.

    `heads` are the newest commits that the sender has, so the receiver can find the missing ones.  `wants` are ids of
    commits that the sender requests in addition.  If `answer` is true, the receiver sends no pull back.
    """

    session: Counter64
    sequence: Counter64
    root: bytes
    heads: bytes
    low: bytes
    high: bytes
    wants: list[bytes]
    answer: bool


class Delta(msgspec.Struct, array_like=True, forbid_unknown_fields=True, tag="delta", frozen=True):
    """Commits that the receiver probably lacks."""

    session: Counter64
    sequence: Counter64
    commits: list[WireCommit]


class Probe(msgspec.Struct, array_like=True, forbid_unknown_fields=True, tag="probe", gc=False, frozen=True):
    """Asks the receiver to send `nonce` (8 random bytes) back.

    A peer that does this in time can be reached in both directions.  `incarnation` is that of the sender.
    """

    session: Counter64
    sequence: Counter64
    nonce: bytes
    incarnation: bytes


class Echo(msgspec.Struct, array_like=True, forbid_unknown_fields=True, tag="echo", gc=False, frozen=True):
    """The answer to a probe, with its `nonce`.

    `enrolled` is the incarnation of the receiver that the sender has enrolled for votes, or empty.  Only a voter has a
    `standing`.
    """

    session: Counter64
    sequence: Counter64
    nonce: bytes
    enrolled: bytes
    standing: Standing | None = None


class Ask(msgspec.Struct, array_like=True, forbid_unknown_fields=True, tag="ask", gc=False, frozen=True):
    """A request for the receiver's present frontier: the newest commits that it has accepted."""

    session: Counter64
    sequence: Counter64
    nonce: bytes


class Frontier(msgspec.Struct, array_like=True, forbid_unknown_fields=True, tag="frontier", frozen=True):
    """The sender's frontier: commits whose past, with themselves, is everything that the sender has accepted.

    The sender is not settled while it is starting or leaving (`convergence`).
    """

    session: Counter64
    sequence: Counter64
    nonce: bytes
    ids: list[bytes]
    standing: Standing | None = None
    is_settled: bool = True


class Propose(msgspec.Struct, array_like=True, forbid_unknown_fields=True, tag="propose", frozen=True):
    """Commits of the sender that need votes."""

    session: Counter64
    sequence: Counter64
    commits: list[WireCommit]


class Votes(msgspec.Struct, array_like=True, forbid_unknown_fields=True, tag="votes", frozen=True):
    """The sender's votes for commits of the receiver."""

    session: Counter64
    sequence: Counter64
    votes: list[Vote]


class Certificates(msgspec.Struct, array_like=True, forbid_unknown_fields=True, tag="certificates", frozen=True):
    """Certificates.  Each proves itself, so any peer may send it."""

    session: Counter64
    sequence: Counter64
    certificates: list[Certificate]


class Hello(msgspec.Struct, array_like=True, forbid_unknown_fields=True, tag="hello", gc=False, frozen=True):
    """The sender's own peer record, and a hash of its peer table.  It is the only frame that a newcomer may send.

    A receiver that has left, and does not know it, gets its own record instead.
    """

    session: Counter64
    sequence: Counter64
    record: PeerRecord
    digest: bytes

    @property
    def table_digest(self) -> bytes:
        return self.digest[:TABLE_DIGEST_BYTES]

    @property
    def voters_tag(self) -> bytes:
        """It follows the table's hash in `digest`."""
        return self.digest[TABLE_DIGEST_BYTES:]


class Known(msgspec.Struct, array_like=True, forbid_unknown_fields=True, tag="known", gc=False, frozen=True):
    """A request for all peer records except those with these fingerprints."""

    session: Counter64
    sequence: Counter64
    fingerprints: bytes


class Peers(msgspec.Struct, array_like=True, forbid_unknown_fields=True, tag="peers", frozen=True):
    """Peer records that the receiver probably lacks.

    `silent_ms` has for each record how long ago any node has heard its member.  A missing time counts as 0.
    """

    session: Counter64
    sequence: Counter64
    records: Annotated[list[PeerRecord], msgspec.Meta(max_length=RECORDS_MAX)]
    silent_ms: Annotated[list[Counter64], msgspec.Meta(max_length=RECORDS_MAX)] = []


Frame = Push | Pull | Delta | Probe | Echo | Ask | Frontier | Propose | Votes | Certificates | Hello | Known | Peers
FRAME_NAMES: dict[type, str] = {kind: kind.__name__.lower() for kind in get_args(Frame)}
FREE_FRAMES = (Probe, Echo, Hello)
"""Frames that need not wait for the disk.  They can overtake other frames, and have their own sequence numbers."""

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Frame).decode


def encode_frame(frame: Frame) -> bytes:
    """The frame's bytes.  Equal frames have equal bytes."""
    return _encode(frame)


def decode_frame(data: bytes, *, bytes_max: int) -> Frame:
    """Decode a frame.  Raises BadFrame with one of the reasons oversized, garbage, layout."""
    if len(data) > bytes_max:
        raise BadFrame("oversized", f"{len(data)} bytes, the limit is {bytes_max}")
    try:
        frame: Frame = _decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:  # the first element may be invalid UTF-8
        raise BadFrame("garbage", str(error)) from None
    if not _fits(frame):
        raise BadFrame("layout", f"a {FRAME_NAMES[type(frame)]} with fields of an impossible length")
    return frame


def is_free(data: bytes) -> bool:
    """Whether an encoded frame need not wait for the disk (FREE_FRAMES).  Reads only its first bytes."""
    return data[1:7] == b"\xa5probe" or data[1:6] == b"\xa4echo" or is_hello(data)


def is_hello(data: bytes) -> bool:
    """Whether an encoded frame is a hello.  Reads only its first bytes."""
    return data.startswith(b"\x95\xa5hello")


def is_pull(data: bytes) -> bool:
    """Whether an encoded frame is a pull.  Reads only its first bytes."""
    return data[1:6] == b"\xa4pull"


def _fits(frame: Frame) -> bool:
    """Whether the fields that the codec does not check have the length that a correct peer would send."""
    match frame:
        case Push(root=root):
            return len(root) == ID_BYTES
        case Pull(root=root, heads=heads, low=low, high=high, wants=wants):
            whole = len(root) == ID_BYTES and not len(heads) % HEAD_BYTES and len(wants) <= WANTS_MAX
            bounds = len(low) in (0, TAG_BYTES) and len(high) in (0, TAG_BYTES)
            return whole and bounds and all(len(want) == ID_BYTES for want in wants)
        case Probe(nonce=nonce, incarnation=incarnation):
            return len(nonce) == PROBE_BYTES and len(incarnation) == INCARNATION_BYTES
        case Echo(nonce=nonce, enrolled=enrolled):
            return len(nonce) == PROBE_BYTES and len(enrolled) in (0, INCARNATION_BYTES)
        case Ask(nonce=nonce):
            return len(nonce) == PROBE_BYTES
        case Frontier(nonce=nonce, ids=ids):
            return len(nonce) == PROBE_BYTES and len(ids) <= FRONTIER_MAX and all(len(one) == ID_BYTES for one in ids)
        case Votes(votes=votes):
            return len(votes) <= VOTES_MAX
        case Certificates(certificates=certificates):
            return len(certificates) <= CERTIFICATES_MAX
        case _:
            return True


def chain_tag(author: bytes, incarnation: bytes) -> bytes:
    """8 bytes that name a chain of commits in branch heads: a hash of its author and incarnation."""
    return blake2b(author + incarnation, digest_size=TAG_BYTES, person=b"knhk.chain").digest()


def pack_head(tag: bytes, commit: Commit) -> bytes:
    """The 48-byte entry of a branch head."""
    return _HEAD.pack(tag, commit.seq, commit.id)


def unpack_head(entry: bytes) -> tuple[bytes, int, bytes]:
    """(chain tag, seq, commit id) of a 48-byte entry."""
    tag, seq, commit = _HEAD.unpack(entry)
    return tag, seq, commit


def split_heads(heads: bytes) -> list[bytes]:
    """The 48-byte entries in a row of heads."""
    return [heads[at : at + HEAD_BYTES] for at in range(0, len(heads), HEAD_BYTES)]
