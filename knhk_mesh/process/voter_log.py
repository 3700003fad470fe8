"""Writes to the logger `knhk_mesh` why voters do not work together.  Each of these lines needs an operator."""

from __future__ import annotations

from knhk_mesh.effects import Event
from knhk_mesh.node import Node
from knhk_mesh.process.partition_log import LOGGER, node_name
from knhk_mesh.quorum.other_voters import lost_journal


def log_voters(node: Node, event: Event) -> None:
    """Log a warning if `event` is about a voter that does not vote.  Other events are ignored."""
    roster = node.config.roster
    if roster is None:
        return
    if event.name in ("voters-differ", "epoch-waits"):
        message = event.data["reason"]
    elif event.name == "does-not-vote":
        message = f"{node_name(bytes.fromhex(event.data['agent']))} {event.data['reason']}"
    elif event.name == "abstains":
        message = f"this voter {lost_journal(roster.epoch)}"
    else:
        return
    LOGGER.warning("%s: %s", node_name(node.agent_id), message)
