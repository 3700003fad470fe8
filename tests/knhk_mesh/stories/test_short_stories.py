"""Stories with a right result that the model leaves open, and short ones that a mesh has once failed."""

import asyncio
from contextlib import closing

import pytest

from knhk_mesh import NoPeers
from tests.knhk_mesh.stories.model import WRITES
from tests.knhk_mesh.stories.story import Story


@pytest.fixture
def begin():
    """Start `count` nodes, whose seed is the first."""
    stories = []

    def begin(count, *, voters=0):
        stories.append(story := Story([[0]] * count, range(voters)))
        for number in range(count):
            story.start(number)
        story.sleep(1.5)
        story.look()
        return story

    yield begin
    stories[0].close()


def call(story, number, method):
    async def program():
        return await getattr(story.nodes[number].mesh, method)()

    return story.simulation.finish(program())


def writes_of(story, number):
    return story.simulation.finish(story.nodes[number].mesh.read(*WRITES))


# Stable writes


@pytest.mark.parametrize(("first", "second"), [("add", "remove"), ("motd", "motd"), ("ada", "ada")])
def test_a_stable_write_on_a_distant_voter_sees_the_one_before(begin, first, second):
    story = begin(4, voters=4)
    story.set_clock(0, 86_400)
    story.slow_links([3], 100)
    assert story.write(0, [first], stable=True)
    assert story.write(3, [second], stable=True)
    story.settle()


def test_stable_writes_go_on_over_slow_links_while_all_voters_write(begin):
    story = begin(4, voters=4)
    story.slow_links([3], 250)
    for step in range(40):
        story.write(step % 3)
        if step == 5:
            story.write(3, stable=True, wait_s=0)
        story.sleep(0.1)
    assert story.stable.returned


def test_two_voters_without_journals_make_no_quorum_with_one_that_was_away(begin):
    story = begin(4, voters=4)
    story.stop(3)
    assert story.write(0, stable=True)
    story.stop(2)
    for number, folder in ((0, "without journal"), (1, "without journal"), (3, "same")):
        story.stop(number)
        story.start(number, folder)
    story.sleep(3)
    assert not story.quorum_read(3) and not story.write(3, stable=True)
    story.start(2)
    story.sleep(1)
    assert story.stable.returned and story.quorum_read(3)


def test_a_restored_voter_and_one_that_was_away_do_not_begin_an_epoch(begin):
    story = begin(5, voters=4)
    story.stop(4)
    story.stop(3)
    story.start(2)
    story.sleep(1)
    assert story.write(0, stable=True)
    for number in (0, 1, 2):
        story.stop(number)
    story.new_epoch([1, 2, 3, 4])
    for number, folder in ((2, "first copy"), (3, "same"), (4, "same")):
        story.nodes[number].seeds = [story.nodes[3].machine.address]
        story.start(number, folder)
    story.sleep(3)
    assert not story.quorum_read(3)
    story.start(1)
    story.sleep(2)
    assert story.stable.returned and story.quorum_read(3)


def test_voters_that_have_missed_an_epoch_do_not_begin_anew():
    first, second, third = range(6), [0, 1, 2], [3, 4, 5]
    with closing(Story([range(6)] * 6, first)) as story:
        for number in first:  # they never meet, so the first epoch fails
            story.start(number)
            story.stop(number)
        story.new_epoch(second)
        for number in second:
            story.start(number)
        story.sleep(2)
        assert story.write(0, stable=True)
        for number in second:
            story.stop(number)
        story.new_epoch(third)
        for number in third:
            story.start(number)
        story.sleep(2)
        assert not story.quorum_read(third[0])


def test_a_restored_voter_counts_again_when_it_has_been_healthy(begin):
    story = begin(4, voters=4)
    story.start(0)
    story.start(0, "first copy")
    story.sleep(2)
    story.new_epoch([0, 1])
    for number in range(4):
        story.start(number)
    story.sleep(2)
    assert story.write(0, stable=True)


# Waits


@pytest.mark.parametrize("wiped", [[0], [0, 1]])
def test_nodes_with_empty_folders_catch_up_with_the_one_that_is_left(begin, wiped):
    story = begin(3)
    story.write(2)
    story.replicate(2)
    for number in wiped:
        story.stop(number)
    story.sleep(0.5)
    for number in wiped:
        story.start(number, "empty")
    call(story, wiped[-1], "wait_until_caught_up")
    assert writes_of(story, wiped[-1]) == [0]


