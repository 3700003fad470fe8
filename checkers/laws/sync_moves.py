"""What one replica can do in a run of a sync protocol, besides a request."""

from __future__ import annotations

from checkers.laws.member import Member
from checkers.laws.moves import Moves, Player
from checkers.laws.parts import Parts

__tracebackhide__ = True  # pytest shows the script of a run, and not this module
RECENT = 3
"""A datagram that arrives is mostly one of the last three."""


def possible_sync_moves(parts: Parts) -> Moves:
    """Whole exchanges get a third of the weight, because a meaning can judge only the updates between these."""
    moves = Moves([_sync, _sync, _take_turns, _send_or_receive, _write_while_syncing, _write_while_syncing], [])
    if parts.has_connections:
        moves.disturbances.extend([_reconnect, _lose_a_message])
    if parts.has_state or parts.has_snapshot:
        moves.disturbances.append(Player.restart)
    return moves


def _sync(player: Player, at: Member) -> None:
    peer = player.neighbour(at)
    if peer is not at:
        at.sync(peer)


def _reconnect(player: Player, at: Member) -> None:
    peer = player.neighbour(at)
    if peer is not at:
        at.connect(peer)


def _lose_a_message(player: Player, at: Member) -> None:
    """Break a connection while news is on its way.  Then sync, before a later update or a third replica brings it."""
    peer = player.neighbour(at)
    if peer is not at:
        player.request(at)
        at.send(peer)
        at.connect(peer)
        at.sync(peer)


def _send_or_receive(player: Player, at: Member) -> None:
    mesh, dice = player.mesh, player.dice
    peer = player.neighbour(at)
    if peer is at:
        return
    waiting = mesh.links.on_the_way(peer, at)
    if not waiting or dice.chance(0.4):
        at.send(peer)
    elif mesh.parts.has_connections:
        at.receive(waiting[0])
    else:
        at.receive(dice.pick(waiting[-RECENT:] if dice.chance(0.7) else waiting))


def _write_while_syncing(player: Player, at: Member) -> None:
    """Make requests between the first messages of an exchange.  Then finish it, before a later update can mend it."""
    peer = player.neighbour(at)
    if peer is at:
        return
    for _ in range(player.dice.between(1, 2)):
        player.request(at)
        peer.receive(at.send(peer))
        at, peer = peer, at
    player.request(at)
    at.sync(peer)


def _take_turns(player: Player, at: Member) -> None:
    """Begin an exchange, and stop in its middle.  The last message stays on its way."""
    peer = player.neighbour(at)
    if peer is at:
        return
    for _ in range(player.dice.between(1, 4)):
        peer.receive(at.send(peer))
        at, peer = peer, at
    at.send(peer)
