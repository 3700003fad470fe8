"""The machines on which a search runs real nodes: this one, or those of dask workers (`remote`)."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import Future
from typing import Any, Protocol

from harness.search.loops.workers import Workers
from harness.workers.room import Room, read_machine

CampaignKey = tuple[str, str]
"""The name of a campaign, and a backend."""


class Machine(Protocol):
    room: Room

    def can_run(self, key: CampaignKey) -> bool:
        """Return whether this machine can run the campaign, and has an idle worker for it."""

    def submit(self, key: CampaignKey, call: Callable[..., Any]) -> Future[Any]:
        """Run `call`, which is a batch or a shrink of the campaign `key`."""


class Machines(Protocol):
    def poll(self) -> Sequence[Machine]:
        """Measure the machines that are there now, and return them."""


class ThisMachine:
    """This machine, with `fixed` clusters at once, or as many as it has room for."""

    def __init__(self, workers: Workers, fixed: int | None) -> None:
        self.room = Room(fixed)
        self._workers = workers

    def poll(self) -> Sequence[Machine]:
        self.room.note(read_machine())
        return [self]

    def can_run(self, key: CampaignKey) -> bool:
        return True

    def submit(self, key: CampaignKey, call: Callable[..., Any]) -> Future[Any]:
        return self._workers.submit(call)
