"""Voters of embedded nodes that lose their journals or are replaced, as an operator sees them."""

import asyncio

import pytest

import knhk_mesh
from knhk_mesh import ConfigError, Mesh, NoQuorum
from tests.embedded import addresses, real_nodes, run, running, until


def voters(home, names, listens, **arguments):
    ids = [knhk_mesh.node_id(home / name) for name in names]
    seeds = [listens[name] for name in names]
    return [
        Mesh(listen=listens[name], seeds=seeds, data=home / name, voters=ids, transport="tcp", **arguments)
        for name in names
    ]


async def stable_write(mesh, element):
    while True:
        await mesh.wait_until("healthy")
        try:
            return await mesh.write("s", "gset", "add", element, stable=True)
        except (NoQuorum, knhk_mesh.OutcomeUnknown):
            await asyncio.sleep(0.1)


@pytest.mark.parametrize("epoch", [0, -1, True, "2", 2.0, 2**64])
def test_a_wrong_epoch_is_named(tmp_path, epoch):
    with pytest.raises(ConfigError, match=r"^epoch: is an integer"):
        Mesh(listen="127.0.0.1:7001", data=tmp_path, epoch=epoch)


@real_nodes
def test_a_voter_without_its_journal_is_shown_and_the_next_epoch_repairs_or_replaces_it(tmp_path, caplog):
    listens = dict(zip("abc", addresses(3), strict=True))

    async def program():
        async with running(voters(tmp_path, "ab", listens)) as (a, b):
            await stable_write(a, 1)
            await until(lambda: a.peers()[0].votes)
            await b.stop()
            for file in (tmp_path / "b").glob("journal.sqlite*"):
                file.unlink()
            await b.start()
            await until(lambda: b.voting() == "abstains" and f"node {b.id[:8]} has lost" in caplog.text)
            assert not a.peers()[0].votes
            assert a._server.readings()["mesh.quorum.not_voting"] == [({}, 1)]
            with pytest.raises(NoQuorum, match="restart all voters with epoch 2"):
                await a.write("s", "gset", "add", 0, stable=True)
            await until(lambda: "this voter has lost its journal" in caplog.text)
        async with running(voters(tmp_path, "ab", listens, epoch=2)) as (a, b):
            await stable_write(b, 2)
            await a.wait_until("healthy")
        with pytest.raises(ConfigError, match=r"/b: voters: differ .* epoch 3"):
            await voters(tmp_path, "bc", listens, epoch=2)[0].start()
        async with running(voters(tmp_path, "bc", listens, epoch=3)) as (b, c):
            await stable_write(c, 3)
            assert await c.read("s", "gset", quorum=True) == [1, 2, 3]

    run(program())


@real_nodes
def test_a_node_of_a_mesh_with_voters_becomes_a_voter_only_in_the_next_epoch(tmp_path):
    listens = dict(zip("ab", addresses(2), strict=True))

    async def program():
        plain = Mesh(listen=listens["b"], seeds=[listens["a"]], data=tmp_path / "b", transport="tcp")
        async with running([*voters(tmp_path, "a", listens), plain]) as (a, b):
            await b.wait_until_caught_up()
            await b.stop()
            await stable_write(a, 1)
        with pytest.raises(ConfigError, match="differ from those that this node has met"):
            await voters(tmp_path, "b", listens)[0].start()
        async with running(voters(tmp_path, "ab", listens, epoch=2)) as (a, b):
            await b.wait_until("healthy")
            assert await b.read("s", "gset", quorum=True) == [1]

    run(program())
