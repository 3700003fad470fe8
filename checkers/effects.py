"""What each kind of fault does to the nodes and links that it names.  Checkers and the harness both ask this table.

A checker must not blame a node for what a fault did to it.  So a row says what is sure, and what is only possible: a
killed node surely does not answer, while a node with a failing disk may or may not.

The table lies here because checkers import none of our other packages.  A history names only the kind of a fault, so a
changed row also changes the verdicts of stored runs.
"""

from __future__ import annotations

from typing import Literal, NamedTuple


class Effects(NamedTuple):
    """The effects of one kind of fault while it is in force.  The defaults say that it has none."""

    process: Literal["runs", "may-stall", "paused", "may-end", "restarted", "dead"] = "runs"
    """What happens to the processes of its nodes.

    may-stall   the process lives, but may be too slow to answer
    paused      the process lives, and does nothing
    may-end     the process may end at any time, and is then started again
    restarted   the process runs until the fault is lifted, and is replaced then
    dead        the node has no process
    """
    network: Literal["open", "degraded", "blocked", "isolated"] = "open"
    """What happens to links.

    degraded    its links are slow or lossy, but frames may pass
    blocked     no frame passes its links
    isolated    no frame passes any link of its nodes
    """
    data: Literal["kept", "as-reported", "rolled-back"] = "kept"
    """What happens to synced data that only its nodes have.

    as-reported   the fault's events say what is left of the disk, under the key `disk`
    rolled-back   the disk goes back to the moment in which the fault began
    """
    stops_clients: bool = False
    """Some clients stand still."""
    before_start: bool = False
    """Its nodes have never run, so they have nothing to lose."""
    for_good: bool = False
    """Its nodes never come back, not even when the fault is lifted."""
    needs_peers: bool = False
    """Its nodes do not simply come back with all that they have synced, so their peers must stand in."""
    at_once: bool = False
    """It takes effect however short it is.  Other faults must last until they meet a message or a write."""
    may_miss: bool = False
    """It has no effect on a link or a disk that is idle, as those of a follower may be."""

    @property
    def harmless(self) -> bool:
        """Whether correct nodes still reach each other and their clients."""
        return self.process == "runs" and self.network == "open" and not self.stops_clients

    @property
    def stops(self) -> bool:
        """Whether its nodes surely do nothing, from its beginning to its end."""
        return self.process in ("paused", "dead")

    @property
    def may_stop(self) -> bool:
        """Whether its nodes may do nothing at some time."""
        return self.process != "runs"

    @property
    def kills(self) -> bool:
        """Whether the processes of its nodes surely end."""
        return self.process in ("restarted", "dead")

    @property
    def may_kill(self) -> bool:
        """Whether the processes of its nodes may end, and so lose their memory."""
        return self.kills or self.process == "may-end"

    @property
    def may_restart(self) -> bool:
        """Whether a node that has run may come back with an empty memory."""
        return self.may_kill and not self.before_start and not self.for_good

    @property
    def cuts(self) -> bool:
        """Whether some links surely pass no frame."""
        return self.network in ("blocked", "isolated")


EFFECTS = {
    "cut": Effects(network="blocked", may_miss=True),
    "link": Effects(network="degraded", may_miss=True),
    "old-messages": Effects(network="degraded", at_once=True, may_miss=True),
    # These two act through other faults, and each of those has its own entry.
    "ambush": Effects(may_miss=True),
    "scenes": Effects(may_miss=True),
    "toxic": Effects(network="degraded"),
    "reset": Effects(network="degraded", may_miss=True),
    # Its nodes work, but their clients may get no answers.
    "lost-reply": Effects(process="may-stall", may_miss=True),
    "disconnect": Effects(network="isolated"),
    "small-frames": Effects(),
    "pause": Effects(process="paused"),
    # If the clients run inside their node, this fault injects a `pause` of that node.
    "pause-holder": Effects(stops_clients=True),
    "kill": Effects(process="dead", data="as-reported", at_once=True),
    "restart": Effects(process="dead", at_once=True),
    # A crash behind the action is a `kill` with its own entry.
    "operator": Effects(process="may-stall", at_once=True),
    # Its node is kept away by a `cut` or a `kill`, which has its own entry.
    "lag": Effects(needs_peers=True),
    # Its node is kept away by a `kill`, a `cut` or a `pause`, which has its own entry.
    "failover": Effects(needs_peers=True, at_once=True),
    # Each crash is a kill with its own entry.
    "crash-points": Effects(),
    "upgrade": Effects(process="dead", at_once=True),
    "restore": Effects(process="restarted", data="rolled-back", needs_peers=True, at_once=True),
    "join": Effects(process="dead", before_start=True, needs_peers=True, at_once=True),
    "leave": Effects(process="dead", for_good=True, needs_peers=True),
    "stranger": Effects(process="dead", needs_peers=True),
    # A removed member may be wiped.  But its cluster writes to a majority, so no data is on that node alone.
    "member": Effects(process="may-end", needs_peers=True),
    "disk": Effects(process="may-end", may_miss=True),
    "slow-disk": Effects(process="may-stall", may_miss=True),
    # More requests than the nodes can serve may make each of them late.
    "burst": Effects(process="may-stall"),
    "skew": Effects(),
    "byzantine": Effects(needs_peers=True),
    "signer": Effects(needs_peers=True),
    # What runs in the node's place is no member.
    "wrong-key": Effects(process="dead", needs_peers=True),
    # A node that lies may be as good as silent.
    "liar": Effects(process="may-stall", needs_peers=True),
    "lie": Effects(process="may-stall", needs_peers=True),
    "twins": Effects(network="blocked", needs_peers=True),
    # A user's fault acts through the bundled faults that it injects, and each of these has its own entry.
    "custom": Effects(),
}
"""One row for each kind of fault, by the name that a history has for it.  A kind that `acts_like` another has none."""

_FOREIGN = Effects(network="blocked")


def effects_of(kind: str) -> Effects:
    """Return the row of a kind.

    A history of another tool may have any kind.  Such a fault disturbs the run, and blocks the links that it names.
    """
    return EFFECTS.get(kind, _FOREIGN)
