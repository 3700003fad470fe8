"""Finds out which agents listen at a seed's address.

A dialler needs the id of its peer, but a person names a seed only by its address.  So the finder connects, reads the
key in the certificate, and closes the connection.  The agent that it reports is trusted no more than any other: it
becomes a peer only by its admission.

The finder asks at each IP address of a name, because one name may stand for several nodes, this one among them.  It
asks again while none of these agents is connected, because a seed that has lost its disk has a new key.

If the key is this node's own, the finder also reads the greeting.  That tells whether it has reached this very process,
or a copy.  A copy gets this node's proof, so that both log it.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from dataclasses import dataclass

from knhk_mesh.identity import UNKNOWN_AGENT, AgentId
from knhk_mesh.transport import Instance, TransportConfig
from knhk_mesh.transport.carrier import DialledConnection
from knhk_mesh.transport.channel import DiallerChannel
from knhk_mesh.transport.names import Names
from knhk_mesh.transport.race import Connect

Found = Callable[[str, AgentId], None]
"""Takes an address, and the agent that listens there."""


@dataclass(frozen=True, kw_only=True)
class FinderContext:
    """What a finder needs of its transport."""

    agent: AgentId
    instance: bytes
    config: TransportConfig
    names: Names
    connect: Connect
    channel_to_own_key: Callable[[], DiallerChannel]
    found_copy: Callable[[Instance], None]


class SeedFinder:
    """Calls `found` with `address` and each new agent there.

    If the name has several IP addresses, `found` first gets the agent with its IP address, so that one agent does not
    replace the other.  `agents` and `tried` have the last result at each IP address.  `rounds` counts the lookups.
    """

    def __init__(self, address: str, context: FinderContext, found: Found) -> None:
        self.address = address
        self.context = context
        self.agents: dict[str, AgentId] = {}
        self.tried: dict[str, str] = {}
        self.rounds = 0
        self._found = found
        self._lookup: asyncio.Future[list[str]] | None = None
        self._probes: dict[str, _Probe] = {}
        self._backoff = context.config.backoff_min_ns
        self._next_round = 0

    @property
    def is_only_this_node(self) -> bool:
        """Whether the seed stands for no other node.  A node on IPv4 alone is absent at the IPv6 form of its name."""
        for is_ipv6 in (False, True):
            outcomes = {outcome for target, outcome in self.tried.items() if target.startswith("[") == is_ipv6}
            if outcomes == {"itself"}:
                return True
        return False

    def tick(self, now: int, *, asks: bool) -> None:
        """End the probes that are late.  If `asks`, begin a new round when it is due."""
        config = self.context.config
        for probe in [one for one in self._probes.values() if now - one.begun >= config.attempt_life_ns]:
            self.ended(probe, "attempt-timeout")
        if not asks or now < self._next_round:
            return
        self.rounds += 1
        self._next_round = now + self._backoff
        if self._backoff < config.backoff_max_ns:
            self._backoff = min(2 * self._backoff, config.backoff_max_ns)
        self.tried = self.tried or {self.address: "slow-lookup"}
        self._forget_lookup()
        self._lookup = self.context.names.look_up(self.address)
        self._lookup.add_done_callback(self._looked_up)

    def _looked_up(self, lookup: asyncio.Future[list[str]]) -> None:
        if lookup is not self._lookup:
            return
        targets = lookup.result()
        if not targets:
            self.tried = {self.address: "unknown-name"}
            return
        earlier = {} if self.tried.get(self.address) == "slow-lookup" else self.tried
        self.tried = {target: earlier.get(target, "attempt-timeout") for target in targets}
        self.agents = {target: agent for target, agent in self.agents.items() if target in targets}
        for target in targets:
            if target not in self._probes:
                self._probes[target] = _Probe(self, target)

    def answered(self, target: str, agent: AgentId) -> None:
        """`agent` has proven its key at `target`."""
        config = self.context.config
        # A load balancer may lead to another node next time, so this node is asked for again, too, but rarely.
        self._backoff = config.attempt_life_ns if agent == self.context.agent else config.backoff_max_ns
        self._next_round = time.monotonic_ns() + self._backoff
        is_new = agent not in self.agents.values()
        self.agents[target] = agent
        if is_new:
            if len(self.tried) > 1:
                self._found(target, agent)
            self._found(self.address, agent)

    def ended(self, probe: _Probe, outcome: str) -> None:
        """Close the probe, and note its outcome."""
        probe.connection.close()
        del self._probes[probe.target]
        if probe.target in self.tried:
            self.tried[probe.target] = probe.outcome or outcome

    def end(self) -> None:
        """Close all probes."""
        self._forget_lookup()
        while self._probes:
            self._probes.popitem()[1].connection.close()

    def _forget_lookup(self) -> None:
        if self._lookup is not None:
            self._lookup.remove_done_callback(self._looked_up)
            self._lookup = None


class _Probe:
    """One connection to one IP address, and its `Handler`."""

    def __init__(self, finder: SeedFinder, target: str) -> None:
        self.target = target
        self.begun = time.monotonic_ns()
        self.outcome = ""
        self._finder = finder
        self._channel: DiallerChannel | None = None
        self.connection: DialledConnection = finder.context.connect(UNKNOWN_AGENT, target, self)

    def opened(self) -> None:
        finder, agent = self._finder, self.connection.agent
        if agent == finder.context.agent:
            self._channel = finder.context.channel_to_own_key()
        else:
            finder.ended(self, "answers")
        finder.answered(self.target, agent)

    def received(self, data: bytes) -> None:
        """Only the greeting of a process with this node's key counts."""
        channel, context = self._channel, self._finder.context
        if channel is None or channel.greeted:
            return
        proof = channel.receive(time.monotonic_ns(), data)
        if channel.failed is not None:
            self._finder.ended(self, channel.failed)
        elif channel.other is not None and channel.other.instance == context.instance:
            self._finder.ended(self, "itself")
        elif channel.other is not None:
            self.outcome = "own-key"
            self.connection.write(proof)  # the copy closes the connection when it has read this
            context.found_copy(Instance(channel.other.instance, self._finder.address, self.connection.remote_host))

    def closed(self, reason: str) -> None:
        self._finder.ended(self, reason)
