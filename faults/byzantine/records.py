"""The strategy against discovery.

sybil   sends peer records that must change no table.  It replays outdated records in every round.  In every few rounds
        it also sends an invalid record: a new key with a self-made or a borrowed admission, a forged tombstone of a
        correct node, or its own record for another network.  Nodes with static peers ignore all of them.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from faults.byzantine.attacker import Attacker, Strategy
from knhk_mesh.admission import admit
from knhk_mesh.effects import Effect, Instant
from knhk_mesh.formats.commits import network_id
from knhk_mesh.formats.frames import RECORDS_MAX, Peers
from knhk_mesh.formats.peer_records import VERSION_MAX, PeerRecord, sign_record
from knhk_mesh.identity import AgentId, Signer

ROUNDS_PER_FORGERY = 10
"""Each invalid record costs reputation.  A faster node would be ignored before the members' records change."""


class Sybil(Strategy):
    """Tries to bring strangers into the mesh, to expel members, and to bring back members that have left."""

    def __init__(self, attacker: Attacker) -> None:
        super().__init__(attacker)
        self._first: dict[AgentId, PeerRecord] = {}
        self._rounds = 0

    def round(self, now: Instant) -> list[Effect]:
        """Send each peer the first record that this node saw of each member, and sometimes an invalid record."""
        attacker, discovery = self.attacker, self.attacker.node.discovery
        if discovery is not None:
            self._first = discovery.table.records | self._first
        records = list(self._first.values())[: RECORDS_MAX - 1]
        turn, rest = divmod(self._rounds, ROUNDS_PER_FORGERY)
        self._rounds += 1
        if not rest:
            forgeries = forged_records(attacker, attacker.stranger(), self._first)
            records.append(forgeries[turn % len(forgeries)])
        frames: list[Effect] = [attacker.frame(peer, Peers, records) for peer in attacker.peers if records]
        attacker.lies += len(frames)
        return frames


def forged_records(attacker: Attacker, stranger: Signer, records: Mapping[AgentId, PeerRecord]) -> list[PeerRecord]:
    """Invalid records.  They name addresses of this cluster, so a node that accepts one dials no other host."""
    own = attacker.node.config.discovery
    self_made = admit(attacker.signer, attacker.network, stranger.agent_id)
    if own is None:
        return [sign_record(stranger, self_made, version=1, address="127.0.0.1:0")]
    foreign = replace(own.admission, network=network_id("another network"))
    return [
        *(replace(records[victim], version=VERSION_MAX, left=True) for victim in attacker.some(1)),
        sign_record(stranger, self_made, version=1, address=own.advertise),
        sign_record(stranger, own.admission, version=1, address=own.advertise),
        sign_record(attacker.signer, foreign, version=VERSION_MAX, address=own.advertise),
    ]
