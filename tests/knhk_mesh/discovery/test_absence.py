"""Dead peers are dialled ever more rarely and forgotten, and nothing is lost by that."""

import pytest

from knhk_mesh.discovery import table
from knhk_mesh.formats.frames import Peers, encode_frame
from tests.knhk_mesh.discovery.churn import SECOND, World, churn

FORGET_S = 120
QUICK = {"forget_after_ns": FORGET_S * SECOND, "probe_interval_ns": 0, "checkpoint_bytes": 2000, "cache_bytes": 2000}


def world_of(*seeds_of_each, **settings):
    world = World(**QUICK | settings)
    for number, seeds in enumerate(seeds_of_each):
        world.join(number, seeds)
    world.run(3)
    return world


def restart(world, number):
    world.hosts[number].kill("keep")
    world.hosts[number].boot()


def traffic_to_the_dead(world, number, seconds):
    world.sent.clear()
    world.run(seconds)
    return world.sent[number, True] / seconds


def test_a_dead_peer_is_dialled_ever_more_rarely_and_then_forgotten_for_good():
    world = world_of((), (0,), (0,), forget_after_ns=600 * SECOND)
    world.hosts[2].kill("keep")
    rates = [traffic_to_the_dead(world, 0, seconds) for seconds in (10, 50, 200, 330)]
    assert rates == sorted(rates, reverse=True) and 0 < rates[-1] < rates[0] / 10
    assert world.known_peers(0) == [1, 2]
    world.run(15)
    assert world.known_peers(0) == [1]
    restart(world, 0)
    assert world.known_peers(0) == [1]


def test_a_dead_seed_is_dialled_for_ever():
    world = world_of((), (0,), (0,))
    world.hosts[0].kill("keep")
    world.run(FORGET_S)
    assert traffic_to_the_dead(world, 1, 5) == pytest.approx(traffic_to_the_dead(world, 1, 20), rel=0.2)
    assert world.known_peers(1) == [0, 2]


def test_a_node_that_hears_nobody_forgets_nobody():
    world = world_of((), (0,))
    world.hosts[1].kill("keep")
    world.run(FORGET_S + 10)
    assert world.known_peers(0) == [1] and world.node(0).convergence.expects_peers


@pytest.mark.parametrize("away_s", [20, FORGET_S + 10])
def test_a_peer_that_returns_is_taken_back_with_its_writes(away_s):
    world = world_of((), (0,), (0,))
    world.sides[2] = "away"
    world.increment(2)
    world.run(away_s)
    world.sides.clear()
    world.run(3)
    assert [world.live_peers(number) for number in range(3)] == [[1, 2], [0, 2], [0, 1]]
    assert [world.count(number) for number in range(3)] == [1, 1, 1]


@pytest.mark.parametrize(("seed_of_far_side", "forget_s", "within_s"), [(0, FORGET_S, 4), (2, 20, 20)])
def test_two_sides_that_have_forgotten_each_other_join_again(seed_of_far_side, forget_s, within_s):
    """A seed on the other side joins them at once.  Otherwise it takes a visit to a forgotten peer."""
    world = world_of((), (0,), (), (2, seed_of_far_side), forget_after_ns=forget_s * SECOND)
    world.join(4, seeds=(0, 2))
    world.run(3)
    world.hosts.pop(4).kill("wipe")
    world.sides = {2: "far", 3: "far"}
    world.run(forget_s + 10)
    assert world.known_peers(1) == [0] and world.known_peers(2) == [3]
    world.sides.clear()
    world.run(within_s)
    assert world.live_peers(1) == [0, 2, 3] and world.live_peers(2) == [0, 1, 3]


@pytest.mark.parametrize("silent_s", [20, FORGET_S + 10])
def test_a_new_node_gets_the_writes_of_the_dead_and_does_not_dial_them(silent_s):
    world = world_of((), (0,), (0,))
    world.increment(2)
    world.run(1)
    world.hosts[2].kill("wipe")
    world.run(silent_s)
    world.join(3)
    world.run(2)
    assert world.count(3) == 1 and world.known_peers(3) == [0, 1]


def test_restarts_of_one_node_do_not_keep_a_dead_peer_on_the_others():
    world = world_of((), (0,), (0,))
    world.hosts[2].kill("wipe")
    for _ in range(5):
        restart(world, 1)
        world.run(FORGET_S / 4)
    assert world.known_peers(0) == [1]


def test_a_false_report_of_silence_removes_no_live_peer():
    world = world_of((), (0,), (0,))
    liar, record = world.node(1), world.node(1).discovery.table.records[world.agent(2)]
    frame = Peers(liar.outbox.session, liar.outbox.next(world.agent(0)), [record], [1 << 60])
    world.hosts[0].deliver(world.agent(1), encode_frame(frame))
    world.run(5)
    assert world.live_peers(0) == [1, 2]


def test_a_full_table_makes_room_for_new_members(monkeypatch):
    monkeypatch.setattr(table, "MEMBERS_MAX", 20)
    world = World(**QUICK | {"forget_after_ns": 360 * SECOND})
    assert max(sample.peers for sample in churn(world, 50, apart_s=1)) < 20
    assert world.live_peers(50)[0] == 0 and 50 in world.live_peers(0)


def test_memory_and_traffic_level_off_while_nodes_join_and_die():
    world = World(**QUICK | {"forget_after_ns": 20 * SECOND})
    samples = list(churn(world, 200, apart_s=0.5, samples=20))
    early, late = samples[6:11], samples[-5:]  # memory rises and falls with each checkpoint, so the peaks count
    assert max(one.heap_bytes for one in late) < 1.1 * max(one.heap_bytes for one in early)
    assert max(one.traffic for one in late) < 1.1 * max(one.traffic for one in early)
    assert len(world.known_peers(200)) < 20, "a new node does not inherit the dead"
