"""An admission is the authority's signature that lets one agent into one network.

The signed bytes are b"knhk.admit.v1" and zeros (16), the network's id (32), and the agent id (32).

A *retirement* is the same with b"knhk.retire.v1".  It says that the agent was a member under a former authority, so its
commits are valid.  It lets the agent into nothing.
"""

from __future__ import annotations

import struct
from collections.abc import Callable

import msgspec

from knhk_mesh.identity import AgentId, Signer, verify

DOMAIN = b"knhk.admit.v1"
RETIREMENT_DOMAIN = b"knhk.retire.v1"


class Admission(msgspec.Struct, frozen=True):
    """A node's own admission.  `network` is the network's id, and `authority` a public key."""

    network: bytes
    authority: AgentId
    signature: bytes

    def admits(self, agent: AgentId, signature: bytes, verify: Callable[[bytes, bytes, bytes], bool] = verify) -> bool:
        """Whether `signature` admits `agent` to the same network, by the same authority."""
        return verify(self.authority, _statement(self.network, agent), signature)

    def retires(self, agent: AgentId, signature: bytes, verify: Callable[[bytes, bytes, bytes], bool] = verify) -> bool:
        """Whether `signature` is the retirement of `agent` from the same network, by the same authority."""
        return verify(self.authority, _statement(self.network, agent, RETIREMENT_DOMAIN), signature)


def admit(authority: Signer, network: bytes, agent: AgentId) -> Admission:
    """Sign the admission of `agent` to the network with the id `network`."""
    return Admission(network, authority.agent_id, authority.sign(_statement(network, agent)))


def retire(authority: Signer, network: bytes, agent: AgentId) -> bytes:
    """The signature that retires `agent` from the network with the id `network`."""
    return authority.sign(_statement(network, agent, RETIREMENT_DOMAIN))


def _statement(network: bytes, agent: AgentId, domain: bytes = DOMAIN) -> bytes:
    return struct.pack(">16s32s32s", domain, network, agent)
