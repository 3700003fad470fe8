"""Writes a node's partitions, its read-only mode and its recoveries to the logger `knhk_mesh`."""

from __future__ import annotations

import logging
from typing import Any

from knhk_mesh.config import NodeConfig
from knhk_mesh.identity import AgentId

LOGGER = logging.getLogger("knhk_mesh")


def node_name(agent: AgentId) -> str:
    """Each line begins with this name, because one program may have several nodes."""
    return f"node {agent.hex()[:8]}"


class PartitionLog:
    """Logs the changes of the partition detector's state.  A start without a partition writes nothing."""

    def __init__(self, agent: AgentId, config: NodeConfig) -> None:
        self._name = node_name(agent)
        self._has_roster = config.roster is not None
        self._refuses_all_writes = config.gate_local_writes
        self._partitioned_at: int | None = None

    def changed(self, change: dict[str, Any], now: int) -> None:
        """`change` is the data of an event `state`.  `now` is monotonic ns."""
        if change["to"] == "partitioned":
            self._partition(change["reachable"], change["quorum"])
            if self._partitioned_at is None:
                self._partitioned_at = now
                self._enter_read_only_mode()
        elif change["to"] == "recovering":
            LOGGER.info("%s: partition healed: %d members are reachable; catching up", self._name, change["reachable"])
        elif self._partitioned_at is not None:
            LOGGER.info("%s: recovered, %.1f s after the partition", self._name, (now - self._partitioned_at) / 1e9)
            self._partitioned_at = None
            if self._has_roster:
                LOGGER.info("%s: read-only mode has ended", self._name)

    def _partition(self, reachable: int, quorum: int) -> None:
        if self._has_roster:
            message = "%s: partition detected: a quorum needs %d members, and this node reaches %d, itself included"
            LOGGER.warning(message, self._name, quorum, reachable)
        else:
            LOGGER.warning("%s: partition detected: cut off from all peers; local writes go on", self._name)

    def _enter_read_only_mode(self) -> None:
        if self._refuses_all_writes:
            LOGGER.warning("%s: read-only mode: all writes and quorum reads are refused", self._name)
        elif self._has_roster:
            message = "%s: read-only mode: stable writes and quorum reads are refused; local writes go on"
            LOGGER.warning(message, self._name)
