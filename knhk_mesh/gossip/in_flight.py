"""Remembers which commits were sent to a peer recently, so that they are not sent again while they are on their way.

A peer's pull shows the heads that it had when it sent the pull.  On a slow link, several pulls arrive before the peer
has the answer to the first, and each would be answered with the same commits.  A lost commit is sent again if the peer
still lacks it after about two round trips, or requests it by id.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Collection, Iterable, Iterator

from knhk_mesh.formats.commits import Commit
from knhk_mesh.identity import AgentId


class InFlight:
    """Remembers which commits are probably still on their way to each peer, so that they are not sent twice.

    This is assumed until `patience_ns` or two round trips after sending, whichever is longer.  Times are monotonic ns.
    """

    def __init__(self, *, patience_ns: int) -> None:
        self._patience_ns = patience_ns
        self._sent: dict[AgentId, OrderedDict[bytes, int]] = {}

    def not_under_way(
        self, now: int, peer: AgentId, round_trip_ns: int, commits: Iterable[Commit], wants: Collection[bytes]
    ) -> Iterator[Commit]:
        """The part of `commits` to send to `peer`: all that were not sent recently, or whose id is in `wants`."""
        sent = self._sent.get(peer)
        if sent is None:
            yield from commits
            return
        oldest = now - max(self._patience_ns, 2 * round_trip_ns)
        while sent and next(iter(sent.values())) <= oldest:
            sent.popitem(last=False)
        for commit in commits:
            if commit.id not in sent or commit.id in wants:
                yield commit

    def forget_peer(self, peer: AgentId) -> None:
        self._sent.pop(peer, None)

    def was_sent(self, now: int, peer: AgentId, ids: Iterable[bytes]) -> None:
        """Remember that these commits were sent to `peer` at the time `now`."""
        sent = self._sent.get(peer)
        if sent is None:
            sent = self._sent[peer] = OrderedDict()
        for one in ids:
            sent[one] = now
            sent.move_to_end(one)
