"""`Mesh` when nodes come and go: waiting for peers, the last writes of a node that stops, and a long journal."""

import asyncio
import shutil
import threading

import pytest

import knhk_mesh
from knhk_mesh import Mesh
from knhk_mesh.ledger.replica import Replica
from knhk_mesh.process import hand_over
from knhk_mesh.process.server import BACKLOG_BYTES_MAX
from knhk_mesh.transport.dialler import Dialler
from tests.embedded import addresses, each_transport, lines, nodes, real_nodes, run, running, until
from tests.waiting import PATIENCE_S


@pytest.fixture
def patient_stop(monkeypatch):
    """The limits of a stop are short for a busy machine."""
    monkeypatch.setattr(hand_over, "CONNECT_S", PATIENCE_S)
    monkeypatch.setattr("knhk_mesh.process.server.DRAIN_S", PATIENCE_S)


@real_nodes
@each_transport
@pytest.mark.parametrize("leaves", [False, True])
def test_a_job_that_stops_before_it_is_connected_hands_its_write_over(tmp_path, patient_stop, transport, leaves):
    async def program():
        stays, job = nodes(tmp_path, 2, transport=transport)
        async with stays:
            async with job:
                await job.write("s", "gset", "add", "result")
                if leaves:
                    job.leave()
                    with pytest.raises(knhk_mesh.Refused, match="has left"):
                        await job.write("s", "gset", "add", "late")
            assert await stays.read("s", "gset") == ["result"]
            await until(lambda: len(stays.peers()) == (0 if leaves else 1))

    run(program())


@real_nodes
def test_a_stop_without_any_peer_ends_and_says_so(tmp_path, monkeypatch, caplog):
    async def program():
        async with nodes(tmp_path, 2)[1] as mesh:
            await mesh.write("s", "gset", "add", 1)
            waiting = asyncio.create_task(mesh.wait_until_replicated())
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(mesh.wait_until_caught_up(), 0.05)
            assert len(mesh._server.node.convergence) == 1
        with pytest.raises(knhk_mesh.NotRunning):
            await waiting
        async with mesh:  # this process writes nothing, so its stop adds no warning
            return mesh

    monkeypatch.setattr(hand_over, "CONNECT_S", 0.1)
    assert lines(caplog, run(program())).count(("WARNING", "no peer")) == 1


@real_nodes
def test_a_new_and_a_returning_node_catch_up_with_all_members(tmp_path):
    async def program():
        seed, writer, reader = nodes(tmp_path, 3, transport="tcp")
        async with running([seed, writer]):
            await writer.wait_until_caught_up()
            for count in (300, 600):
                await asyncio.gather(*(writer.write("n", "gcounter", "increment", 1) for _ in range(300)))
                async with reader:
                    await reader.wait_until_caught_up()
                    assert await reader.read("n", "gcounter") == count
                    await reader.write("s", "gset", "add", count)
                    await reader.wait_until_replicated()
                    assert count in await seed.read("s", "gset") and count in await writer.read("s", "gset")
            await writer.write("s", "gset", "add", 0)
            assert reader.id in await writer.wait_until_replicated()

    run(program())


def test_the_event_loop_runs_while_the_journal_is_replayed(tmp_path, monkeypatch):
    def recover_when_the_loop_has_run(*arguments, **options):
        is_recovering.set()
        assert has_run.wait(PATIENCE_S)
        return recover(*arguments, **options)

    async def program():
        (mesh,) = nodes(tmp_path, 1)
        starting = asyncio.create_task(mesh.start())
        await until(is_recovering.is_set)
        with pytest.raises(knhk_mesh.NotRunning):
            await mesh.read("s", "gset")
        has_run.set()
        await starting
        await mesh.stop()

    recover, is_recovering, has_run = Replica.recover, threading.Event(), threading.Event()
    monkeypatch.setattr(Replica, "recover", recover_when_the_loop_has_run)
    run(program())


def test_a_start_verifies_no_signature_of_a_commit_again(tmp_path):
    async def life():
        async with Mesh(listen=listen, data=tmp_path) as mesh:
            await mesh.write("n", "gcounter", "increment", 1)
            return await mesh.read("n", "gcounter"), mesh._server.node.replica.verified

    (listen,) = addresses(1)
    assert [run(life()), run(life())] == [(1, 0), (2, 0)]


@real_nodes
def test_a_node_restored_from_an_older_copy_catches_up_with_its_own_writes(tmp_path):
    async def program():
        stays, restored = nodes(tmp_path, 2, transport="tcp")
        async with stays:
            for element in (1, 2):
                shutil.copytree(tmp_path / "1", tmp_path / "copy", dirs_exist_ok=True)
                async with restored:
                    await restored.write("s", "gset", "add", element)
                    await restored.wait_until_replicated()
            shutil.copytree(tmp_path / "copy", tmp_path / "1", dirs_exist_ok=True)
            async with restored:
                await restored.wait_until_caught_up()
                await restored.wait_until_replicated()
                return await restored.read("s", "gset")

    assert run(program()) == [1, 2]


@real_nodes
def test_a_pull_gets_no_answer_while_the_link_is_full(tmp_path, monkeypatch):
    async def program():
        async with running(nodes(tmp_path, 2, transport="tcp")) as (first, second):
            with monkeypatch.context() as patch:
                patch.setattr(Dialler, "backlog", BACKLOG_BYTES_MAX + 1)
                await first.write("s", "gset", "add", 1)
                await until(lambda: first._server.transport_counters().get("pulls-put-off", 0) >= 2)
                assert await second.read("s", "gset") == []
            await first.wait_until_replicated()
            return await second.read("s", "gset")

    assert run(program()) == [1]
