"""The waits of one node: until it has caught up with its peers, and until they have its writes."""

import pytest

from knhk_mesh.config import TIMEOUT_ROUNDS_MIN
from knhk_mesh.errors import NoPeers, Overloaded
from knhk_mesh.formats.frames import Delta, Frontier, decode_frame
from knhk_mesh.requests import CatchUpWithPeers, Converged, HandOver
from tests.mesh_shell import Shell

WAIT = 7


def is_over(mesh, node=0, request=WAIT, skipped=()):
    results = [reply.result for reply in mesh.replies[node] if reply.request == request]
    assert results in ([], [Converged(tuple(mesh.ids[peer] for peer in skipped))])
    return bool(results)


def kind_of(frame):
    return type(decode_frame(frame, bytes_max=1 << 20))


def rounds(mesh, count, *, without=(), lose=lambda source, target: False):
    """Gossip rounds in which the frames of the kinds `without` are lost."""
    for _ in range(count):
        mesh.now += 100_000_000
        for number, node in enumerate(mesh.nodes):
            if number not in mesh.dead:
                mesh.take(number, node.timer(mesh.instant(), "gossip"))
        while mesh.frames:
            source, target, frame = mesh.frames.pop(0)
            if kind_of(frame) not in without and target not in mesh.dead and not lose(source, target):
                mesh.take(target, mesh.nodes[target].receive(mesh.instant(), mesh.ids[source], frame))


def test_a_node_has_caught_up_when_it_has_the_writes_of_each_live_peer():
    mesh = Shell(3)
    mesh.add(2, "x")
    mesh.submit(0, CatchUpWithPeers(), WAIT)
    rounds(mesh, 2 * TIMEOUT_ROUNDS_MIN, without=[Delta])
    assert not is_over(mesh)
    rounds(mesh, 1)
    assert is_over(mesh) and mesh.read(0) == ["x"]


def test_a_wait_does_not_chase_later_writes():
    mesh = Shell(2)
    mesh.add(1, "before")
    mesh.submit(0, CatchUpWithPeers(), WAIT)
    rounds(mesh, 1, without=[Delta])
    first = mesh.nodes[1].replica.last_own
    mesh.add(1, "after")
    rounds(mesh, 1, without=[Delta])
    mesh.nodes[0].replica.merge(mesh.instant(), [first.wire])
    rounds(mesh, 1, without=[Delta])
    assert is_over(mesh) and mesh.read(0) == ["before"]


def test_a_frontier_from_before_the_wait_does_not_count():
    mesh = Shell(2)
    mesh.submit(0, CatchUpWithPeers(), request=1)
    ((_, _, ask),) = mesh.frames
    mesh.frames.clear()
    (late,) = mesh.nodes[1].receive(mesh.instant(), mesh.ids[0], ask)
    mesh.add(1, "x")
    mesh.submit(0, CatchUpWithPeers(), WAIT)
    mesh.take(0, mesh.nodes[0].receive(mesh.instant(), mesh.ids[1], late.frame))
    assert kind_of(late.frame) is Frontier and is_over(mesh, request=1) and not is_over(mesh)


def test_writes_are_handed_over_when_each_live_peer_has_them_on_its_disk():
    mesh = Shell(3)
    mesh.add(0, "x")
    mesh.auto_durable = False
    mesh.submit(0, HandOver(), WAIT)
    for node in (1, 2):
        rounds(mesh, 2)
        assert not is_over(mesh)
        mesh.durable(node)
    rounds(mesh, 1)
    assert is_over(mesh)


def test_the_writes_of_an_earlier_process_are_handed_over_too():
    mesh = Shell(2)
    mesh.add(0, "x")
    mesh.restart(0)
    mesh.submit(0, HandOver(), WAIT)
    rounds(mesh, 2, without=[Delta])
    assert not is_over(mesh)
    rounds(mesh, 2)
    assert is_over(mesh) and mesh.read(1) == ["x"]


