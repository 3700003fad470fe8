"""Real transports stop dialling a forgotten peer, and a visit is long enough to find it again."""

import asyncio
import shutil

import pytest
from msgspec.structs import replace

from harness.backends.local.ports import free_ports
from knhk_mesh import Mesh


def forgetful(port, data, transport, seeds=()):
    mesh = Mesh(listen=f"127.0.0.1:{port}", data=data, seeds=seeds, transport=transport)
    config = replace(mesh._settings.config, gossip_interval_ns=30_000_000, forget_after_ns=3_000_000_000)
    return Mesh._from_settings(replace(mesh._settings, config=config))


async def until(holds):
    async with asyncio.timeout(20):
        while not holds():
            await asyncio.sleep(0.01)


@pytest.mark.nightly
@pytest.mark.parametrize("transport", ["quic", "tcp"])
def test_a_forgotten_peer_that_knows_nobody_is_found_again(tmp_path, transport):
    ports = free_ports(3)
    seeds = [f"127.0.0.1:{ports[0]}"]

    async def scenario():
        first = forgetful(ports[0], tmp_path / "first", transport)
        async with first, forgetful(ports[1], tmp_path / "second", transport, seeds):
            async with forgetful(ports[2], tmp_path / "third", transport, seeds) as third:
                await third.write("set", "gset", "add", 1)
                await third.wait_until_replicated()
            await until(lambda: len(first.peers()) == len(first._server.links()) == 1)
            (tmp_path / "empty").mkdir()
            shutil.copy(tmp_path / "third/node.key", tmp_path / "empty")
            async with forgetful(ports[2], tmp_path / "empty", transport) as third:
                await until(lambda: sum(peer.live for peer in third.peers()) == 2)
                await third.wait_until_caught_up()
                assert await third.read("set", "gset") == [1]

    asyncio.run(scenario())
