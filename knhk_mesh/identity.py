"""An agent's identity is its Ed25519 public key.

The agent id *is* the 32-byte public key.  So no registry has to map ids to keys (docs/specification 21).  `sign` and
`verify` use libsodium through PyNaCl.
"""

from __future__ import annotations

from nacl.bindings import crypto_sign_open
from nacl.exceptions import BadSignatureError
from nacl.signing import SigningKey

AgentId = bytes
"""An Ed25519 public key of 32 bytes."""

UNKNOWN_AGENT: AgentId = b""
"""Stands for the id of a seed that is known only by its address."""

AGENT_ID_BYTES = 32
SIGNATURE_BYTES = 64
SEED_BYTES = 32


class Signer:
    """Signs with one private key.  `seed` is its 32-byte Ed25519 seed; another length raises ValueError."""

    __slots__ = ("_key", "agent_id")

    def __init__(self, seed: bytes) -> None:
        if len(seed) != SEED_BYTES:
            raise ValueError(f"a signing seed has {SEED_BYTES} bytes, got {len(seed)}")
        self._key = SigningKey(seed)
        self.agent_id: AgentId = bytes(self._key.verify_key)

    def sign(self, message: bytes) -> bytes:
        """The 64-byte signature over `message`.  It is deterministic (RFC 8032)."""
        return self._key.sign(message).signature


def verify(agent_id: AgentId, message: bytes, signature: bytes) -> bool:
    """Whether `signature` over `message` was made with the key `agent_id`.  Never raises, whatever the bytes."""
    if len(agent_id) != AGENT_ID_BYTES or len(signature) != SIGNATURE_BYTES:
        return False
    try:
        crypto_sign_open(signature + message, agent_id)
    except (BadSignatureError, ValueError):
        return False
    return True
