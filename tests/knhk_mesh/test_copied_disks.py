"""Nodes that run from a copy: restored from a backup, or cloned as twins."""

import pytest

from tests.members import isolate, mesh, stable
from tests.mesh_shell import Shell


def gossip(shell, rounds=10):
    for _ in range(rounds):
        shell.round()
        shell.pulse()


@pytest.mark.parametrize("restores", [1, 3])
def test_a_restored_node_loses_no_new_write_and_is_not_proven(restores):
    shell = mesh()
    shell.add(0, "before")
    backup = list(shell.journals[0])
    shell.add(0, "after")
    for number in range(restores):
        gossip(shell)
        shell.journals[0] = list(backup)
        shell.restart(0)
        shell.add(0, number)
    gossip(shell)
    shell.restart(0)
    for node in range(4):
        assert set(shell.read(node)) == {"before", "after", *range(restores)}
        assert not shell.told(node, "proven")
    assert stable(shell.settle_down(), 0, "stable").certificate is not None


def test_a_crash_loop_does_not_delay_writes():
    shell = Shell(2)
    for number in range(60):
        shell.restart(0)
        shell.add(0, number)
    gossip(shell, 3)
    assert set(shell.read(1)) == set(range(60))


@pytest.mark.parametrize("lost_rounds", [0, 20])
def test_correct_nodes_report_certificates_that_twins_got_on_two_sides(lost_rounds):
    """Equal seeds make the nodes of two shells twins.  Nodes 2 and 3 run on both sides, and are gone at the heal."""
    here, there = mesh(), mesh()
    for shell, absent in ((here, 1), (there, 0)):
        assert stable(shell, 3, absent, lose=isolate(absent)).certificate is not None
        shell.pulse(lose=isolate(absent))
    here.journals[1] = there.journals[1]
    here.restart(1)
    here.kill(2)
    here.kill(3)
    for _ in range(lost_rounds):
        here.round()
        here.pulse(lose=isolate(0))
    gossip(here)
    for node in (0, 1):
        (conflict,) = here.told(node, "conflict")
        assert set(conflict["signers"]) == {here.ids[2].hex(), here.ids[3].hex()}
