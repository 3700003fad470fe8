"""Generated stories: the public `Mesh` keeps the promises of its manual, in any order of calls.

A failure prints a short program, which runs as a test once it is copied into this file.
"""

import logging
import sys
from contextlib import closing

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from tests.knhk_mesh.stories.model import CHANGES, OBJECTS, WRITES
from tests.knhk_mesh.stories.story import LONG_S, Story

NODES_MAX = 6
STEPS = 12
VOTER_STEPS = 2

nodes = st.integers(0, NODES_MAX - 1)
node_sets = st.lists(nodes, min_size=1, max_size=NODES_MAX, unique=True)
orders = st.permutations(range(NODES_MAX))
restarts = orders | node_sets
batches = st.lists(st.sampled_from(CHANGES), min_size=1, max_size=5)
writes = st.lists(st.tuples(nodes, batches, st.sampled_from([0.001, 0.001, 0.3])), min_size=1, max_size=6)
"""Each write has a node, a batch, and the seconds until the next one."""
offsets_s = st.sampled_from([0, 0, 86_400, -86_400, 2])
latencies_ms = st.sampled_from([100, 30, 250])
waits = st.sampled_from([LONG_S, LONG_S, LONG_S, 0.002, 0.3])
folders = st.sampled_from(["same", "same", "empty", "without journal", "last copy", "first copy"])


@st.composite
def layouts(draw):
    """Return the seeds of each node."""
    count = draw(st.sampled_from([2, 4, 3, 4, 1, 2, 3, 4, 5, 6]))
    numbers = list(range(count))
    any_seeds = st.lists(st.lists(st.sampled_from(numbers), max_size=2, unique=True), min_size=count, max_size=count)
    return draw(st.just([[0]] * count) | st.just([numbers] * count) | any_seeds)


class Outages(RuleBasedStateMachine):
    """Each rule is a step of `Story`.  A node's number counts modulo the nodes, or for a call the running nodes."""

    story = None

    def teardown(self):
        if self.story is None:
            return
        with closing(self.story):
            if sys.exception() is None:  # otherwise a step has failed, or Hypothesis has given up the example
                self.story.settle()

    @invariant()
    def look(self):
        self.story.look()

    def _any(self, node):
        return node % len(self.story.nodes)

    def _all(self, numbers):
        return list(dict.fromkeys(map(self._any, numbers)))

    def _call(self, step, node, *arguments):
        if running := self.story.running:
            step(running[node % len(running)].number, *arguments)

    @rule(deaths=orders, starts=orders, lost=st.tuples(*[st.booleans()] * NODES_MAX))
    def outage(self, deaths, starts, lost):
        """All nodes die, one after the other.  They come back in any order, and some have lost their journals."""
        self._die(deaths)
        for number in self._all(starts):
            self._come_back(number, "without journal" if lost[number] else "same")

    @rule(deaths=orders, voters=node_sets, folder=st.sampled_from(["same", "without journal", "first copy"]))
    def outage_and_new_epoch(self, deaths, voters, folder):
        """The operator starts only the new voters.  `folder` is that of the first."""
        self._die(deaths)
        first, *others = self._all(voters)
        self.story.new_epoch([first, *others])
        self._come_back(first, folder)
        for number in others:
            self._come_back(number, "same")

    def _die(self, deaths):
        for number in self._all(deaths):
            self.story.stop(number, True)
            self._go_on_writing(number)

    def _come_back(self, number, folder):
        if self.story.start(number, folder):
            self.story.sleep(1)  # time to meet the others, and to begin an epoch
            self.story.quorum_read(number, 0.05)

    def _go_on_writing(self, node):
        """Programs do not wait for the operator."""
        self._call(self.story.write, node, [], True, 0.02)


