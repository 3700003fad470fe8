"""A twin shares the key and the past of its node, and talks only with its own side."""

import asyncio
from itertools import product

import pytest

from faults.toxiproxy import HOW_TO_GET, find_server
from harness.backends.backend import Op
from harness.backends.docker.hosts import DockerHosts
from harness.backends.local.hosts import LocalHosts
from harness.backends.real.control import Control
from harness.backends.real.hosts import Hosts
from harness.backends.real.wiring import reached
from harness.plan.campaign import parse_campaign
from harness.plan.compiler import compile_campaign
from harness.subject import REFERENCE
from tests.harness.backends.docker_here import needs_docker

CAMPAIGN = b"""
name = "x"
shows = "twins"
cluster = { nodes = 3, transports = ["quic", "tcp"] }
workloads = [{ type = "gset" }]
"""


def test_two_twins_form_one_side_and_their_originals_the_other() -> None:
    sides = {0: frozenset({2}), 1: frozenset({2})}
    peers: dict[int, set[int]] = {instance: set() for instance in range(6)}
    for source, target in product(range(6), range(4)):
        if source % 4 != target and (instance := reached(source, target, sides, 4)) is not None:
            peers[source].add(instance)
    assert peers == {0: {1, 3}, 1: {0, 3}, 2: {3, 4, 5}, 3: {0, 1, 2}, 4: {2, 5}, 5: {2, 4}}


async def split_and_rejoin(hosts: Hosts, control: Control) -> None:
    async def add(instance: int, value: int) -> None:
        assert (await control.ask(*hosts.control(instance), Op("s", "gset", "add", value))).outcome == "ok"

    async def once_it_has(instance: int, value: int) -> set[int]:
        async with asyncio.timeout(30):
            while value not in (read := (await control.ask(*hosts.control(instance), Op("s", "gset", "read"))).value):
                await asyncio.sleep(0.05)
        return set(read)

    await hosts.start({})
    for proxy in ("1-2", "2-1"):
        hosts.relay().add_toxic(proxy, "apart", "timeout", "upstream", {"timeout": 0})
    await add(0, 1)
    alone = await hosts.start_twin(0, [])
    assert await once_it_has(alone, 1) == {1}, "it comes from the disk"
    await add(alone, 99)
    assert (await hosts.stop_twin(0)).answered == 0

    twin = await hosts.start_twin(0, [2])
    assert (await control.get(*hosts.control(twin), "/status", 5))["agent"] == hosts.agents()[0]
    await add(1, 10)
    await add(2, 20)
    await add(twin, 21)
    assert await once_it_has(twin, 20) == await once_it_has(2, 21) == {1, 20, 21}
    assert await once_it_has(0, 10) == {1, 10}
    assert min(await hosts.stop_twin(0)) > 0
    await hosts.kill(0, wipe=False)  # node 2 takes the session before the twin's for a replay
    await hosts.restart(0)
    assert await once_it_has(0, 21) == await once_it_has(2, 10) == {1, 10, 20, 21}


@pytest.mark.parametrize(
    ("kind", "transport"),
    [
        pytest.param(LocalHosts, "tcp", id="local", marks=pytest.mark.skipif(find_server() is None, reason=HOW_TO_GET)),
        pytest.param(DockerHosts, "quic", id="docker", marks=needs_docker),
    ],
)
def test_a_twin_takes_over_its_side_and_gives_it_back(kind, transport) -> None:
    hosts = kind(compile_campaign(parse_campaign(CAMPAIGN, source="x"), 0, source="x", transport=transport), REFERENCE)

    async def run() -> None:
        control = Control()
        try:
            await split_and_rejoin(hosts, control)
        finally:
            await control.close()
            bad = await hosts.stop(None)
        assert not bad and hosts.broken() is None and set(hosts.traffic()) == {0, 1, 2}

    asyncio.run(run())
