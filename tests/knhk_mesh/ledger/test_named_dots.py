"""Batches and busy keys on several nodes: what a peer shows while the commits arrive, and what a liar can do."""

import pytest

from knhk_mesh.crdt.lwwregister import LWWRegister
from knhk_mesh.formats.commits import Operation, decode_wire
from knhk_mesh.ledger.named_dots import THIS_COMMIT
from knhk_mesh.requests import ClientOperation, Refusal, Write, Written
from tests.mesh_shell import Shell

INCREMENT = ("update", ["k", "gcounter", "increment", 1])


def write(mesh, node, kind, *requests):
    return mesh.submit(node, Write(tuple(ClientOperation("o", kind, *request) for request in requests)))


def count_to(mesh, node, count):
    for _ in range(count // 500):
        assert isinstance(write(mesh, node, "ormap", *[INCREMENT] * 500), Written)


def test_a_peer_shows_all_of_a_large_remove_or_nothing_and_keeps_a_concurrent_update():
    mesh = Shell(2)
    count_to(mesh, 0, 2000)
    mesh.round()
    write(mesh, 1, "ormap", INCREMENT)
    journalled = len(mesh.journals[0])
    assert write(mesh, 0, "ormap", ("remove", "k")).resolved == ({"dots": 2000},)
    shown = []
    for record in mesh.journals[0][journalled:]:
        mesh.nodes[1].replica.merge(mesh.instant(), [decode_wire(record.data)])
        shown.append(mesh.read(1, "ormap")["k:gcounter"])
    assert shown == [2001, 2001, 2001, 1]
    assert len(mesh.told(0, "committed")[-1]["operations"][0]["value"][1]) == 2000


def test_only_the_clients_own_bytes_count_towards_the_limit_of_a_batch():
    mesh = Shell(1)
    write(mesh, 0, "orset", *[("add", number) for number in range(1024)])
    assert isinstance(write(mesh, 0, "orset", *[("remove", number) for number in range(1024)]), Written)
    assert mesh.read(0, "orset") == []
    assert isinstance(write(mesh, 0, "orset", *[("remove", f"{number}" * 1000) for number in range(10)] * 4), Refusal)


def test_a_refused_batch_changes_nothing():
    mesh = Shell(1)
    write(mesh, 0, "ormap", INCREMENT)
    before = mesh.digest(0)
    assert isinstance(write(mesh, 0, "ormap", INCREMENT, ("remove", "k"), ("remove", 1)), Refusal)
    assert mesh.digest(0) == before and mesh.read(0, "ormap") == {"k:gcounter": 1}


def test_a_batch_tells_the_client_what_single_writes_would():
    requests = [("add", "x"), ("add", "x"), ("remove", "x"), ("remove", "x"), ("add", "x"), ("remove", "x")]
    mesh = Shell(2)
    for node in (0, 1):
        write(mesh, node, "orset", ("add", "x"))
    singles = [write(mesh, 0, "orset", request).resolved[0] for request in requests]
    assert list(write(mesh, 1, "orset", *requests).resolved) == singles
    assert singles[2] == {"dots": 3}


def test_an_update_and_a_read_of_a_busy_key_take_no_more_steps_than_the_first(monkeypatch):
    applied = []
    apply = LWWRegister.apply
    monkeypatch.setattr(LWWRegister, "apply", lambda *arguments: (applied.append(number), apply(*arguments)))
    mesh = Shell(1)
    for number in range(100):
        write(mesh, 0, "ormap", ("update", ["k", "lwwregister", "write", number]))
        assert mesh.read(0, "ormap") == {"k:lwwregister": number}
    assert applied.count(99) <= applied.count(0) <= 2


@pytest.mark.parametrize("ahead", [b"\x01", bytes(38) + b"\x01", b"\xff" * 38, b"\x00\x01" + bytes(36)])
def test_any_dots_of_a_liar_leave_all_nodes_equal(ahead):
    """They name operations that are not there, come later, or take no dots."""
    mesh = Shell(2)
    operations = [
        Operation("o", "orset", "remove", ["x", [[THIS_COMMIT, 0], [THIS_COMMIT, 2]]]),
        Operation("o", "ormap", "update", [INCREMENT[1], []]),
        Operation("o", "orset", "add", "x"),
    ]
    mesh.nodes[0].replica.write(mesh.instant(), operations, dots_ahead=[ahead])
    mesh.round()
    assert mesh.digest(0) == mesh.digest(1)
    assert (mesh.read(1, "orset"), mesh.read(1, "ormap")) == (["x"], {"k:gcounter": 1})
