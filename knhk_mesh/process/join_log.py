"""Puts into words what a node has tried at its seeds and peers.  `admission_log` writes it to the log."""

from __future__ import annotations

from knhk_mesh.identity import UNKNOWN_AGENT
from knhk_mesh.process.partition_log import node_name
from knhk_mesh.transport import Destination

DESTINATIONS_MAX, ADDRESSES_MAX = 16, 8
OUTCOMES = {
    "unknown-name": "name not found",
    "slow-lookup": "the lookup of the name has not ended",
    "unreachable": "connection refused",
    "no-route": "no route to the host",
    "attempt-timeout": "no answer",
    "handshake-failed": "the handshake failed, so another program may listen there",
    "wrong-certificate": "another node or program listens there",
    "bad-magic": "it speaks another protocol, or only one of the two nodes has discovery",
    "other-version": "it runs a release with another protocol version",
    "refused-proof": "it is up, but refuses this node",
    "closed": "it has closed the connection",
    "own-key": "a copy of this node runs there",
    "itself": "it is this node",
    "answers": "a node answers there",
}


def describe_all(destinations: list[Destination], *, transport: str, own_address: str) -> str:
    """One line with each destination, up to a limit."""
    parts = [describe(one, transport=transport, own_address=own_address) for one in destinations[:DESTINATIONS_MAX]]
    if len(destinations) > DESTINATIONS_MAX:
        parts.append(f"and {len(destinations) - DESTINATIONS_MAX} more")
    return "; ".join(parts)


def describe(destination: Destination, *, transport: str, own_address: str) -> str:
    """For example "seed db:7000 ([::1]:7000: connection refused, 127.0.0.1:7000: no answer)"."""
    who = "seed" if destination.peer == UNKNOWN_AGENT else f"{node_name(destination.peer)} at"
    if destination.was_reached:
        return f"{who} {destination.address} (connected, but it has not dialled back; can it reach {own_address}?)"
    parts = []
    for target, outcome in list(destination.tried.items())[:ADDRESSES_MAX]:
        words = _words(outcome, transport)
        parts.append(words if target == destination.address else f"{target}: {words}")
    if len(destination.tried) > ADDRESSES_MAX:
        parts.append(f"and {len(destination.tried) - ADDRESSES_MAX} more addresses")
    return f"{who} {destination.address} ({', '.join(parts) or OUTCOMES['attempt-timeout']})"


def _words(outcome: str, transport: str) -> str:
    if outcome == "other-transport":
        other = "tcp" if transport == "quic" else "quic"
        return f"it answers only over {other}; all nodes need the same transport"
    return OUTCOMES.get(outcome, outcome)
