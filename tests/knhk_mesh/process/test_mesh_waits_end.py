"""Situations in which a node could wait for its peers for ever."""

import asyncio
import shutil

import pytest

from knhk_mesh import Refused
from tests.embedded import addresses, real_nodes, run, shows, until
from tests.knhk_mesh.process.hosts import exchange, node

pytestmark = real_nodes


def test_a_first_node_whose_seed_is_itself_by_another_name_waits_for_nobody(tmp_path):
    (listen,) = addresses(1)

    async def program():
        async with node(tmp_path, "tcp", listen, listen.replace("127.0.0.1", "127.1")) as mesh:
            assert await mesh.wait_until_caught_up() == []
            await mesh.wait_until("healthy")

    run(program())


def test_an_open_wait_is_refused_when_the_node_leaves(tmp_path):
    listen, absent = addresses(2)

    async def program():
        async with node(tmp_path, "tcp", listen, absent) as mesh:
            waiting = asyncio.create_task(mesh.wait_until_caught_up())
            await until(lambda: len(mesh._server.node.convergence))
            mesh.leave()
            with pytest.raises(Refused, match="has left"):
                await waiting

    run(program())


def test_a_node_is_dialled_again_after_a_copy_of_it_has_stopped(tmp_path):
    at = addresses(3)

    async def program():
        original = node(tmp_path / "a", "tcp", at[1], at[0])
        shutil.copytree(tmp_path / "a", tmp_path / "copy")
        async with node(tmp_path / "peer", "tcp", at[0]) as peer, original:
            await exchange(peer, original)
            async with node(tmp_path / "copy", "tcp", at[2], at[0]):
                await until(lambda: peer.peers()[0].address == at[2])
            await original.write("later", "gset", "add", 1)
            assert await shows(peer, [1], "later")

    run(program())
