"""Finds out which agent listens at a seed's address.

A dialler needs the id of its peer, but a person names a seed only by its address.  So the finder connects, reads the
key in the certificate, and closes the connection.  It sends nothing of its own.  The agent that it reports is trusted
no more than any other: it becomes a peer only by its admission.

The finder asks again whenever that agent is not connected, because a seed that has lost its disk has a new key.
"""

from __future__ import annotations

from collections.abc import Callable

from knhk_mesh.identity import UNKNOWN_AGENT, AgentId
from knhk_mesh.transport import TransportConfig
from knhk_mesh.transport.carrier import DialledConnection, Handler


class SeedFinder:
    """Calls `found` with each new agent at `address`.  It is the `Handler` of its one connection."""

    def __init__(
        self,
        address: str,
        *,
        config: TransportConfig,
        dial: Callable[[AgentId, str, Handler], DialledConnection],
        found: Callable[[AgentId], None],
    ) -> None:
        self.agent: AgentId | None = None
        self._address = address
        self._config = config
        self._dial = dial
        self._found = found
        self._connection: DialledConnection | None = None
        self._begun: int | None = None

    def tick(self, now: int) -> None:
        """Begin a new attempt if the last one has failed or is late.  Call it while `agent` is not connected."""
        if self._begun is not None:
            wait_ns = self._config.backoff_max_ns if self._connection is None else self._config.attempt_life_ns
            if now - self._begun < wait_ns:
                return
        self.end()
        self._begun = now
        self._connection = self._dial(UNKNOWN_AGENT, self._address, self)

    def end(self) -> None:
        """Close the present attempt, if there is one."""
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def opened(self) -> None:
        assert self._connection is not None
        agent = self._connection.agent
        self.end()
        if agent != self.agent:
            self.agent = agent
            self._found(agent)

    def received(self, data: bytes) -> None:
        """The connection is closed before any data counts."""

    def closed(self, reason: str) -> None:
        self._connection = None
