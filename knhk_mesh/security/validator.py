"""The Byzantine validator: checks a frame before the node uses it.

It has the specification's checks in corrected form (docs/specification 12 to 18).  The connection authenticates the
peer.  Here, the peer must be a member with a good reputation, the frame must be within its limits, and its sequence
number must be new in its session.  Signatures are checked later, on commits and proofs.

A peer loses reputation only for errors that it should have found itself.  The score recovers with time.  Only a proof
is permanent, and it is against an author, never against the peer that delivered it.

Token buckets limit the work that each peer can cause: frames, bytes, commits to decode (each with a signature), pushes
and pulls to answer, and the bytes of the answers.  Requests beyond the limit are dropped before they cost anything, and
come again.  The bucket for answers is also filled when the peer shows that it has received commits.  With a fixed rate
alone, a node that catches up would be too slow, or a node that asks without end would get too much.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

import msgspec

from knhk_mesh.effects import Instant
from knhk_mesh.errors import BadFrame
from knhk_mesh.formats.frames import FREE_FRAMES, Frame, decode_frame, is_free
from knhk_mesh.identity import AgentId
from knhk_mesh.peer_registry.registry import PeerRegistry
from knhk_mesh.security.quotas import Quota

WINDOW_BITS = 128
SESSIONS_REMEMBERED = 8
CHARGE_BAD_FRAME = 50
CHARGE_BAD_COMMIT = 100
"""Thousandths of a peer's score.  Peers with a score below 500 are neither selected nor heard."""

# The limits for one peer.  `quota_share` multiplies them.
FRAMES_A_SECOND, FRAMES_BURST = 1000, 4000
BYTES_A_SECOND, BYTES_BURST = 16 * 1024 * 1024, 64 * 1024 * 1024
COMMITS_A_SECOND, COMMITS_BURST = 2000, 20_000
PULLS_A_SECOND, PULLS_BURST = 50, 200
PUSHES_A_SECOND, PUSHES_BURST = 50, 200
VOTES_A_SECOND, VOTES_BURST = 1000, 4000
"""Each vote costs a signature.  A peer that proposes a commit again gets the vote again."""
ANSWERS_A_SECOND, ANSWERS_BURST = 512 * 1024, 2 * 1024 * 1024
"""The bytes of commits that a peer gets in answer to its pulls."""
LOOKUPS_A_SECOND, LOOKUPS_BURST = 10_000, 100_000
"""The lookups on the disk that a peer's frames cause.  One frame can name a thousand old or invented commits.

`quota_share` does not change this limit, because a peer cannot know what its frame will cost.
"""
EARNED_TIMES = 2
"""When a peer first shows that it has received a commit, it may get this many times the commit's bytes in new answers.

So a peer that catches up is served fast, and one that requests the same commits again is not.
"""
FORGOTTEN_NS = 60_000_000_000
"""When a peer restarts, this node forgets which commits the peer has shown, but at most once in this time.

The peer may have lost its disk and need the commits again.
"""

_WINDOW = (1 << WINDOW_BITS) - 1
_NO_SESSIONS: Mapping[int, tuple[int, int]] = {}
"""Most peers never restart, so their windows share this table."""


