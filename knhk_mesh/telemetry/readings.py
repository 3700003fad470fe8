"""The value of every metric at one moment. registry/metrics.yaml has the meaning and the unit of each."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Literal

import msgspec

from knhk_mesh.telemetry.tally import Tally
from knhk_mesh.telemetry.ticks import TICK_NS

if TYPE_CHECKING:
    from knhk_mesh.node import Node

SECOND = 1_000_000_000
SAMPLES = 1000
"""The number of latest durations from which a median is computed."""

Readings = dict[str, list[tuple[dict[str, str], float]]]
"""metric -> [(attributes, value)]"""


class Metric(msgspec.Struct, frozen=True):
    metric_name: str
    instrument: Literal["counter", "gauge"]
    unit: str
    brief: str


class _Groups(msgspec.Struct, frozen=True):
    groups: list[Metric]


@cache
def metrics() -> dict[str, Metric]:
    """The definition of each metric in registry/metrics.yaml, by name: its type, unit and description."""
    text = Path(__file__).with_name("registry").joinpath("metrics.yaml").read_bytes()
    return {one.metric_name: one for one in msgspec.yaml.decode(text, type=_Groups).groups}


def metric(name: str) -> Metric:
    """The definition of a metric: its type, unit and description.  An undefined metric is a gauge without unit."""
    return metrics().get(name) or Metric(name, "gauge", "", "")


class Reader:
    """Reads the metrics of `node`.  Call it in the node's thread.  `disk_use` returns the bytes of each file."""

    def __init__(self, node: Node, tally: Tally, *, disk_use: Callable[[], dict[str, int]] = dict) -> None:
        self._disk_use = disk_use
        self._node = node
        self._tally = tally
        self._last = (0, 0)  # time of the last reading, and the number of received frames then
        self._rate = 0.0

    def read(self, now: int) -> Readings:
        """Every metric that has a value.  `now` is monotonic ns."""
        found: Readings = {name: [({}, value)] for name, value in self._plain(now).items() if value is not None}
        return found | {name: list(values) for name, values in self._with_attributes().items() if values}

    def _plain(self, now: int) -> dict[str, float | None]:
        node, tally = self._node, self._tally
        partition = node.member.detector.status(now)
        return {
            "mesh.peer.count": node.registry.peer_count(),
            "mesh.peer.active": node.registry.active_peer_count(now),
            "mesh.peer.byzantine": node.registry.byzantine_count(),
            "mesh.gossip.round": node.gossip.rounds,
            "mesh.gossip.messages.sent": tally.frames_sent,
            "mesh.gossip.messages.received": tally.frames_received,
            "mesh.gossip.convergence.time": _seconds(tally.convergence_ns),
            "mesh.gossip.convergence.rounds": tally.convergence_rounds,
            "mesh.gossip.fanout": node.config.fanout,
            "mesh.partition.detected": tally.partitions,
            "mesh.partition.reachable_peers": partition.reachable,
            "mesh.partition.quorum_size": partition.required,
            "mesh.quorum.not_voting": len(node.member.not_voting),
            "mesh.partition.recovery.time": _seconds(tally.recovery_ns),
            "mesh.topology.rebalance": tally.rebalances,
            "mesh.topology.clusters": tally.clusters,
            "mesh.security.signature.latency": _median_ticks(tally.verifications),
            "mesh.bandwidth.sent": tally.bytes_sent,
            "mesh.bandwidth.received": tally.bytes_received,
            "mesh.throughput.messages_per_sec": self._throughput(now),
            "mesh.queue.size": len(node.replica.pending),
            "mesh.journal.records": node.checkpoints.records,
            "mesh.journal.checkpoints": node.checkpoints.count,
        }

    def _with_attributes(self) -> Readings:
        node = self._node
        peers = node.registry.get_all_peers()
        phases = {phase: _median_ticks(times[-SAMPLES:]) for phase, times in node.phases.times.items()}
        validated = {"frame": node.validator.validated, "commit": len(node.replica.log.accepted)}
        fork = {"byzantine.type": "fork", "byzantine.evidence": "proof"}
        return {
            "mesh.peer.reputation": [({"mesh.peer_id": one.agent_id.hex()}, one.reputation / 1000) for one in peers],
            "mesh.peer.latency": [
                ({"mesh.peer_id": peer.hex()}, found.mean_ns / SECOND)
                for peer, found in node.topology.measure_latency().items()
            ],
            "mesh.peer.selection.strategy": [({"mesh.topology": node.config.strategy}, 1)],
            "mesh.gossip.latency": [
                ({"gossip.phase": one}, ticks) for one, ticks in phases.items() if ticks is not None
            ],
            "mesh.message.validated": [({"validation.type": what}, count) for what, count in validated.items()],
            "mesh.message.rejected": [
                ({"rejection.reason": reason}, count) for reason, count in node.validator.rejected.items()
            ],
            "mesh.journal.size": [({"journal.file": file}, size) for file, size in self._disk_use().items()],
            "mesh.byzantine.detected": [(fork, len(node.replica.log.proofs))],
        }

    def _throughput(self, now: int) -> float:
        since, before = self._last
        if now > since:
            self._rate = (self._tally.frames_received - before) * SECOND / (now - since) if since else 0.0
            self._last = (now, self._tally.frames_received)
        return self._rate


def _seconds(nanoseconds: int | None) -> float | None:
    return None if nanoseconds is None else nanoseconds / SECOND


def _median_ticks(times: Iterable[int]) -> float | None:
    samples = sorted(times)
    return samples[len(samples) // 2] / TICK_NS if samples else None
