import json
import runpy
from collections import deque
from random import Random

import pytest

import knhk
from harness.support.places import ROOT
from knhk import node
from tests.further_cases import nightly

EXAMPLE = ROOT / "docs/examples/raft"
FRAME = 400
RAFT = runpy.run_path(str(EXAMPLE / "raft.py"))
INVARIANTS = {
    name: function
    for name, function in runpy.run_path(str(EXAMPLE / "invariants.py")).items()
    if hasattr(function, "__code__") and not name.startswith("_")
}


class Cluster:
    """Three nodes with instant links and disks, whose leader is "a".  The invariants are checked after each call."""

    def __init__(self, invariants=None):
        self.invariants, self.memory = invariants or INVARIANTS.values(), {}
        self.now, self.cut, self.frames, self.answers = 0, set(), [], []
        self.nodes, self.disks = dict.fromkeys("abc"), {name: [] for name in "abc"}
        for name in "abc":
            self.restart(name)
        self.now = 10**9
        self.call("a", "timer", "election")

    def restart(self, name):
        peers = tuple(peer for peer in "abc" if peer != name)
        config = node.Config(name, peers, 10**8, 2, Random(f"{name}{len(self.disks[name])}"), frame_bytes_max=FRAME)
        self.nodes[name] = RAFT["Node"](config, self.disks[name])
        self.call(name, "start")

    def check(self):
        for invariant in self.invariants:
            invariant(list(self.nodes.values()), self.memory)

    def call(self, *first):
        calls = deque([first])
        while calls:
            name, call, *arguments = calls.popleft()
            for effect in getattr(self.nodes[name], call)(node.Instant(self.now, 0), *arguments):
                if isinstance(effect, node.Send) and effect.peer not in self.cut:
                    assert len(effect.frame) <= FRAME
                    self.frames.append((effect.peer, "receive", name, effect.frame))
                    calls.append(self.frames[-1])
                elif isinstance(effect, node.Persist):
                    self.disks[name].append(effect.record)
                    calls.append((name, "persisted", effect.token))
                elif isinstance(effect, node.Answer | node.Refuse):
                    self.answers.append(getattr(effect, "value", "refused"))
            self.check()

    def ask(self, name, action, value=None):
        self.answers.clear()
        self.call(name, "submit", node.Request(0, action, "x", "register", value))
        return self.answers


@pytest.mark.parametrize("campaign", ["failover", *nightly("register")])
def test_the_example_is_valid(campaign, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert knhk.run(campaign, subject=EXAMPLE / "subject.toml").verdict.validity == "valid"


def test_repeated_frames_apply_nothing_twice():
    cluster = Cluster()
    assert cluster.ask("b", "write", 1) == [None]
    assert cluster.ask("c", "cas", [2, 3]) == ["refused"]
    assert cluster.ask("a", "cas", [1, 2]) == [None]
    for frame in list(cluster.frames):
        cluster.call(*frame)
    assert cluster.ask("c", "read") == [2]


def test_a_follower_catches_up_by_a_snapshot_in_chunks_and_restarts_from_it():
    cluster = Cluster()
    cluster.cut = {"c"}
    for value in range(40):
        cluster.ask("ab"[value % 2], "write", f"{value:150}")
    cluster.cut = set()
    assert cluster.ask("c", "read") == [f"{39:150}"]
    assert sum(json.loads(frame)[0] == "snapshot" for *_, frame in cluster.frames) > 1
    cluster.restart("c")
    assert cluster.nodes["c"].snapshot_index == 32


def test_a_value_that_fits_no_frame_is_refused():
    assert Cluster().ask("b", "write", "x" * FRAME) == ["refused"]


def test_a_leader_without_a_majority_answers_no_read():
    cluster = Cluster()
    cluster.cut = {"b", "c"}
    assert cluster.ask("a", "read") == []


def lose_disks(cluster):
    for name in "bc":
        cluster.disks[name].clear()
        cluster.restart(name)


def lead_without_the_log(cluster):
    vars(cluster.nodes["b"]).update(role="leader", term=2, log=[])


def change_an_entry(cluster):
    cluster.nodes["b"].save_entries(2, [[1, None]])


DAMAGE = {
    "election_safety": (lambda cluster: setattr(cluster.nodes["b"], "role", "leader"), "two leaders"),
    "log_matching": (change_an_entry, "entry 2 of term 1 is None"),
    "leader_completeness": (lead_without_the_log, "without the committed entry 2"),
    "state_machine_safety": (lambda cluster: cluster.nodes["b"].store.values.update(y=1), "registers of b"),
    "committed_entries_are_durable": (lose_disks, "only 1 of 3 disks"),
    "terms_and_votes_never_go_back": (lose_disks, "from term 1 to term 0"),
}


@pytest.mark.parametrize("name", INVARIANTS)
def test_each_invariant_finds_its_violation(name):
    cluster = Cluster([INVARIANTS[name]])
    cluster.ask("a", "write", 1)
    damage, message = DAMAGE[name]
    with pytest.raises(AssertionError, match=message):
        damage(cluster)
        cluster.check()
        cluster.call("a", "timer", "heartbeat")
