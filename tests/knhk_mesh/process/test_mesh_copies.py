"""Two running copies of one data folder are named in the log.  A restart or a move is no copy."""

import shutil

import pytest

from knhk_mesh import StorageError
from knhk_mesh.transport import Instance
from knhk_mesh.transport.copies import INSTANCES_MAX, CopyDetector
from tests.embedded import addresses, each_transport, real_nodes, run, until
from tests.further_cases import nightly
from tests.knhk_mesh.process.hosts import exchange, node, said


def copies_named(caplog, by, copied, *places):
    lines = said(caplog, by, f"two copies of the data folder of node {copied.id[:8]}")
    return [line for line in lines if all(f"at {place}" in line for place in places)]


@real_nodes
@each_transport
def test_a_peer_and_both_copies_name_both_addresses(tmp_path, caplog, transport):
    at = addresses(3)

    async def program():
        async with node(tmp_path / "peer", transport, at[0]) as peer:
            async with node(tmp_path / "a", transport, at[1], at[0]) as original:
                await exchange(peer, original)
            shutil.copytree(tmp_path / "a", tmp_path / "copy")
            async with original, node(tmp_path / "copy", transport, at[2], at[0]):
                await until(lambda: copies_named(caplog, peer, original, at[1], at[2]))
                await until(lambda: len(copies_named(caplog, original, original, at[1], at[2])) == 2)
                accepted = peer._server.transport_counters()["accepted"]
                await until(lambda: peer._server.transport_counters()["accepted"] >= accepted + 3)
        assert len(said(caplog, peer, "two copies")) == 1

    run(program())


@real_nodes
@pytest.mark.parametrize("transport", ["quic", *nightly("tcp")])
def test_a_copy_whose_seed_is_the_original_needs_no_third_node(tmp_path, caplog, transport):
    at = addresses(2)

    async def program():
        original = node(tmp_path / "a", transport, at[0])
        shutil.copytree(tmp_path / "a", tmp_path / "copy")  # only the key, as in an image
        async with original, node(tmp_path / "copy", transport, at[1], at[0]):
            await until(lambda: len(copies_named(caplog, original, original, *at)) == 2)

    run(program())


@real_nodes
@pytest.mark.parametrize("transport", ["tcp", *nightly("quic")])
def test_copies_that_advertise_one_address_are_told_apart(tmp_path, caplog, transport):
    at = addresses(3)

    async def program():
        original = node(tmp_path / "a", transport, at[1], at[0])
        shutil.copytree(tmp_path / "a", tmp_path / "copy")
        copy = node(tmp_path / "copy", transport, at[2], at[0], advertise=at[1])
        async with node(tmp_path / "peer", transport, at[0]) as peer, original, copy:
            await until(lambda: copies_named(caplog, peer, original, at[1], f"{at[1]} (listens on {at[2]})"))
            # On two machines, even `listen` may be the same.
            first, second = Instance(b"1", "db:1", "192.0.2.1"), Instance(b"2", "db:1", "192.0.2.2")
            peer._server._transport._acceptor.observer.copies(bytes.fromhex(copy.id), first, second)
            assert copies_named(caplog, peer, original, "db:1 (host 192.0.2.1)", "db:1 (host 192.0.2.2)")

    run(program())


@real_nodes
@each_transport
def test_restarts_and_moves_there_and_back_are_no_copies(tmp_path, caplog, transport):
    at = addresses(3)

    async def program():
        async with node(tmp_path / "peer", transport, at[0]) as peer:
            for life, listen in enumerate([at[1], at[1], at[2], at[1]]):
                async with node(tmp_path / "a", transport, listen, at[0]) as moving:
                    await exchange(peer, moving, name=str(life))

    run(program())
    assert "copies" not in caplog.text


@real_nodes
@pytest.mark.parametrize("port", ["the same", "another"])
def test_a_second_start_on_the_same_folder_names_it_and_harms_nothing(tmp_path, port):
    at = addresses(2)

    async def program():
        async with node(tmp_path, "quic", at[0]) as first:
            with pytest.raises(StorageError, match=f"{tmp_path}.*another node or another process has it open"):
                await node(tmp_path, "quic", at[0] if port == "the same" else at[1]).start()
            await exchange(first)

    run(program())


def test_a_late_proof_of_the_former_process_is_no_copy_but_a_new_one_is():
    former, present = Instance(b"former", "a:1"), Instance(b"present", "b:1")
    detector = CopyDetector()
    assert detector.proven(b"agent", former, greeted_at=0, now=1) == []
    assert detector.proven(b"agent", present, greeted_at=3, now=4) == []
    assert detector.proven(b"agent", former, greeted_at=2, now=5) == []
    assert detector.proven(b"agent", present, greeted_at=6, now=7) == []
    assert detector.proven(b"another agent", former, greeted_at=8, now=9) == []
    assert detector.proven(b"agent", former, greeted_at=8, now=9) == [present]


def test_a_crash_loop_is_no_copy_and_takes_bounded_memory():
    detector = CopyDetector()
    for life in range(100):
        assert detector.proven(b"agent", Instance(bytes([life]), "a:1"), greeted_at=2 * life, now=2 * life + 1) == []
    assert len(detector._seen[b"agent"]) == INSTANCES_MAX
