"""Gives the peers the data of a node that stops or leaves.

A node that stops keeps its disk, so its hand-over may fail.  A node that leaves does not come back, so it stays a
member unless a peer has confirmed its hand-over.

A stop must not wait for a peer that has just stopped, which counts as live for three more seconds.  So it waits only
for the peers to which the transport has a connection.  If there is none and no peer has the writes, it waits a moment
for one, because a short job may stop before its first connection stands.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Coroutine, Generator
from dataclasses import dataclass

from knhk_mesh.errors import NoPeers
from knhk_mesh.node import Node
from knhk_mesh.process.partition_log import LOGGER, node_name
from knhk_mesh.requests import Command, HandOver, Refusal, Result
from knhk_mesh.transport import LinkReport

CONNECT_S = 1.5
"""The time that a node without a connection waits for one.  It dials each peer twice a second."""
STEP_S = 0.01

Submit = Callable[[Command], Coroutine[None, None, Result]]


@dataclass(frozen=True, kw_only=True)
class LastWrites:
    """The writes of `node` that its peers may lack.  The fields are those of the node's server."""

    node: Node
    finished: asyncio.Future[None]
    links: Callable[[], list[LinkReport]]
    submit: Submit

    def are_pending(self) -> bool:
        """Whether a connected peer lacks writes of this node, or all peers do."""
        node = self.node
        if self.finished.done() or (node.discovery is not None and node.discovery.left):
            return False
        return node.convergence.has_only_copy or bool(node.convergence.lacking(self._connected()))

    async def hand_over(self, *, within_s: float) -> None:
        """Wait until no write is pending, at most `within_s`.  Logs a warning if no peer has the writes."""
        if not self.are_pending():
            return
        connected_at = time.monotonic()
        give_up = connected_at + within_s
        asking = asyncio.create_task(self.submit(HandOver()))  # makes the node ask its peers in each round
        try:
            while self.are_pending() and time.monotonic() < min(give_up, connected_at + CONNECT_S):
                await asyncio.sleep(STEP_S)
                if self._connected():
                    connected_at = time.monotonic()
        finally:
            asking.cancel()
            await asyncio.wait([asking])
        if self.node.convergence.has_only_copy and not self.finished.done():
            message = "%s: no peer has confirmed its last writes; they are on its disk, and spread after its next start"
            LOGGER.warning(message, node_name(self.node.agent_id))

    def _connected(self) -> list[bytes]:
        """The peers that this node listens to and has a connection to."""
        admits = self.node.registry.admits
        return [link.agent for link in self.links() if link.connected and admits(link.agent)]


class Departure:
    """One attempt of `node` to leave.  It runs in the background, and `await` raises if it has failed.

    The hand-over comes before `announce`, because the peers do not listen to a node that has left.
    """

    def __init__(self, node: Node, submit: Submit, announce: Callable[[], None], *, within_s: float) -> None:
        self._node = node
        self._is_reported = False
        node.is_leaving = True
        self.task = asyncio.create_task(self._leave(submit, announce, within_s))

    async def _leave(self, submit: Submit, announce: Callable[[], None], within_s: float) -> Refusal | None:
        try:
            async with asyncio.timeout(within_s):
                result = await submit(HandOver(to_leave=True))
        except TimeoutError:
            result = Refusal(f"no peer that stays has confirmed its data within {within_s:g} s", NoPeers)
        if not isinstance(result, Refusal):
            announce()
            return None
        self._node.is_leaving = False
        LOGGER.warning("%s: has not left the mesh: %s", node_name(self._node.agent_id), result.reason)
        return result

    def __await__(self) -> Generator[None, None, None]:
        yield from asyncio.wait([self.task]).__await__()  # a cancellation ends only this wait
        self._is_reported = True
        self._raise_failure()

    def raise_unreported(self) -> None:
        """Raise the failure if no caller has got it.  The program may otherwise delete the only copy of a write."""
        if not self._is_reported and self.task.done():
            self._raise_failure()

    def _raise_failure(self) -> None:
        if (refusal := self.task.result()) is not None:
            raise refusal.error(f"this node has not left the mesh, so keep its data folder: {refusal.reason}")