class ReplayWindow:
    """Detects repeated frames of one peer by their sequence numbers.

    This is the sliding window of IPsec (RFC 4303, 3.4.3).  Numbers may arrive out of order within WINDOW_BITS of the
    greatest.  Older ones count as replayed.
    """

    __slots__ = ("_greatest", "_past_sessions", "_seen", "_session")

    def __init__(self) -> None:
        self._session = -1
        self._greatest = -1
        self._seen = 0
        self._past_sessions = _NO_SESSIONS  # the greatest number and the window of each

    def admit(self, session: int, sequence: int) -> bool:
        """Whether this number is new.  A new number is stored, so a second call returns False.

        A new session replaces the former one.  One of the last SESSIONS_REMEMBERED replaced sessions comes back only
        with a greater number than it had.  Sessions have no order, so a late frame can replace the peer's live one.
        """
        if self._session == -1:
            self._session = session
        elif session != self._session:
            if session in self._past_sessions and sequence <= self._past_sessions[session][0]:
                return False
            past = self._past_sessions = dict(self._past_sessions)
            window = past.pop(session, (-1, 0))
            past[self._session] = self._greatest, self._seen
            if len(past) > SESSIONS_REMEMBERED:
                del past[next(iter(past))]
            self._session, (self._greatest, self._seen) = session, window
        ahead = sequence - self._greatest
        if ahead > 0:
            self._seen = ((self._seen << ahead) | 1) & _WINDOW if ahead < WINDOW_BITS else 1
            self._greatest = sequence
            return True
        if -ahead >= WINDOW_BITS:
            return False
        bit = 1 << -ahead
        if self._seen & bit:
            return False
        self._seen |= bit
        return True


class _Shown(msgspec.Struct, gc=False):
    """How many bytes of this node's commits a peer has shown to have, in the `session` that it has had `since`."""

    size: int
    session: int
    since: int