@pytest.mark.parametrize("wait", ["wait_until_caught_up", "wait_until_replicated"])
@pytest.mark.parametrize("leaver", [None, 0, 1])
def test_a_wait_without_any_peer_says_so(begin, wait, leaver):
    story = begin(1 if leaver is None else 2)
    if leaver is not None:
        story.leave(leaver)
        story.stop(leaver)
    (alone,) = story.running
    story.write(alone.number)
    began = story.simulation.now
    with pytest.raises(NoPeers):
        call(story, alone.number, wait)
    assert story.simulation.now - began < 3.2e9


# Leaving


def test_a_node_leaves_when_its_peer_is_back(begin):
    story = begin(2)
    story.stop(0)
    story.write(1)
    story.leave(1, wait_s=2)
    assert not story.nodes[1].has_left and not story.write(1)
    story.start(0)
    story.sleep(2)
    assert story.nodes[1].has_left and writes_of(story, 0) == [0] and not story.nodes[0].mesh.peers()


@pytest.mark.parametrize("folder", ["same", "empty", "without journal"])
def test_the_seed_joins_again_after_it_has_left(begin, folder):
    story = begin(2)
    story.write(1)
    story.leave(0)
    story.start(0, folder)
    call(story, 0, "wait_until_caught_up")
    assert writes_of(story, 0) == [0]


def test_a_node_that_cannot_hand_over_stays_a_member(begin):
    story = begin(2)
    story.stop(0)
    story.write(1)
    with pytest.raises(NoPeers, match="keep its data folder"):
        call(story, 1, "leave")
    assert story.write(1)
    story.settle()
    assert writes_of(story, 0) == [0, 1]


def test_the_stop_raises_the_failure_of_a_leave_that_was_not_awaited(begin):
    async def leave_and_stop(mesh):
        mesh.leave()
        await mesh.stop()

    story = begin(2)
    story.stop(0)
    story.write(1)
    with pytest.raises(NoPeers):
        story.simulation.finish(leave_and_stop(story.nodes[1].mesh))


def test_a_node_hands_over_the_writes_of_one_that_has_left_before(begin):
    story = begin(3)
    story.stop(0)
    story.write(2)
    story.leave(2)
    story.leave(1)
    assert [node.has_left for node in story.nodes] == [False, False, True]


@pytest.mark.parametrize("stays", [False, True])
def test_nodes_that_leave_at_once_need_one_that_stays(begin, stays):
    story = begin(3)
    if not stays:
        story.stop(0)
    for number in (1, 2):
        story.write(number)
    for number in (1, 2):
        story.leave(number, wait_s=0)
    story.sleep(6)
    assert (story.nodes[1].has_left and story.nodes[2].has_left) == stays


@pytest.mark.parametrize("reason", ["leave", "new secret", "new address"])
def test_a_node_without_its_journal_joins_again_although_its_clock_has_gone_back(begin, reason):
    story = begin(2)
    story.write(0)
    if reason == "leave":
        story.leave(1)
    elif reason == "new secret":
        story.new_secret()
    story.set_clock(1, -86_400)
    story.start(1, "without journal", move=reason == "new address")
    story.settle()
    assert writes_of(story, 1) == [0]


# Costs


def test_a_commit_wakes_only_the_watchers_of_its_objects(begin, monkeypatch):
    story = begin(2)
    story.watch(0, ("idle", "orset"))
    story.watch(0, WRITES)
    mesh, names = story.nodes[0].mesh, []
    read = mesh.read
    monkeypatch.setattr(mesh, "read", lambda name, type: names.append(name) or read(name, type))
    for number in (0, 1):
        story.write(number)
        story.sleep(0.5)
    assert "idle" not in names and story.nodes[0].watched[WRITES] == [0, 1]


def test_reads_that_wait_for_the_disk_are_not_refused_and_refuse_no_write(begin):
    async def program(mesh):
        reads = [mesh.read("s", "gset") for _ in range(2000)]
        return await asyncio.gather(mesh.write("s", "gset", "add", 1), *reads, mesh.write("s", "gset", "add", 2))

    story = begin(1)
    assert story.simulation.finish(program(story.nodes[0].mesh))[1:-1] == [[1]] * 2000


def test_a_cancelled_read_leaves_nothing_behind(begin):
    story = begin(1)
    story.slow_disk(0, 200)
    story.write(0, wait_s=0.001)
    mesh = story.nodes[0].mesh
    with pytest.raises(TimeoutError):
        story.simulation.finish(asyncio.wait_for(mesh.read(*WRITES), 0.01))
    output = mesh._server.node._output
    assert not output._reads and len(output._held_back) == len(output)
