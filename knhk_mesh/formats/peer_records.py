"""A peer record is a member's signed statement about itself: its address, or that it has left.

The member signs b"knhk.peer.v1" and zeros (16), the network's id (32), and the msgpack array
[agent, version, address, region, left].  The record also carries the member's admission, so any peer may pass it on.
The member does not sign the admission, so a later authority can put a retirement in its place.
"""

from __future__ import annotations

from hashlib import blake2b
from typing import Annotated

import msgspec
from msgspec import Meta

from knhk_mesh.admission import Admission
from knhk_mesh.identity import AGENT_ID_BYTES, SIGNATURE_BYTES, Signer

DOMAIN = b"knhk.peer.v1".ljust(16, b"\0")
ADDRESS = r"^[!-~]{1,255}:[0-9]{1,5}\Z"
REGION_CHARACTERS_MAX = 64
VERSION_MAX = (1 << 63) - 1
FINGERPRINT_BYTES = 8

Signature = Annotated[bytes, Meta(min_length=SIGNATURE_BYTES, max_length=SIGNATURE_BYTES)]


class PeerRecord(msgspec.Struct, array_like=True, forbid_unknown_fields=True, frozen=True, gc=False):
    """One version of a member's record.  It has at most 700 bytes."""

    agent: Annotated[bytes, Meta(min_length=AGENT_ID_BYTES, max_length=AGENT_ID_BYTES)]
    version: Annotated[int, Meta(ge=0, le=VERSION_MAX)]
    address: Annotated[str, Meta(pattern=ADDRESS)]
    region: Annotated[str, Meta(max_length=REGION_CHARACTERS_MAX)]
    left: bool
    admission: Signature
    signature: Signature

    def statement(self, network: bytes) -> bytes:
        """The bytes that the member signs."""
        fields = (self.agent, self.version, self.address, self.region, self.left)
        return DOMAIN + network + msgspec.msgpack.encode(fields)

    def fingerprint(self) -> bytes:
        """A short name of this version, with which peers compare their tables."""
        return blake2b(self.signature, digest_size=FINGERPRINT_BYTES, person=b"knhk.peer").digest()


def decode_record(data: bytes) -> PeerRecord:
    """The record in the data of a journal record.  Raises ValueError."""
    return msgspec.msgpack.decode(data, type=PeerRecord)


def sign_record(
    signer: Signer, admission: Admission, *, version: int, address: str, region: str = "", left: bool = False
) -> PeerRecord:
    """The record of `signer` for the network of its admission."""
    record = PeerRecord(signer.agent_id, version, address, region, left, admission.signature, b"")
    return msgspec.structs.replace(record, signature=signer.sign(record.statement(admission.network)))
