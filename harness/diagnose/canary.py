"""A mesh with a bug that a night must find: its nodes acknowledge a write before the write is on the disk.

It runs in the simulator, as a user's Python class does.
"""

from __future__ import annotations

import json
from collections.abc import Iterator

from harness.fit.fit import RunTarget
from harness.node import Answer, Config, Effect, Instant, Persist, Request, Send, SetTimer
from harness.plan.campaign import parse_campaign
from harness.search.seeds.seed import run_seed
from harness.subjects.subject import Subject
from harness.support.places import ROOT

CAMPAIGN = b"""
name = "canary"
shows = "A power cut takes writes that were acknowledged too early."
cluster = { nodes = 3, disk_sync_ms_max = 60.0 }
load.duration_s = 2
workloads = [{ type = "gset", objects = 1, rate = 100, nodes = [0] }]
faults = [{ fault = "kill", nodes = [0], disk = "lose-unsynced", start_s = 1, duration_s = 0.3 }]
"""
SUBJECT = Subject(name="canary", python=f"{__name__}:Node", types=("gset",), file=ROOT / "canary.toml")


class Node:
    """A node with one grow-only set.  Its bug: it acknowledges a write before the write is on the disk."""

    def __init__(self, config: Config, records: list[bytes]) -> None:
        self._config = config
        self._elements = {json.loads(one) for one in records}

    def start(self, _now: Instant) -> Iterator[Effect]:
        yield SetTimer("gossip", self._config.interval_ns)

    def timer(self, now: Instant, _name: str) -> Iterator[Effect]:
        frame = json.dumps(sorted(self._elements, key=str)).encode()
        yield from (Send(peer, frame) for peer in self._config.peers)
        yield from self.start(now)

    def receive(self, _now: Instant, _peer: str, frame: bytes) -> Iterator[Effect]:
        yield from (self._add(one) for one in json.loads(frame) if one not in self._elements)

    def submit(self, _now: Instant, request: Request) -> Iterator[Effect]:
        if request.action == "add":
            yield self._add(request.value)
        yield Answer(request, self._elements)  # the bug: `persisted` should do this for a write

    def persisted(self, _now: Instant, _token: object) -> None:
        """Do nothing when a record is on the disk.  A correct node would acknowledge the write only now."""

    def _add(self, element: object) -> Effect:
        self._elements.add(element)
        return Persist(json.dumps(element).encode())


def found() -> list[str]:
    """Run the mesh with its bug in the simulator, and return the names of the anomalies that the checkers find."""
    return run_seed(parse_campaign(CAMPAIGN, source="canary"), 0, RunTarget("sim", SUBJECT), None).anomalies
