"""A machine takes clusters while its readings leave room."""

import pytest

from harness.workers.room import CLUSTERS_MAX, FIRST_S, ClusterSlot, Reading, Room, read_machine

GB = 10**9


def at_once(per_node, *, nodes=4, processors=2, outside=0.0, bytes_per_node=0, fixed=None, seconds=300):
    """Offer runs of 20 s to a machine.  Return how many it holds in each second."""
    room, busy_s, counts = Room(fixed), 0.0, []
    for now in range(seconds):
        running = nodes * len(room.slots)
        busy_s += min(processors, outside + per_node * running)
        room.note(Reading(now, processors, busy_s, 8 * GB - bytes_per_node * running, 8 * GB))
        for key in [key for key, slot in room.slots.items() if now - slot.begun >= 20]:
            room.leave(key)
        while room.admits(slot := ClusterSlot(nodes)):
            room.enter(object(), slot)
        counts.append(len(room.slots))
    return counts


def test_runs_that_mostly_wait_share_two_processors_after_the_first_is_measured():
    counts = at_once(0.08)
    assert set(counts[: int(FIRST_S)]) == {1} and max(counts) == 4 and sum(counts) / len(counts) > 3.8


@pytest.mark.parametrize(
    "machine",
    [{"per_node": 0.3, "nodes": 7}, {"per_node": 0.02, "outside": 1.5}, {"per_node": 0, "bytes_per_node": GB}],
    ids=["fills-the-processors", "other-programs", "memory"],
)
def test_a_run_stays_alone_without_room(machine):
    assert set(at_once(**machine)) == {1}


def test_idle_runs_have_a_limit():
    assert max(at_once(0)) == 8 and max(at_once(0, processors=64)) <= CLUSTERS_MAX


def test_a_fixed_number_ignores_the_readings():
    assert set(at_once(1.0, fixed=3)) == {3}


def test_a_large_cluster_does_not_join_a_small_one():
    room = Room()
    room.note(Reading(0, 2, 0, GB, GB))
    room.enter("small", ClusterSlot(3))
    room.note(Reading(10, 2, 6, GB, GB))
    assert room.admits(ClusterSlot(3)) and not room.admits(ClusterSlot(7))


def test_a_run_that_must_be_alone_waits_and_keeps_others_out():
    room = Room(fixed=4)
    room.enter(1, first := ClusterSlot(3))
    assert not room.admits(ClusterSlot(3, alone=True)) and not first.had_neighbours
    room.enter(2, second := ClusterSlot(3))
    room.leave(1), room.leave(2)
    room.enter(3, third := ClusterSlot(3, alone=True))
    assert (
        not room.admits(ClusterSlot()) and first.had_neighbours and second.had_neighbours and not third.had_neighbours
    )


def test_the_limits_of_a_container_count(tmp_path):
    for name, text in {"cpu.max": "50000 100000", "memory.max": "1000", "memory.stat": "anon 300\nshmem 100"}.items():
        (tmp_path / name).write_text(text)
    if (reading := read_machine(tmp_path)) is None:
        pytest.skip("needs Linux")
    assert (reading.processors, reading.free_bytes, reading.total_bytes) == (0.5, 600, 1000)