class ByzantineValidator:
    """Checks received frames, and limits how much work each peer can cause.

    A peer that sends invalid data loses reputation in `registry`.  `rejected` counts by reason what this node has
    refused: frames, commits, requests and votes.
    """

    def __init__(self, registry: PeerRegistry, *, frame_bytes_max: int, quota_share: float = 1.0) -> None:
        def quota(rate: int, burst: int) -> Quota:
            return Quota(rate=max(1, int(rate * quota_share)), burst=max(1, int(burst * quota_share)))

        self._registry = registry
        self._frame_bytes_max = frame_bytes_max
        self._windows: dict[AgentId, ReplayWindow] = {}
        self._free_windows: dict[AgentId, ReplayWindow] = {}  # free frames have their own sequence numbers
        self._frames = quota(FRAMES_A_SECOND, FRAMES_BURST)
        self._bytes = quota(BYTES_A_SECOND, BYTES_BURST)
        self._commits = quota(COMMITS_A_SECOND, COMMITS_BURST)
        self._pulls = quota(PULLS_A_SECOND, PULLS_BURST)
        self._pushes = quota(PUSHES_A_SECOND, PUSHES_BURST)
        self._votes = quota(VOTES_A_SECOND, VOTES_BURST)
        self._answers = quota(ANSWERS_A_SECOND, ANSWERS_BURST)
        self._lookups = Quota(rate=LOOKUPS_A_SECOND, burst=LOOKUPS_BURST)
        self._shown: dict[AgentId, _Shown] = {}
        self.validated = 0
        self.decoded_bytes = 0
        self.rejected: Counter[str] = Counter()

    def validate_message(self, now: Instant, peer: AgentId, data: bytes) -> Frame:
        """The decoded frame in `data`.  The connection has authenticated `peer`.

        Raises BadFrame: stranger (not a member), shunned (score too low), throttled, lookup-throttled, oversized,
        garbage, layout, replay.
        """
        try:
            frame = self._open(now.monotonic, peer, data)
        except BadFrame as error:
            self.rejected[error.reason] += 1
            if error.reason in ("oversized", "garbage", "layout"):
                self._registry.update_reputation(peer, -CHARGE_BAD_FRAME, now=now.monotonic)
            raise
        self.validated += 1
        return frame

    def _open(self, now: int, peer: AgentId, data: bytes) -> Frame:
        if not self._registry.admits(peer):
            raise BadFrame("stranger" if self._registry.get_peer(peer) is None else "shunned")
        if not (self._frames.take(now, peer) and self._bytes.take(now, peer, len(data))):
            raise BadFrame("throttled")
        if self._lookups.is_in_debt(now, peer) and not is_free(data):
            raise BadFrame("lookup-throttled")
        self.decoded_bytes += len(data)
        frame = decode_frame(data, bytes_max=self._frame_bytes_max)
        windows = self._free_windows if type(frame) in FREE_FRAMES else self._windows
        window = windows.get(peer)
        if window is None:
            window = windows[peer] = ReplayWindow()
        if not window.admit(frame.session, frame.sequence):
            raise BadFrame("replay")
        return frame

    def forget_peer(self, peer: AgentId) -> None:
        for by_peer in (self._windows, self._free_windows, self._shown):
            by_peer.pop(peer, None)
        for quota in (self._frames, self._bytes, self._commits, self._pulls, self._pushes, self._votes, self._answers):
            quota.forget(peer)
        self._lookups.forget(peer)

    def charge_lookups(self, now: int, peer: AgentId, count: int) -> None:
        """Count the lookups on the disk that a frame of `peer` has caused."""
        self._lookups.charge(now, peer, count)

    def may_open(self, now: int, peer: AgentId) -> bool:
        """Whether one more commit or peer record from `peer` may be checked now.  If not, gossip sends it again."""
        if self._commits.take(now, peer):
            return True
        self.rejected["commit-throttled"] += 1
        return False

    def may_pull(self, now: int, peer: AgentId) -> bool:
        """Whether a pull (request for commits) of `peer` may be answered now.  If not, the peer sends another."""
        if self._pulls.take(now, peer):
            return True
        self.rejected["pull-throttled"] += 1
        return False

    def may_push(self, now: int, peer: AgentId) -> bool:
        """Whether a push (hash of the peer's commits) may be answered now.  If not, the peer sends another."""
        if self._pushes.take(now, peer):
            return True
        self.rejected["push-throttled"] += 1
        return False

    def may_vote(self, now: int, peer: AgentId) -> bool:
        """Whether this node may vote for one more commit of `peer` now.  If not, the peer proposes it again."""
        if self._votes.take(now, peer):
            return True
        self.rejected["vote-throttled"] += 1
        return False

    def shows(self, now: int, peer: AgentId, session: int, size: int) -> None:
        """Called when a pull shows that `peer` has `size` bytes of the commits that this node has accepted.

        If that is more than before, the peer may get more bytes of answers.
        """
        shown = self._shown.get(peer)
        if shown is None or (session != shown.session and now - shown.since >= FORGOTTEN_NS):
            shown = self._shown[peer] = _Shown(0, session, now)
        if size > shown.size:
            self._answers.give(peer, (size - shown.size) * EARNED_TIMES)
            shown.size = size

    def room_to_answer(self, now: int, peer: AgentId) -> int:
        """How many more bytes may be sent to `peer` in answer to its pulls."""
        return self._answers.available(now, peer)

    def answered(self, now: int, peer: AgentId, size: int) -> None:
        """Count `size` bytes that were sent to `peer` in answer to a pull."""
        self._answers.take(now, peer, min(size, self._answers.available(now, peer)))

    def charge_vote(self, now: Instant, peer: AgentId, reason: str) -> None:
        """Reduce the score of `peer`, which sent an invalid vote or certificate.

        Another epoch is no error, because the peer may have got a new roster earlier or later.
        """
        self.rejected[f"vote-{reason}"] += 1
        if reason == "epoch":
            return
        self._registry.update_reputation(peer, -CHARGE_BAD_COMMIT, now=now.monotonic)

    def charge_record(self, now: Instant, peer: AgentId, reason: str) -> None:
        """Count an invalid peer record, and reduce the score of its sender if that is a member."""
        self.rejected[f"record-{reason}"] += 1
        if self._registry.get_peer(peer) is not None:
            self._registry.update_reputation(peer, -CHARGE_BAD_COMMIT, now=now.monotonic)

    def charge_commit(self, now: Instant, peer: AgentId, reason: str) -> None:
        """Reduce the score of `peer`, which sent an invalid commit.  A correct node never forwards one."""
        self.rejected[f"commit-{reason}"] += 1
        self._registry.update_reputation(peer, -CHARGE_BAD_COMMIT, now=now.monotonic)
