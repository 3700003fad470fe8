"""Reconciliation with a quorum: this node accepts everything that n - f members had accepted when they were asked.

    this node                           each member
    ask(nonce)  ----------------------> its frontier: commits whose past has all that it accepted
              <---------------------- frontier(nonce, ids)
    pull(wants) ----------------------> only if an id is not accepted here yet; deltas follow

A member counts when this node has accepted every id of its frontier, because the past of an accepted commit is
accepted.  The round is complete with q members, including this node.

Everything that was certified before the round is durable on q members.  Two sets of q members share more than f, so
they share a correct member, which has it.  After the round this node has it, too.  So a quorum read sees every stable
write that was acknowledged before the read.  So does a stable write, which makes its commit after such a round.  A
recovering node needs a round, too, before it is healthy again.

More than f members may lose their journals, and must not make up a quorum that has forgotten a write.  So the round
also needs f + 1 members that *remember* their votes, unless all members have answered.  A member remembers if a quorum
has enrolled its journal (`enrolment`), or if its journal is complete (`roster_history`).

The answers of a running round may be older than a new request.  So a new request waits for the next round.  At most two
rounds are needed, and any number of reads share them (the ReadIndex of Raft, Ongaro 2014, 6.4).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from knhk_mesh.effects import Changes, Effect, RandomSource, Record
from knhk_mesh.formats.frames import PROBE_BYTES
from knhk_mesh.identity import AgentId

Done = Callable[[bool, int], Sequence[Record | Effect]]
"""Called once when a reconciliation ends: with True if it is complete, or False if it was given up, and the time."""


class Waiter(NamedTuple):
    """A request that waits for a reconciliation with a quorum.

    The reconciliation must not begin before `since` (monotonic ns).  `done` is called when it ends.
    """

    since: int
    done: Done


class CatchUp:
    """Reconciles a node with a quorum: the node accepts everything that a quorum of members had accepted.

    `accepted` says whether this node has accepted a commit, and `remembers` whether it remembers its votes.  Times are
    monotonic ns.  The caller sends the frames.
    """

    def __init__(
        self,
        peers: Iterable[AgentId],
        *,
        quorum_size: int,
        timeout_ns: int,
        accepted: Callable[[bytes], bool],
        random: RandomSource,
        remembers: Callable[[], bool] = lambda: True,
    ) -> None:
        self._peers = tuple(peers)
        self._quorum_size = quorum_size
        self._timeout_ns = timeout_ns
        self._accepted = accepted
        self._random = random
        self._remembers = remembers
        self._nonce: bytes | None = None  # nonce of the running round
        # member that has answered -> ids of its frontier that are not accepted here yet
        self._lacking: dict[AgentId, list[bytes]] = {}
        self._forgetful: set[AgentId] = set()  # the members whose last answer says that they do not remember
        self.has_counted_outsiders = False
        """Whether a node of another roster has answered in this round.  The round then proves nothing."""
        self._served: list[Waiter] = []
        self._next: list[Waiter] = []

    def __len__(self) -> int:
        return len(self._served) + len(self._next)

    def begin(self, now: int, done: Done) -> bool:
        """Command a reconciliation with a quorum.  `done` is called when it is complete or given up.

        Returns True if it begins now.  The caller must then send the requests of `asks`.  Returns False if it has to
        wait for the end of the present one.
        """
        self._next.append(Waiter(now, done))
        return self._start()

    def _start(self) -> bool:
        if self._nonce is not None or not self._next:
            return False
        self._nonce = self._random.getrandbits(8 * PROBE_BYTES).to_bytes(PROBE_BYTES, "big")
        self._lacking.clear()
        self._forgetful.clear()
        self.has_counted_outsiders = False
        self._served, self._next = self._next, []
        return True

    def asks(self) -> list[tuple[AgentId, bytes]]:
        """The requests to send now, as (peer, nonce).  Each asks a peer for its frontier, its newest accepted commits.

        A peer is asked again until this node has accepted its whole frontier, because frames may be lost.
        """
        if self._nonce is None:
            return []
        return [(peer, self._nonce) for peer in self._peers if self._lacking.get(peer, True) or peer in self._forgetful]

    def answered(
        self,
        peer: AgentId,
        nonce: bytes,
        frontier: Sequence[bytes],
        *,
        remembers: bool = True,
        is_outsider: bool = False,
    ) -> list[bytes]:
        """Store the frontier (newest accepted commits) that `peer` sent.  Returns the ids that this node must request.

        An answer with an old nonce is ignored.
        """
        if nonce != self._nonce or peer not in self._peers:
            return []
        self.has_counted_outsiders |= is_outsider
        if peer in self._forgetful and remembers:  # it has caught up since its first answer
            self._forgetful.remove(peer)
            del self._lacking[peer]
        elif not remembers:
            self._forgetful.add(peer)
        # The first frontier is enough.  While clients write on, this node might never have the newest.
        self._lacking[peer] = [one for one in self._lacking.get(peer, frontier) if not self._accepted(one)]
        return self._lacking[peer]

    def settle(self, now: int) -> tuple[bool, Changes]:
        """End the present reconciliation if it is complete.

        Call this after each answer, and after commits were accepted.  Returns whether the next one begins, and the
        effects of the requests that have waited for this one.
        """
        if self._nonce is None:
            return False, []
        for lacking in self._lacking.values():
            if lacking:
                lacking[:] = [one for one in lacking if not self._accepted(one)]
        if not self._is_complete():
            return False, []
        self._nonce = None
        served, self._served = self._served, []
        effects = [effect for one in served for effect in one.done(True, now)]
        return self._start(), effects

    def _is_complete(self) -> bool:
        reached = {peer for peer, lacking in self._lacking.items() if not lacking}
        if 1 + len(reached) < self._quorum_size:
            return False
        if self._quorum_size == 1 or len(reached) == len(self._peers) or self.has_counted_outsiders:
            return True
        remembering = len(reached - self._forgetful) + int(self._remembers())
        return remembering > len(self._peers) + 1 - self._quorum_size

    def expire(self, now: int, *, everything: bool = False) -> tuple[bool, Changes]:
        """Give up the requests that have waited too long for a reconciliation, or else `everything`.

        Returns whether the next reconciliation begins, and the effects of the requests that were given up.
        """
        oldest = now + 1 if everything else now - self._timeout_ns
        late = [one for one in (*self._served, *self._next) if one.since < oldest]
        self._next = [one for one in self._next if one.since >= oldest]
        self._served = [one for one in self._served if one.since >= oldest]
        effects = [effect for one in late for effect in one.done(False, now)]
        if self._nonce is not None and not self._served:
            self._nonce = None
        return self._start(), effects
