"""The first message in each direction of a connection.  Each end says which protocol version it speaks.

    greeting, from the acceptor    MAGIC (8), MARK (6), version (2), instance (8), nonce (16)
    proof, from the dialler        agent id (32), MARK (6), version (2), instance (8), address (264), signature (64)

With discovery, the greeting begins with MAGIC_ADMISSION, and the dialler's admission (64) follows its proof.

Nodes exchange frames only if their versions are equal.  **Raise PROTOCOL_VERSION whenever a frame or a commit changes
so that a node of the former version would misread it, and keep the layout of these two messages.**  Any two nodes can
then refuse each other by name.

Version 1 has no MARK.  Its greeting is MAGIC and a nonce of 32 bytes, and its proof is only
the agent id and a signature.  Such a dialler takes the rest of our greeting for the nonce, and so proves who it is
before it is refused.  Such an acceptor reads the agent id in our proof, finds no valid signature, and refuses that id.
"""

from __future__ import annotations

import struct
from typing import NamedTuple

from knhk_mesh.identity import AGENT_ID_BYTES, SIGNATURE_BYTES, AgentId, Signer, verify

PROTOCOL_VERSION = 3
UNMARKED_VERSION = 1

MAGIC = b"knhk\r\n\x001"
MAGIC_ADMISSION = b"knhk\r\n\x002"
MARK = b"\xffknhk\xfe"
DOMAIN = b"knhk.channel.2"
UNMARKED_DOMAIN = b"knhk.channel.1"
INSTANCE_BYTES = 8
NONCE_BYTES = 16
ADDRESS_BYTES = 264
"""Room for the longest DNS name, and a port."""

_GREETING = struct.Struct(f">{len(MARK)}sH{INSTANCE_BYTES}s{NONCE_BYTES}s")
_INTRODUCTION = struct.Struct(f">{len(MARK)}sH{INSTANCE_BYTES}s{ADDRESS_BYTES}s")
HELLO_BYTES = len(MAGIC) + _GREETING.size
UNMARKED_PROOF_BYTES = AGENT_ID_BYTES + SIGNATURE_BYTES
PROOF_BYTES = UNMARKED_PROOF_BYTES + _INTRODUCTION.size


class Introduction(NamedTuple):
    """What one end of a connection says about itself.  A part that it does not say is empty."""

    version: int = PROTOCOL_VERSION
    instance: bytes = b""
    """Random bytes that are new at each start.  They tell two processes with one key apart."""
    address: str = ""
    """Where the node says that it listens.  It is only shown in the log."""


ANONYMOUS = Introduction()


def make_greeting(magic: bytes, own: Introduction, nonce: bytes) -> bytes:
    assert len(nonce) == NONCE_BYTES
    return magic + _GREETING.pack(MARK, own.version, own.instance, nonce)


def read_greeting(greeting: bytes) -> Introduction:
    """The acceptor's introduction.  `greeting` has HELLO_BYTES."""
    mark, version, instance, _ = _GREETING.unpack(greeting[len(MAGIC) :])
    if mark != MARK:
        return Introduction(UNMARKED_VERSION)
    return Introduction(version, instance)


def make_proof(signer: Signer, own: Introduction, *, network: str, acceptor: AgentId, greeting: bytes) -> bytes:
    """The dialler's answer to `greeting`, without an admission."""
    introduction = _INTRODUCTION.pack(MARK, own.version, own.instance, own.address.encode(errors="replace"))
    statement = signer.agent_id + introduction
    return statement + signer.sign(proof_message(network, acceptor, statement, greeting[len(MAGIC) :]))


def proof_size(received: bytes | bytearray) -> int:
    """The size of the proof that begins with `received`.  Until that can be told, it is the smaller of the two."""
    return PROOF_BYTES if received.startswith(MARK, AGENT_ID_BYTES) else UNMARKED_PROOF_BYTES


def read_proof(proof: bytes, *, network: str, acceptor: AgentId, greeting: bytes) -> Introduction | None:
    """The dialler's introduction, or None if its signature is wrong.  `proof` has the size that `proof_size` gave."""
    dialler = proof[:AGENT_ID_BYTES]
    statement, signature = proof[:-SIGNATURE_BYTES], proof[-SIGNATURE_BYTES:]
    is_marked = len(proof) == PROOF_BYTES
    domain = DOMAIN if is_marked else UNMARKED_DOMAIN
    message = proof_message(network, acceptor, statement, greeting[len(MAGIC) :], domain)
    if not verify(dialler, message, signature):
        return None
    if not is_marked:
        return Introduction(UNMARKED_VERSION)
    _, version, instance, padded = _INTRODUCTION.unpack(statement[AGENT_ID_BYTES:])
    address = padded.rstrip(b"\0").decode(errors="replace")
    return Introduction(version, instance, address if address.isprintable() else "")


def proof_message(network: str, acceptor: AgentId, dialler: bytes, nonce: bytes, domain: bytes = DOMAIN) -> bytes:
    """The bytes that the dialler signs.  All parts but the network's name have a fixed length.

    `dialler` is the proof before its signature, and `nonce` the greeting after its magic.
    """
    return domain + acceptor + dialler + nonce + network.encode()
