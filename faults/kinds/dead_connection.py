"""Dead connection: an open TCP connection passes nothing ever again, while new ones work, as behind a firewall.

A connection dies when data is about to arrive over it.  That data is lost, but its acknowledgement arrives.  So a
caller that waits for a reply has nothing to retransmit, and only its own timeout or TCP keepalive can end the wait.

An end that does send is told by its kernel in the end: Linux gives up after about 15 minutes of retransmissions, or
after nine keepalive probes.  No deadline is that long.  So once the fault is lifted, a segment on a dead connection
gets a reset in place of that wait.  An end that sends nothing never learns.

The fault took effect if a connection has died.

A connection that opens during the fault dies only if no other connection between its two nodes has died yet.

A sweep has this fault only in `opening-dead-connections`, because other campaigns wait less long than a usual timeout.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from random import Random

from faults.capability import Capability, Need, Tolerance
from faults.fault import Proof
from faults.kinds.in_middlebox import MiddleboxFault
from faults.kinds.kind import LinksSpec
from faults.kinds.reset import Moment
from faults.middlebox.box import Middlebox, Policy
from faults.middlebox.tcp import Flow, Segment, ack, may_be_reply, remember, reset
from faults.words import on, phrase

NOTHING_TO_HIT = "dead connections had nothing to hit: no TCP connection between the nodes carried data"

# Swarms do not draw it, because their deadline is shorter than a usual timeout.
DEAD_CONNECTION = Capability(
    "dead-connection",
    shown="dead connection",
    role_word="dead-connection",
    needs=(Need.PEERS, Need.SOCKETS),
    also_allowed_by=("link",),
    claim=Tolerance("dead-connections", "a connection may die silently", runs=("opening-dead-connections",)),
)


class DeadConnection(MiddleboxFault, frozen=True, tag="dead-connection"):
    """Each connection that is open when the fault begins dies at its next data, or `at` its next reply.

    A later connection dies only if none has yet between its nodes, so that a connection for each call is hit, too.
    """

    at: Moment = "reply"

    rows = (DEAD_CONNECTION,)

    @classmethod
    def policy(cls) -> type[Policy]:
        return Firewall

    def describe(self, where: str) -> str:
        return phrase(f"connections die silently at their next {self.at}", on(where))


class DeadConnectionSpec(LinksSpec, frozen=True, tag="dead-connection"):
    """The fault is on all links, or on those that `shape`, `groups` or `links` selects."""

    at: Moment = "reply"

    def draw(self, regions: Sequence[str], random: Random) -> tuple[DeadConnection, str]:
        links, where = self.draw_links_or_all(len(regions), random)
        fault = DeadConnection(links=links, at=self.at)
        return fault, fault.describe(where)


@dataclass
class _InForce:
    fault: DeadConnection
    opened: dict[Flow, None] = field(default_factory=dict)
    links_hit: set[tuple[int, int]] = field(default_factory=set)
    deaths: int = 0

    def kills(self, flow: Flow) -> bool:
        if flow.link not in self.fault.links:
            return False
        if self.fault.at == "reply" and not may_be_reply(flow.source_port, flow.target_port):
            return False
        connection = _connection_of(flow)
        return connection not in self.opened or connection.link not in self.links_hit


class Firewall(Policy):
    def __init__(self, box: Middlebox) -> None:
        super().__init__(box)
        self._in_force: dict[str, _InForce] = {}
        self._killed_by: dict[Flow, str] = {}
        self._has_seen_data = False

    def apply(self, name: str, fault: DeadConnection) -> None:
        self._in_force[name] = _InForce(fault)

    def lift(self, name: str) -> Proof:
        lifted = self._in_force.pop(name, None)
        if not self._has_seen_data:
            return {"bites": 0, "skipped": NOTHING_TO_HIT, "nothing_to_hit": NOTHING_TO_HIT}
        return {"bites": lifted.deaths if lifted else 0}

    def intercept(self, segment: Segment) -> list[Segment] | None:
        connection = _connection_of(segment.flow)
        if segment.kind == "syn":
            if not connection.id:  # without an id, a new connection may have the ports of a dead one
                self._killed_by.pop(connection, None)
            for state in self._in_force.values():
                remember(state.opened, connection, None)
        if connection in self._killed_by:
            if self._killed_by[connection] in self._in_force or segment.kind == "reset":
                return []
            return [reset(segment.flow.turned(), segment.acknowledged)]
        if not segment.data:
            return None
        self._has_seen_data = True
        for name, state in self._in_force.items():
            if state.kills(segment.flow):
                state.deaths += 1
                state.links_hit.add(connection.link)
                remember(self._killed_by, connection, name)
                return [ack(segment.flow, segment.number, segment.acknowledged)]
        return None


def _connection_of(flow: Flow) -> Flow:
    """Return the same flow for both directions."""
    return min(flow, flow.turned())
