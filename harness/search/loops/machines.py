"""The interface between `ClusterLoop` and the machines on which it runs real nodes.

Several clusters of real nodes can share a machine, but only as many as its CPUs and memory allow.  So the loop
schedules by machine, and not by worker process.  `ThisMachine` is the local implementation, and
`harness.search.distributed` has the one for Dask workers.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import Future
from typing import Any, Protocol

from harness.search.loops.workers import Workers
from harness.workers.room import Room, read_machine

CampaignKey = tuple[str, str]
"""The name of a campaign, and a backend."""


class Machine(Protocol):
    """One machine that runs jobs."""

    room: Room
    """Tracks the runs on the machine, and decides whether one more fits."""

    def can_run(self, key: CampaignKey) -> bool:
        """Return whether this machine can run the campaign, and has an idle worker for it."""

    def submit(self, key: CampaignKey, call: Callable[..., Any]) -> Future[Any]:
        """Start `call`, which runs or shrinks a seed of the campaign `key`."""


class Machines(Protocol):
    """All machines of a search.  They may come and go."""

    def poll(self) -> Sequence[Machine]:
        """Measure the load of the machines that are available now, and return them."""


class ThisMachine:
    """The local machine.  It is both a `Machine`, and the `Machines` that has only itself.

    It runs `fixed_jobs` jobs at once.  If that is None, it runs as many as its measured load allows.
    """

    def __init__(self, workers: Workers, fixed_jobs: int | None) -> None:
        self.room = Room(fixed_jobs)
        self._workers = workers

    def poll(self) -> Sequence[Machine]:
        self.room.note(read_machine())
        return [self]

    def can_run(self, key: CampaignKey) -> bool:
        return True

    def submit(self, key: CampaignKey, call: Callable[..., Any]) -> Future[Any]:
        return self._workers.submit(call)