def test_a_wait_goes_on_without_a_silent_peer_but_not_without_all():
    for wait in (CatchUpWithPeers(), HandOver()):
        mesh = Shell(3)
        mesh.add(0, "x")
        mesh.kill(2)
        mesh.submit(0, wait, WAIT)
        rounds(mesh, 2 * TIMEOUT_ROUNDS_MIN, lose=lambda source, target: True)
        assert not is_over(mesh)
        rounds(mesh, 2 * TIMEOUT_ROUNDS_MIN)
        assert is_over(mesh, skipped=[2])


def test_after_an_absence_the_first_peer_that_answers_is_not_enough():
    mesh = Shell(3)
    rounds(mesh, 2 * TIMEOUT_ROUNDS_MIN)
    mesh.add(2, "x")
    rounds(mesh, 2 * TIMEOUT_ROUNDS_MIN, lose=lambda source, target: True)
    mesh.submit(0, CatchUpWithPeers(), WAIT)
    rounds(mesh, TIMEOUT_ROUNDS_MIN - 1, lose=lambda source, target: 2 in (source, target))
    assert not is_over(mesh)
    rounds(mesh, TIMEOUT_ROUNDS_MIN)
    assert is_over(mesh) and mesh.read(0) == ["x"]


@pytest.mark.parametrize("wait", [CatchUpWithPeers(), HandOver(), HandOver(to_leave=True)])
def test_a_node_that_knows_no_peer_refuses_a_wait_after_the_peer_timeout(wait):
    mesh = Shell(1)
    mesh.add(0, "x")
    mesh.submit(0, wait, WAIT)
    rounds(mesh, TIMEOUT_ROUNDS_MIN - 1)
    assert not is_over(mesh)
    rounds(mesh, 1)
    assert mesh.replies[0][-1].result.error is NoPeers


def test_waits_are_limited_share_their_frames_and_can_be_abandoned():
    mesh = Shell(2, requests_waiting_max=20)
    for request in range(20):
        mesh.submit(0, CatchUpWithPeers(), request)
    assert len(mesh.frames) == 1
    assert mesh.submit(0, CatchUpWithPeers(), 20).error is Overloaded
    mesh.nodes[0].abandon(mesh.instant(), WAIT)
    rounds(mesh, 1)
    assert [request for request in range(20) if not is_over(mesh, request=request)] == [WAIT]


def test_what_a_peer_has_shown_does_not_count_after_it_has_lost_it():
    mesh = Shell(2)
    mesh.add(0, "x")
    mesh.submit(0, HandOver(), request=1)
    rounds(mesh, 3)
    assert is_over(mesh, request=1)
    mesh.restart(1, wipe=True)
    mesh.submit(0, HandOver(), WAIT)
    rounds(mesh, 3, without=[Delta])
    assert not is_over(mesh)
    rounds(mesh, 3)
    assert is_over(mesh) and mesh.read(1) == ["x"]


def test_a_write_is_handed_over_although_an_older_one_has_come_back_after_it():
    mesh = Shell(2)
    mesh.add(0, "lost with the disk")
    older = mesh.nodes[0].replica.last_own
    rounds(mesh, 2)
    mesh.restart(0, wipe=True)
    mesh.add(0, "new")
    changes, _ = mesh.nodes[0].replica.merge(mesh.instant(), [older.wire])
    mesh.journals[0].append(changes[0])
    mesh.restart(0)
    mesh.submit(0, HandOver(), WAIT)
    rounds(mesh, 3, without=[Delta])
    assert not is_over(mesh)
    rounds(mesh, 3)
    assert is_over(mesh) and "new" in mesh.read(1)


def test_writes_that_have_come_back_from_one_peer_are_handed_over_to_the_others():
    mesh = Shell(3)
    for element in ("x", "y"):
        mesh.add(0, element)
        rounds(mesh, 2, lose=lambda source, target, element=element: element == "y" and target == 2)
    mesh.restart(0, wipe=True)
    rounds(mesh, 2, lose=lambda source, target: target == 2)
    assert (mesh.read(0), mesh.read(2)) == (["x", "y"], ["x"])
    mesh.submit(0, HandOver(), WAIT)
    rounds(mesh, 3, without=[Delta])
    assert not is_over(mesh)
    rounds(mesh, 3)
    assert is_over(mesh) and mesh.read(2) == ["x", "y"]
