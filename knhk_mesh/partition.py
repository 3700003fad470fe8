"""The partition detector: which peers this node can reach, and whether they are enough for a quorum.

In each round of probes, every peer gets a new random nonce and sends it back.  A peer is *reachable* if it has returned
a recent nonce.  The echo proves that both directions worked when the probe was sent, not when the echo arrived
(docs/specification 7).  Other frames from a peer prove nothing here.

    window      = interval x misses                  an older echo does not count
    detection  <= window + interval + jitter         after a cut that leaves less than a quorum

When a cut begins, the newest echo is from a probe before the cut.  It counts for one more `window`.  The next check
comes at most one interval later, plus the delay of this node's timers (jitter).  With the defaults, 200 ms and 4
misses, detection takes at most 1 s and jitter.  If the node then reaches other peers than before, the former ones
still count for a window, and the time begins again.  A round trip below 0.6 s never looks like a partition.

A quorum is n - f members, including this node.  The states (docs/specification 1, 4 and 10):

    state         condition                                                   next state
    healthy       fewer than a quorum are reachable                           partitioned
    partitioned   a quorum is reachable at RETURNS checks in a row            recovering
    recovering    fewer than a quorum are reachable                           partitioned
    recovering    the node has reconciled with a quorum in this state         healthy

A node starts as recovering.  All peers count as reachable for the first window, so a start is no partition.  Only a
healthy node accepts stable writes.  `may_write` also checks the echoes at that moment, because the last timer may be
long ago if the node itself was paused.

A node without a roster knows no quorum.  Its `ContactDetector` has the same states, and needs one peer.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

import msgspec

from knhk_mesh.effects import Event, RandomSource
from knhk_mesh.formats.frames import PROBE_BYTES
from knhk_mesh.identity import AgentId

PartitionState = Literal["healthy", "partitioned", "recovering"]
RETURNS = 2


def detection_bound_ns(interval_ns: int, misses: int, jitter_ns: int = 0) -> int:
    """The longest time until a node detects that it cannot reach a quorum.

    The module's docstring explains the formula.
    """
    return interval_ns * (misses + 1) + jitter_ns


class PartitionStatus(msgspec.Struct, frozen=True):
    """Whether a node is cut off: it reaches `reachable` members, and a quorum has `required`.  Both include the node.

    `since` is the time of the last change of `state` in monotonic ns.  `transitions` counts these changes.
    """

    state: PartitionState
    reachable: int
    required: int
    since: int
    transitions: int


class PartitionDetector:
    """Decides from the echoes of `peers` whether this node can reach a quorum.

    A quorum has `quorum_size` members, including this node.  Times are monotonic ns.
    """

    def __init__(
        self,
        peers: Iterable[AgentId],
        *,
        quorum_size: int,
        interval_ns: int,
        misses: int,
        random: RandomSource,
    ) -> None:
        # peer -> nonce -> time when it was sent
        self._sent: dict[AgentId, dict[bytes, int]] = {peer: {} for peer in peers}
        self._proven: dict[AgentId, int] = {}  # peer -> send time of the newest probe that came back
        self._quorum_size = quorum_size
        self._window_ns = interval_ns * misses
        self._misses = misses
        self._random = random
        self._since = 0
        self._returns = 0
        self._transitions = 0
        self.state: PartitionState = "recovering"

    def start(self, now: int) -> None:
        """Call this first.  All peers count as reachable for the first `misses` intervals."""
        self._since = now
        self._proven = dict.fromkeys(self._sent, now)

    def probe(self, now: int) -> list[tuple[AgentId, bytes]]:
        """A new nonce to send to each peer.  Nonces that are too old to count are removed."""
        probes = []
        for peer, sent in self._sent.items():
            while len(sent) > self._misses:
                del sent[next(iter(sent))]
            nonce = self._random.getrandbits(8 * PROBE_BYTES).to_bytes(PROBE_BYTES, "big")
            sent[nonce] = now
            probes.append((peer, nonce))
        return probes

    def echoed(self, peer: AgentId, nonce: bytes, now: int) -> int | None:
        """Call this when `peer` has sent `nonce` back.

        Returns the round trip in ns, or None if the nonce is too old, has come back before or was never sent to `peer`.
        """
        sent_at = self._sent.get(peer, {}).pop(nonce, None)
        if sent_at is None:
            return None
        self.reached(peer, sent_at)
        return now - sent_at

    def reached(self, peer: AgentId, sent_at: int) -> None:
        """Store that `peer` has echoed a probe that was sent at the time `sent_at`."""
        self._proven[peer] = max(self._proven[peer], sent_at)

    def reachable(self, now: int) -> int:
        """The number of reachable members, including this node."""
        oldest = now - self._window_ns
        return 1 + sum(proven >= oldest for proven in self._proven.values())

    def may_write(self, now: int) -> bool:
        """Whether this node is healthy and reaches a quorum now."""
        return self.state == "healthy" and self.reachable(now) >= self._quorum_size

    def detect_partition(self, now: int) -> list[Event]:
        """Update the state from the echoes.  Returns one event if the state has changed, else none."""
        enough = self.reachable(now) >= self._quorum_size
        self._returns = self._returns + 1 if enough else 0
        if not enough:
            return self._become("partitioned", now) if self.state != "partitioned" else []
        if self.state == "partitioned" and self._returns >= RETURNS:
            return self._become("recovering", now)
        return []

    def handle_recovery(self, now: int) -> list[Event]:
        """Call this when this node has accepted all that a quorum had accepted.

        If it is recovering and still reaches a quorum, it becomes healthy.  Returns the event of this change, if any.
        """
        if self.state != "recovering" or self.reachable(now) < self._quorum_size:
            return []
        return self._become("healthy", now)

    def status(self, now: int) -> PartitionStatus:
        return PartitionStatus(self.state, self.reachable(now), self._quorum_size, self._since, self._transitions)

    def _become(self, state: PartitionState, now: int) -> list[Event]:
        former, self.state = self.state, state
        lasted, self._since = now - self._since, now
        self._transitions += 1
        self._returns = 0
        data = {"from": former, "to": state, "reachable": self.reachable(now), "quorum": self._quorum_size}
        return [Event("state", {**data, "after_ns": lasted}, free=True)]


class ContactDetector(PartitionDetector):
    """The detector of a node without a roster.  The node is partitioned while no peer at all answers its probes.

    Any peer counts, also one outside `peers`: the caller reports its echoes by `reached`.  The first node of a mesh
    has no peer to miss, so it is healthy by itself until a peer has answered, unless `expect_peers` is called.
    """

    def __init__(self, peers: Iterable[AgentId], *, interval_ns: int, misses: int, random: RandomSource) -> None:
        super().__init__(peers, quorum_size=1, interval_ns=interval_ns, misses=misses, random=random)
        self._started = 0

    def start(self, now: int) -> None:
        """Call this first.  The node is recovering until a peer answers, or until the first window has passed."""
        self._since = self._started = now

    def expect_peers(self) -> None:
        self._quorum_size = 2  # this node and one peer

    def expect_no_peers(self) -> None:
        """Call this if all peers have left, or the node's seeds have turned out to be the node itself."""
        self._quorum_size = 1

    def reached(self, peer: AgentId, sent_at: int) -> None:
        self.expect_peers()
        self._proven[peer] = max(self._proven.get(peer, sent_at), sent_at)

    def detect_partition(self, now: int) -> list[Event]:
        oldest = now - self._window_ns
        if oldest <= self._started:
            return []
        # Old echoes are dropped, so that a check does not walk over all members of a large mesh.
        self._proven = {peer: sent_at for peer, sent_at in self._proven.items() if sent_at >= oldest}
        return super().detect_partition(now)
