"""Decides which TCP segment a `reset` or a `lost-reply` hits, for the simulator and the switch.  It does no I/O.

A reset at a drawn time mostly meets an idle connection, and shows only that the program can connect again.  The reset
that shows a wrong retry comes after a request was carried out, and before its reply has arrived.  So these faults wait
for a segment with data, and the reset takes its place.

Nothing is kept for a connection.  A reply is known by its ports, because the end that has dialled has an ephemeral one.

If both ends have such a port, or none has, the data of both directions counts.  On real nodes, `lost-reply` hits all
data for such a port, and no other.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container
from dataclasses import dataclass, field

from faults.fault import Proof
from faults.kinds.lost_reply import LostReply
from faults.kinds.reset import Reset
from faults.middlebox.tcp import EPHEMERAL as EPHEMERAL
from faults.middlebox.tcp import may_be_reply

SPARED_NS = 50_000_000
"""A link is spared so long after a reset.  So a prompt retry gets through, and a program that retries cannot spin."""

Edge = tuple[int, int]


@dataclass
class _InForce:
    links: Container[Edge]
    only_replies: bool
    every: int
    counted: Counter[Edge] = field(default_factory=Counter)
    spared_until: dict[Edge, int] = field(default_factory=dict)
    resets: int = 0


class Resets:
    """The faults that reset connections.  The link (n, n) stands for the connections within node n."""

    def __init__(self) -> None:
        self.in_force: dict[str, _InForce] = {}

    def apply(self, name: str, fault: Reset | LostReply) -> None:
        if isinstance(fault, LostReply):
            self.in_force[name] = _InForce({(node, node) for node in fault.nodes}, True, fault.every)
        else:
            self.in_force[name] = _InForce(fault.links, fault.at == "reply", fault.every)

    def lift(self, name: str) -> Proof:
        fault = self.in_force.pop(name, None)
        resets = fault.resets if fault else 0
        return {"bites": resets, "resets": resets}

    def hits(self, now: int, link: Edge, source_port: int, target_port: int) -> bool:
        """Count a segment with data, and return whether its connection is to be reset in its place."""
        for fault in self.in_force.values():
            if link not in fault.links or now < fault.spared_until.get(link, now):
                continue
            if fault.only_replies and not may_be_reply(source_port, target_port):
                continue
            fault.counted[link] += 1
            if fault.counted[link] % fault.every == 0:
                fault.spared_until[link] = now + SPARED_NS
                fault.resets += 1
                return True
        return False
