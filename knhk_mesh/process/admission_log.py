"""Writes to the logger `knhk_mesh` why nodes that reach each other do not work together."""

from __future__ import annotations

import time

from knhk_mesh.identity import AgentId
from knhk_mesh.node import Node
from knhk_mesh.process.partition_log import LOGGER, node_name

REFUSED_MAX, REFUSED_WITHIN_S = 8, 60
"""Any program can dial a node and claim any id.  So only a few refused nodes get a line in this time, one each."""


class AdmissionLog:
    """Logs the connections that fail for want of an admission, at either end."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._name = node_name(node.agent_id)
        discovery = node.config.discovery
        shares_secret = discovery is not None and discovery.authority is not None
        self._cause = "another secret" if shares_secret else "another authority or network"
        self._logged_at: dict[AgentId, float] = {}

    def refused_by(self, peer: AgentId, address: str) -> None:
        """The peer at `address` is up, and has closed several connections after it had seen this node's admission."""
        message = "%s: %s at %s is up, but refuses this node: it has %s"
        LOGGER.warning(message, self._name, node_name(peer), address, self._cause)

    def has_refused(self, claimed: AgentId) -> None:
        now = time.monotonic()
        self._logged_at = {agent: at for agent, at in self._logged_at.items() if now - at < REFUSED_WITHIN_S}
        if claimed not in self._logged_at and len(self._logged_at) < REFUSED_MAX:
            self._logged_at[claimed] = now
            LOGGER.warning("%s: has refused %s, which has %s", self._name, node_name(claimed), self._cause)

    def warn_of_former_authors(self) -> None:
        """Only a node with the authority's key can vouch for the members of a former authority."""
        discovery = self._node.discovery
        if discovery is None:
            return
        authors = {author for author, _ in self._node.replica.log.chains}
        for author in sorted(authors & discovery.unvouched):
            message = "%s: has writes of %s, which a former authority admitted; new nodes refuse them until it is back"
            LOGGER.warning(message, self._name, node_name(author))
