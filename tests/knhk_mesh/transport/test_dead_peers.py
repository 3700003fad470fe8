"""Peers that never answer take only a bounded number of sockets, and do not keep a live peer out."""

from __future__ import annotations

import asyncio
from contextlib import ExitStack

import pytest

from harness.backends.local.ports import free_ports
from knhk_mesh.transport import MILLISECOND
from tests.knhk_mesh.process.hosts import Hosts, many_loopback_addresses, silent
from tests.knhk_mesh.transport.members import IDS, Member, free_addresses, open_files, started, until

DEAD = 50
QUICK = {"attempt_life_ns": 600 * MILLISECOND, "backoff_max_ns": 100 * MILLISECOND}
"""As with the defaults, six attempts of one peer overlap."""


@many_loopback_addresses
@pytest.mark.parametrize("addresses", [1, 4])
def test_dead_peers_share_the_sockets_for_attempts(kind, addresses, monkeypatch):
    (port,) = free_ports(1)
    at = free_addresses(2)
    hosts = Hosts(monkeypatch)
    hosts["dead"] = [f"127.0.1.{number + 1}" for number in range(addresses)]
    hosts["live"] = [hosts["dead"][0], "127.0.0.1"]
    live_port = int(at[1].rpartition(":")[2])

    async def run():
        one, live = Member(kind, 0, at[0], {}, dial_sockets_max=60, **QUICK), Member(kind, 1, at[1], {0: at[0]})
        async with started(one):
            before, most = open_files(), 0
            dead = {bytes([number]) * 32: f"dead:{port}" for number in range(DEAD)}
            one.transport.set_peers(dead)
            while one.counters["attempt-timeout"] < DEAD:
                most = max(most, open_files() - before)
                await asyncio.sleep(0.02)
            assert most <= 60
            async with started(live):
                one.transport.set_peers({**dead, IDS[1]: f"live:{live_port}"})
                await until(lambda: one.link(1).connected, 60)

    with ExitStack() as stack:
        for ip in hosts["dead"]:
            stack.enter_context(silent(kind, ip, port))
            stack.enter_context(silent(kind, ip, live_port))
        asyncio.run(run())
