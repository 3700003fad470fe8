"""Nodes without a roster measure their round trips, and notice when no peer answers."""

import pytest

from knhk_mesh.formats.frames import Echo, Probe
from knhk_mesh.requests import Status, Written
from tests.knhk_mesh.discovery.test_exchange import Mesh
from tests.mesh_shell import Shell

LONGER_THAN_DETECTION = 12


def run(shell, steps=LONGER_THAN_DETECTION, lose=lambda source, target: False):
    for _ in range(steps):
        shell.round(lose=lose)
        shell.pulse(lose=lose)
    return shell


def measured(shell, number):
    return {shell.ids.index(peer) for peer in shell.submit(number, Status()).round_trips}


def changes(shell, number):
    return [change["to"] for change in shell.told(number, "state")]


def test_the_defaults_measure_every_static_peer():
    assert measured(run(Shell(5)), 0) == {1, 2, 3, 4}


@pytest.mark.parametrize("voters", [0, 3])
def test_discovered_peers_are_measured_by_voters_and_by_newcomers(voters):
    mesh = run(Mesh(5, voters=voters))
    assert measured(mesh, 0) == {1, 2, 3, 4}
    assert measured(mesh, 4) == {0, 1, 2, 3}


def test_a_round_of_probes_does_not_grow_with_the_mesh():
    shell = run(Shell(40, fanout=3), steps=2)
    before = dict(shell.nodes[0].outbox.sent)
    shell.pulse()
    sent = shell.nodes[0].outbox.sent
    assert 1 <= sent["probe"] - before["probe"] <= Shell(1).nodes[0].config.probe_sample + 1
    assert sent["ask"] == 0


@pytest.mark.parametrize("make", [Shell, Mesh, lambda count: Shell(count, strategy="hybrid")])
def test_a_node_whose_peers_have_gone_is_cut_off_and_takes_local_writes(make):
    shell = run(make(3))
    shell.kill(1)
    assert changes(run(shell), 0) == ["healthy"]
    shell.kill(2)
    status = run(shell).submit(0, Status()).partition
    assert (status.state, status.reachable, status.required) == ("partitioned", 1, 2)
    assert isinstance(shell.add(0, "alone"), Written)
    shell.restart(2)
    assert changes(run(shell, steps=20), 0) == ["healthy", "partitioned", "recovering", "healthy"]
    assert shell.read(2) == ["alone"]


def test_a_node_that_hears_its_peers_but_is_not_heard_is_cut_off():
    shell = run(run(Shell(3)), lose=lambda source, target: source == 0)
    assert [shell.state(number) for number in range(3)] == ["partitioned", "healthy", "healthy"]


def test_a_few_nodes_that_reach_each_other_in_a_large_mesh_are_not_cut_off():
    shell = run(Shell(40, fanout=10), steps=3)
    run(shell, steps=20, lose=lambda source, target: (source < 3) != (target < 3))
    assert [changes(shell, number) for number in range(3)] == [["healthy"]] * 3


def test_a_node_is_never_healthy_before_a_peer_has_answered():
    assert changes(run(Shell(2), lose=lambda source, target: True), 0) == ["partitioned"]


def test_the_first_node_of_a_mesh_has_no_peer_to_miss():
    assert changes(run(Shell(1)), 0) == changes(run(Mesh(1)), 0) == ["healthy"]


def test_the_echoes_of_newcomers_count_for_no_quorum():
    mesh = run(Mesh(5, voters=3))
    mesh.kill(1)
    assert run(mesh).submit(0, Status()).partition.reachable == 2
    assert (mesh.state(0), mesh.state(4)) == ("partitioned", "healthy")


def test_a_newcomer_is_not_enrolled_and_its_invented_echo_measures_nothing():
    mesh = Mesh(4, voters=3)
    mesh.send(3, 0, Probe, bytes(8), bytes(16))
    mesh.send(3, 0, Echo, bytes(8), b"")
    assert mesh.nodes[0].outbox.sent["echo"] == 1
    assert [record for record in mesh.journals[0] if record.kind == "enrolled"] == []
    assert measured(mesh, 0) == set()
