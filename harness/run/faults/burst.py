"""Carries out the fault `burst`.  The clients send its requests by themselves, so it only counts them."""

from __future__ import annotations

from faults.fault import Nemesis, Proof
from harness.run.load.clients import Clients


class BurstOfLoad:
    def __init__(self, clients: Clients) -> None:
        self._clients = clients
        self._begun_before = 0

    async def start(self, nemesis: Nemesis) -> None:
        self._begun_before = self._clients.begun

    async def stop(self, nemesis: Nemesis) -> Proof:
        return {"bites": self._clients.begun - self._begun_before}
