"""Writes to the logger `knhk_mesh` why this node does not work together with others."""

from __future__ import annotations

import time
from collections.abc import Hashable

from knhk_mesh.identity import AgentId
from knhk_mesh.node import Node
from knhk_mesh.process.join_log import describe, describe_all
from knhk_mesh.process.partition_log import LOGGER, node_name
from knhk_mesh.settings import Settings
from knhk_mesh.transport import Destination, Instance, Observer
from knhk_mesh.transport.handshake import PROTOCOL_VERSION, UNMARKED_VERSION

REFUSED_MAX, REFUSED_WITHIN_S = 8, 60
"""Any program can dial a node and claim any id.  So only a few refused nodes get a line in this time, one each."""
PEERS_MAX, PEERS_WITHIN_S = 256, 3600
"""The same limit for the lines about other versions, and for those about copies.  Such nodes have proven their ids."""


class _RateLimit:
    """Allows at most `lines_max` lines in `within_s`, and one for each topic."""

    def __init__(self, lines_max: int, within_s: float) -> None:
        self._lines_max = lines_max
        self._within_s = within_s
        self._logged_at: dict[Hashable, float] = {}

    def allows(self, topic: Hashable) -> bool:
        now = time.monotonic()
        self._logged_at = {known: at for known, at in self._logged_at.items() if now - at < self._within_s}
        if topic in self._logged_at or len(self._logged_at) >= self._lines_max:
            return False
        self._logged_at[topic] = now
        return True


class AdmissionLog(Observer):
    """Logs missing admissions, other versions, copies of one node, and what a node that cannot join has tried."""

    def __init__(self, node: Node, settings: Settings) -> None:
        self._node = node
        self._name = node_name(node.agent_id)
        discovery = node.config.discovery
        self._transport = settings.transport
        self._address = settings.listen if discovery is None else discovery.advertise
        shares_secret = discovery is not None and discovery.authority is not None
        self._cause = "another secret" if shares_secret else "another authority or network"
        if settings.has_user_secret:
            self._cause += "; this node has no `secret`, so it admits only such nodes of the same user and home folder"
        self._refusals = _RateLimit(REFUSED_MAX, REFUSED_WITHIN_S)
        self._versions = _RateLimit(PEERS_MAX, PEERS_WITHIN_S)
        self._copies = _RateLimit(PEERS_MAX, PEERS_WITHIN_S)

    def refused_by(self, peer: AgentId, address: str) -> None:
        """The peer at `address` is up, and has closed several connections after it had seen this node's admission."""
        if self._node.discovery is not None:
            message = "%s: %s at %s is up, but refuses this node: it has %s"
            LOGGER.warning(message, self._name, node_name(peer), address, self._cause)

    def has_refused(self, claimed: AgentId) -> None:
        if self._node.discovery is not None and self._refusals.allows(claimed):
            LOGGER.warning("%s: has refused %s, which has %s", self._name, node_name(claimed), self._cause)

    def other_version(self, peer: AgentId, address: str, version: int) -> None:
        """`address` is only an IP address if the dialler's greeting is unmarked, so that of a known peer is better."""
        if not self._versions.allows((peer, version)):
            return
        known = self._node.registry.get_peer(peer)
        if version == UNMARKED_VERSION and known is not None and known.addr:
            address = known.addr
        if version > PROTOCOL_VERSION:
            protocol, advice = "a newer protocol", "upgrade this node"
        else:
            protocol, advice = "an older protocol", "upgrade that node"
        message = "%s: refuses %s at %s: it speaks %s (version %d; this node has %d); %s"
        LOGGER.warning(message, self._name, node_name(peer), address, protocol, version, PROTOCOL_VERSION, advice)

    def copies(self, agent: AgentId, first: Instance, second: Instance) -> None:
        if not self._copies.allows((agent, frozenset([first.id, second.id]))):
            return
        places = [first.address, second.address]
        if first.address == second.address:  # the configuration was copied, too
            places = [f"{copy.address} (host {copy.host or 'of this node'})" for copy in (first, second)]
        message = (
            "%s: two copies of the data folder of %s are running, with the same key: at %s and at %s;"
            " peers reach only one. Stop both, run each alone until its writes have spread, and then give one an"
            " empty folder"
        )
        LOGGER.warning(message, self._name, node_name(agent), *places)

    def cannot_join(self, destinations: list[Destination]) -> None:
        tried = describe_all(destinations, transport=self._transport, own_address=self._address)
        LOGGER.warning("%s: cannot join the mesh, and keeps trying over %s: %s", self._name, self._transport, tried)

    def joined(self) -> None:
        LOGGER.info("%s: has joined the mesh", self._name)

    def cannot_dial_back(self, destination: Destination) -> None:
        tried = describe(destination, transport=self._transport, own_address=self._address)
        LOGGER.warning("%s: cannot reach %s, which reaches this node; is that address right?", self._name, tried)

    def warn_of_former_authors(self) -> None:
        """Only a node with the authority's key can vouch for the members of a former authority."""
        discovery = self._node.discovery
        if discovery is None:
            return
        authors = {author for author, _ in self._node.replica.log.chains}
        for author in sorted(authors & discovery.unvouched):
            message = "%s: has writes of %s, which a former authority admitted; new nodes refuse them until it is back"
            LOGGER.warning(message, self._name, node_name(author))
