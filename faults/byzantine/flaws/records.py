"""Peer records that each break one rule."""

from __future__ import annotations

from faults.byzantine.attacker import Attacker, Chain
from faults.byzantine.flaws.drafts import Draft
from faults.byzantine.flaws.volley import Volleys, share_of
from faults.byzantine.records import forged_records
from knhk_mesh.effects import Effect, Instant
from knhk_mesh.formats.commits import WireCommit
from knhk_mesh.formats.frames import Peers

FLAWS_A_PEER = 2
"""A peer reads a frame only up to its first invalid record.  So each record has its own frame, and comes twice."""


class BadRecords(Volleys):
    """Sends invalid peer records.  Nodes with static peers ignore them.

    Some records admit a stranger.  Its commit follows in the next round, and shows whether a peer has believed them.
    """

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._of_stranger: list[WireCommit] = []

    def round(self, now: Instant) -> list[Effect]:
        commits, self._of_stranger = self._of_stranger, []
        return [*self.attacker.deltas(self.attacker.peers, commits), *super().round(now)]

    def volley(self, now: Instant) -> list[Effect]:
        attacker, discovery = self.attacker, self.attacker.node.discovery
        stranger = attacker.stranger()
        own = Draft.of(Chain(attacker).extend(now).wire)
        commit = own._replace(author=stranger.agent_id).signed_by(stranger)
        attacker.tell_flawed(commit, "an author whose admission is forged")
        self._of_stranger = [commit]
        forgeries = forged_records(attacker, stranger, discovery.table.records if discovery is not None else {})
        return [
            attacker.frame(peer, Peers, [record])
            for place, peer in enumerate(attacker.peers)
            for record in share_of(forgeries, place, FLAWS_A_PEER) * 2
        ]
