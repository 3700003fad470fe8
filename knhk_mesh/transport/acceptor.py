"""The connections that peers have dialled to this node.

A peer dials again when its former connection has failed, and it may notice that before this node.  So a newer
connection replaces the older one.  But a peer may have several attempts at once, and all may authenticate before the
peer knows that the first has succeeded.  It uses only the first, sends a ping on it at once, and closes the others.  So
a connection replaces the others when its first byte after the authentication arrives.  If the authentication alone
replaced them, two attempts on a slow link could replace each other without end.
"""

from __future__ import annotations

import secrets
import time
from collections import Counter

from knhk_mesh.admission import Admission
from knhk_mesh.identity import AgentId
from knhk_mesh.transport import Instance, Observer, Sink, TransportConfig
from knhk_mesh.transport.carrier import Connection
from knhk_mesh.transport.channel import AcceptorChannel
from knhk_mesh.transport.copies import CopyDetector
from knhk_mesh.transport.handshake import NONCE_BYTES, Introduction


class Accepted:
    """Processes the bytes of one connection that a peer has dialled to this node."""

    def __init__(self, acceptor: Acceptor, channel: AcceptorChannel, connection: Connection) -> None:
        self.begun = time.monotonic_ns()
        self.channel = channel
        self.connection = connection
        self._acceptor = acceptor
        self._is_used = False

    def opened(self) -> None:
        """Send the greeting.  The acceptor sends first."""
        self.connection.write(self.channel.hello)

    def received(self, data: bytes) -> None:
        """Process bytes from the dialler: first its authentication, then frames for the sink."""
        now = time.monotonic_ns()
        channel, acceptor = self.channel, self._acceptor
        known = channel.peer
        frames = channel.receive(now, data)
        peer = channel.peer
        if peer is not None:
            if known is None:
                acceptor.proven(self, peer)
            if not self._is_used and channel.total > 0:
                self._is_used = True
                acceptor.replace_others(self, peer)
            acknowledgement = channel.acknowledgement(now)
            if acknowledgement:
                self.connection.write(acknowledgement)
            sink = acceptor.sink
            for frame in frames:
                sink(peer, frame)
        if channel.failed is not None:
            acceptor.refuse(self, channel.failed)

    @property
    def instance(self) -> Instance:
        """The dialler's process, once its proof has held."""
        other = self.channel.other
        assert other is not None
        return Instance(other.instance, other.address, self.connection.remote_host)

    def closed(self, reason: str) -> None:
        """The connection has ended.  A normal close by the other end is not counted."""
        if reason != "closed":
            self._acceptor.count(reason)
        self._acceptor.forget(self)


class Acceptor:
    """All accepted connections.  `AcceptorChannel` says which agents may dial.  `counters` counts refusals."""

    def __init__(
        self,
        me: AgentId,
        *,
        network: str,
        members: frozenset[AgentId],
        config: TransportConfig,
        counters: Counter[str],
        own: Introduction,
        admission: Admission | None = None,
    ) -> None:
        self.sink: Sink = lambda peer, frame: None
        self.observer = Observer()
        self.ever_accepted: set[AgentId] = set()
        self._own = own
        self._copies = CopyDetector()
        self._me = me
        self._network = network
        self._admission = admission
        self._members = members
        self._config = config
        self._counters = counters
        self._strangers: dict[Accepted, None] = {}
        self._peers: dict[AgentId, list[Accepted]] = {}  # oldest first

    def has_room(self) -> bool:
        """Whether one more connection may start that has not authenticated yet.  Ask before any work for it."""
        if len(self._strangers) < self._config.strangers_max:
            return True
        self._counters["crowded"] += 1
        return False

    def accept(self, connection: Connection) -> Accepted:
        """Create the handler of a new connection.  Call its `opened` when data can be sent."""
        channel = AcceptorChannel(
            self._me,
            network=self._network,
            nonce=secrets.token_bytes(NONCE_BYTES),
            members=self._members,
            admission=self._admission,
            config=self._config,
            own=self._own,
        )
        accepted = Accepted(self, channel, connection)
        self._strangers[accepted] = None
        return accepted

    def proven(self, accepted: Accepted, peer: AgentId) -> None:
        """The connection has authenticated as `peer`.  If the peer has too many connections, the oldest is closed."""
        self._strangers.pop(accepted, None)
        instance = accepted.instance
        for copy in self._copies.proven(peer, instance, greeted_at=accepted.begun, now=time.monotonic_ns()):
            self.observer.copies(peer, copy, instance)
        ones = self._peers.setdefault(peer, [])
        ones.append(accepted)
        if len(ones) > self._config.attempts_max:
            ones.pop(0).connection.close()

    def replace_others(self, accepted: Accepted, peer: AgentId) -> None:
        """The peer uses this connection.  Close its others."""
        self._counters["accepted"] += 1
        self.ever_accepted.add(peer)
        others = [one for one in self._peers[peer] if one is not accepted]
        self._peers[peer] = [accepted]
        for one in others:
            one.connection.close()

    def refuse(self, accepted: Accepted, reason: str) -> None:
        """Count the reason and close the connection."""
        self.count(reason)
        channel = accepted.channel
        if reason == "stranger":
            self.observer.has_refused(channel.claimed)
        elif reason == "own-key":
            self.found_copy(accepted.instance)
        elif reason == "other-version":
            assert channel.other is not None
            address = channel.other.address or accepted.connection.remote_host
            self.observer.other_version(channel.claimed, address, channel.other.version)
        self.forget(accepted)
        accepted.connection.close()

    def found_copy(self, other: Instance) -> None:
        """A process has proven this node's own key."""
        if other.id != self._own.instance:
            self.observer.copies(self._me, Instance(self._own.instance, self._own.address), other)

    def forget_peer(self, peer: AgentId) -> None:
        """Drop what is remembered of the earlier connections of a peer that this node no longer dials."""
        self.ever_accepted.discard(peer)
        self._copies.forget(peer)

    def is_connected(self, peer: AgentId) -> bool:
        return peer in self._peers

    def count(self, reason: str) -> None:
        self._counters[reason] += 1

    def forget(self, accepted: Accepted) -> None:
        """Remove an ended connection from the lists."""
        self._strangers.pop(accepted, None)
        peer = accepted.channel.peer
        ones = self._peers.get(peer, []) if peer is not None else []
        if peer is not None and accepted in ones:
            ones.remove(accepted)
            if not ones:
                del self._peers[peer]

    def tick(self, now: int) -> None:
        """Close connections that authenticate too late, or on which nothing was received for too long."""
        proof, silence = self._config.proof_timeout_ns, self._config.silence_timeout_ns
        for accepted in [one for one in self._strangers if now - one.begun >= proof]:
            self.refuse(accepted, "proof-timeout")
        proven = [one for ones in self._peers.values() for one in ones]
        for accepted in [one for one in proven if now - (one.channel.heard_at or 0) >= silence]:
            self.refuse(accepted, "silent")

    def end(self) -> None:
        """Close all connections."""
        every = [*self._strangers, *(one for ones in self._peers.values() for one in ones)]
        self._strangers.clear()
        self._peers.clear()
        for accepted in every:
            accepted.connection.close()
