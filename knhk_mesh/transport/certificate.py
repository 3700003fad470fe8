"""The TLS certificate of an agent.  It is self-signed, and its public key is the agent id.

No authority is needed: the dialler knows the agent id of the peer, and TLS proves that the other end has the key.  The
certificate depends only on the key, so it is the same after each start.
"""

from __future__ import annotations

from datetime import UTC, datetime

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509.oid import NameOID

from knhk_mesh.identity import UNKNOWN_AGENT, AgentId

NOT_BEFORE = datetime(2020, 1, 1, tzinfo=UTC)
NOT_AFTER = datetime(2120, 1, 1, tzinfo=UTC)


def make_certificate(seed: bytes) -> tuple[x509.Certificate, Ed25519PrivateKey]:
    """The certificate and the private key for this 32-byte seed."""
    key = Ed25519PrivateKey.from_private_bytes(seed)
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "knhk agent")])
    builder = x509.CertificateBuilder().subject_name(name).issuer_name(name).public_key(key.public_key())
    builder = builder.serial_number(1).not_valid_before(NOT_BEFORE).not_valid_after(NOT_AFTER)
    return builder.sign(key, None), key


def is_certificate_of(agent: AgentId, certificate: x509.Certificate | None) -> bool:
    """Whether the certificate has the agent's public key.  For UNKNOWN_AGENT, any agent's key will do."""
    owner = agent_of(certificate)
    return owner != UNKNOWN_AGENT and agent in (owner, UNKNOWN_AGENT)


def agent_of(certificate: x509.Certificate | None) -> AgentId:
    """The public key in the certificate, or UNKNOWN_AGENT if it has none that an agent can have."""
    try:
        key = None if certificate is None else certificate.public_key()
    except (ValueError, UnsupportedAlgorithm):
        return UNKNOWN_AGENT
    if not isinstance(key, Ed25519PublicKey):
        return UNKNOWN_AGENT
    return key.public_bytes(Encoding.Raw, PublicFormat.Raw)
