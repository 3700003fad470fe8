"""Gives the peers the last writes of a node that stops or leaves.

A stop must not wait for a peer that has just stopped, which counts as live for three more seconds.  So it waits only
for the peers to which the transport has a connection.  If there is none and no peer has the writes, it waits a moment
for one, because a short job may stop before its first connection stands.
"""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING

from knhk_mesh.process.partition_log import LOGGER, node_name
from knhk_mesh.requests import HandOver

if TYPE_CHECKING:
    from knhk_mesh.process.server import NodeServer

CONNECT_S = 1.5
"""The time that a node without a connection waits for one.  It dials each peer twice a second."""
STEP_S = 0.01


def has_writes_to_hand_over(server: NodeServer) -> bool:
    """Whether a connected peer lacks writes of this node, or all peers do."""
    node = server.node
    if server.finished.done() or (node.discovery is not None and node.discovery.left):
        return False
    return node.convergence.has_only_copy or bool(node.convergence.lacking(_connected(server)))


async def hand_over(server: NodeServer, *, within_s: float) -> None:
    """Wait until `has_writes_to_hand_over` is false, at most `within_s`.  Logs a warning if no peer has the writes."""
    if not has_writes_to_hand_over(server):
        return
    connected_at = time.monotonic()
    give_up = connected_at + within_s
    asking = asyncio.create_task(server.submit(HandOver()))  # makes the node ask its peers in each round
    try:
        while has_writes_to_hand_over(server) and time.monotonic() < min(give_up, connected_at + CONNECT_S):
            await asyncio.sleep(STEP_S)
            if _connected(server):
                connected_at = time.monotonic()
    finally:
        asking.cancel()
        await asyncio.wait([asking])
    if server.node.convergence.has_only_copy and not server.finished.done():
        message = "%s: no peer has confirmed its last writes; they are on its disk, and spread after its next start"
        LOGGER.warning(message, node_name(server.node.agent_id))


def _connected(server: NodeServer) -> list[bytes]:
    """The peers that this node listens to and has a connection to."""
    admits = server.node.registry.admits
    return [link.agent for link in server.links() if link.connected and admits(link.agent)]
