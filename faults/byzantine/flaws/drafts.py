"""Makes commits with any bytes in any field.  The mesh's own `make_commit` makes only well-formed ones."""

from __future__ import annotations

import struct
from hashlib import blake2b
from typing import NamedTuple

from knhk_mesh.formats.commits import ID_BYTES, WireCommit
from knhk_mesh.identity import Signer

_HEADER = struct.Struct(">16s32s32s16sQ32s32s32sQ")


class Draft(NamedTuple):
    """The fields of a commit before it is signed.  `deps` and `body` are the bytes themselves, and not their hashes."""

    domain: bytes
    network: bytes
    author: bytes
    incarnation: bytes
    seq: int
    prev: bytes
    deps: bytes
    body: bytes
    clock: int

    @classmethod
    def of(cls, wire: WireCommit) -> Draft:
        return cls(*_HEADER.unpack(wire.header))._replace(deps=wire.deps, body=wire.body)

    def signed_by(self, signer: Signer) -> WireCommit:
        """The commit with correct hashes, and with the signature of `signer`, who need not be its author."""
        hashed = self._replace(deps=_hash(self.deps, b"knhk.deps"), body=_hash(self.body, b"knhk.body"))
        header = _HEADER.pack(*hashed)
        return WireCommit(header, signer.sign(header), self.deps, self.body)


def _hash(data: bytes, purpose: bytes) -> bytes:
    return blake2b(data, digest_size=ID_BYTES, person=purpose).digest()
