"""Situations in which the wait of a node could end too early, or never."""

import asyncio
import shutil

import pytest

from knhk_mesh import NoPeers, Refused
from tests.embedded import SECRET, addresses, real_nodes, run, shows, until
from tests.knhk_mesh.process.hosts import exchange, node

pytestmark = real_nodes


def test_a_first_node_whose_seed_is_itself_by_another_name_has_no_peers(tmp_path):
    (listen,) = addresses(1)

    async def program():
        async with node(tmp_path, "tcp", listen, listen.replace("127.0.0.1", "127.1")) as mesh:
            with pytest.raises(NoPeers):
                await mesh.wait_until_caught_up()
            await mesh.wait_until("healthy")

    run(program())


def test_an_open_wait_is_refused_when_the_node_leaves(tmp_path):
    listen, absent = addresses(2)

    async def program():
        async with node(tmp_path, "tcp", listen, absent) as mesh:
            waiting = asyncio.create_task(mesh.wait_until_caught_up())
            await until(lambda: len(mesh._server.node.convergence))
            await mesh.leave()
            assert not len(mesh._server.node.convergence)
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


def test_a_node_whose_only_peer_has_left_is_a_first_node_again(tmp_path):
    at = addresses(2)

    async def program():
        async with node(tmp_path / "a", "tcp", at[0]) as first:
            async with node(tmp_path / "b", "tcp", at[1], at[0]) as second:
                await exchange(first, second)
                await second.leave()
                await until(lambda: not first.peers())
            await first.write("later", "gset", "add", 1)
            with pytest.raises(NoPeers):
                await first.wait_until_replicated()
            await until(lambda: first.partition().required == 1)
            await first.wait_until("healthy")

    run(program())


def test_a_wait_names_a_seed_that_has_never_answered(tmp_path):
    absent, *at = addresses(3)

    async def program():
        async with node(tmp_path / "a", "tcp", at[0], absent, *at) as first, node(tmp_path / "b", "tcp", at[1], *at):
            assert await first.wait_until_caught_up() == [absent]

    run(program())


def test_a_node_alone_with_a_new_secret_is_partitioned(tmp_path):
    at = addresses(2)

    async def program():
        async with node(tmp_path / "a", "tcp", at[0]) as first, node(tmp_path / "b", "tcp", at[1], at[0]) as second:
            await exchange(first, second)
        async with node(tmp_path / "a", "tcp", at[0], secret=SECRET[::-1]) as first:
            await first.wait_until("partitioned")

    run(program())


def test_a_watcher_gets_the_last_value_before_the_stop(tmp_path):
    async def program():
        async with node(tmp_path, "tcp", *addresses(1)) as mesh:
            values = mesh.watch("s", "gset")
            assert await anext(values) == []
            await mesh.write("s", "gset", "add", 1)
        assert [value async for value in values] == [[1]]

    run(program())