class Stories(Outages):
    """All rules, on any layout."""

    @initialize(
        seeds=layouts(),
        voters=st.sampled_from([0, 4, 4, 4, 1, 2, 3, 5, 6]),
        clocks=st.lists(offsets_s, max_size=3),
        late=st.just([]) | st.lists(nodes, max_size=3),
        far=st.lists(nodes, max_size=1),
        seed=st.integers(0, 255),
        plain=writes,
        stable=writes,
    )
    def begin(self, seeds, voters, clocks, late, far, seed, plain, stable):
        """Hypothesis leaves out some rules in each example.  So the first writes are made here."""
        self.story = story = Story(seeds, range(min(voters, len(seeds))), seed)
        for node, offset_s in enumerate(clocks):
            self.set_clock(node, offset_s)
        for number in sorted(set(range(len(seeds))).difference(late)):
            story.start(number)
        story.sleep(0.7)
        story.look()
        for node in story.running:
            story.back_up(node.number)
        if far:
            self.slow_links(far, 100)
        self.write(plain)
        self.write_stable(stable)

    # A program

    @rule(writes=writes)
    def write(self, writes):
        self._write(writes, False, LONG_S)

    @rule(writes=writes)
    def write_stable(self, writes):
        self._write(writes, True, LONG_S)

    @rule(writes=writes, stable=st.booleans())
    def write_at_once(self, writes, stable):
        self._write(writes, stable, 0.0005)

    def _write(self, writes, stable, wait_s):
        for node, batch, pause_s in writes:
            self._call(self.story.write, node, batch, stable, wait_s)
            self.story.sleep(pause_s)

    @rule(readers=node_sets, wait_s=waits)
    def quorum_read(self, readers, wait_s):
        for node in readers:
            self._call(self.story.quorum_read, node, wait_s)

    @rule(node=nodes, name=st.sampled_from([WRITES, *OBJECTS]))
    def watch(self, node, name):
        self._call(self.story.watch, node, name)

    @rule(node=nodes, wait_s=waits)
    def catch_up(self, node, wait_s):
        self._call(self.story.catch_up, node, wait_s)

    @rule(node=nodes, wait_s=waits)
    def replicate(self, node, wait_s):
        self._call(self.story.replicate, node, wait_s)

    @rule(leavers=node_sets, wait_s=waits)
    def leave(self, leavers, wait_s):
        for node in leavers:
            self._call(self.story.leave, node, wait_s)

    # An operator

    @rule(stopped=node_sets, kill=st.booleans())
    def stop(self, stopped, kill):
        for number in self._all(stopped):
            self.story.stop(number, kill)

    @rule(node=nodes, folder=folders, move=st.sampled_from([False, False, False, True]))
    def start(self, node, folder, move):
        self.story.start(self._any(node), folder, move)

    @rule(restarts=restarts)
    def new_secret(self, restarts):
        self.story.new_secret()
        self._restart(restarts)

    @rule(voters=node_sets, step=st.sampled_from([1, 1, 1, 5]), restarts=restarts)
    def new_epoch(self, voters, step, restarts):
        self.story.new_epoch(self._all(voters), step)
        self._restart(restarts)
        self.quorum_read(voters, 0.05)

    def _restart(self, restarts):
        for number in self._all(restarts):
            self.story.start(number)
            self._go_on_writing(number)
        self.story.sleep(0.7)

    # The world

    @rule(seconds=st.sampled_from([0.05, 0.3, 1, 3.5]))
    def sleep(self, seconds):
        self.story.sleep(seconds)

    @rule(node=nodes, offset_s=offsets_s)
    def set_clock(self, node, offset_s):
        self.story.set_clock(self._any(node), offset_s)

    @rule(side=node_sets, latency_ms=latencies_ms)
    def slow_links(self, side, latency_ms):
        self.story.slow_links(self._all(side), latency_ms)

    @rule(node=nodes, sync_ms=st.sampled_from([50, 200]))
    def slow_disk(self, node, sync_ms):
        self.story.slow_disk(self._any(node), sync_ms)

    @rule(side=node_sets)
    def partition(self, side):
        self.story.partition(self._all(side))

    @rule()
    def heal(self):
        self.story.heal()


class VoterStories(Outages):
    """Only outages, of four healthy voters and some spare nodes.  Few of the other stories have such a beginning."""

    @initialize(spares=st.integers(0, 2), seed=st.integers(0, 255))
    def begin(self, spares, seed):
        self.story = story = Story([range(4)] * (4 + spares), range(4), seed)
        for number in range(4):
            story.start(number)
        story.sleep(0.9)
        story.look()
        for number in range(4):
            story.back_up(number)


@pytest.fixture(autouse=True)
def _quiet(caplog):
    caplog.set_level(logging.CRITICAL, "knhk_mesh")


TestStories = pytest.mark.smoke(Stories.TestCase)
TestStories.settings = settings(stateful_step_count=STEPS)
TestVoterStories = pytest.mark.smoke(VoterStories.TestCase)
TestVoterStories.settings = settings(stateful_step_count=VOTER_STEPS)
