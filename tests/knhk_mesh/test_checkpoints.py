"""Nodes with tiny intervals and no cache: what they keep in memory, and what they still know."""

from random import Random

import pytest

from harness.backends.simulator.memory_archive import MemoryArchive
from knhk_mesh.config import NodeConfig, PeerConfig
from knhk_mesh.formats.commits import Operation, make_commit
from knhk_mesh.formats.frames import Delta, Propose, Votes, decode_frame, encode_frame
from knhk_mesh.node import Node
from knhk_mesh.requests import CertificateOf, ClientOperation, Write
from knhk_mesh.security import validator
from tests.commit_graphs import signer
from tests.mesh_shell import Shell

STEPS = ("made", "handed over", "written", "confirmed")


class Compacting(Shell):
    """Each checkpoint goes on to the step `last_step`, and no further."""

    def __init__(self, count, **config):
        self.archives = [MemoryArchive() for _ in range(count)]
        self.last_step = STEPS[-1]
        super().__init__(count, **{"checkpoint_bytes": 1000, "cache_bytes": 1} | config)

    def boot(self, number, seed=0):
        peers = tuple(PeerConfig(one, f"n{at}") for at, one in enumerate(self.ids) if at != number)
        config = NodeConfig(network="shell", peers=peers, **self.config)
        self.archives[number].journal = self.journals[number]
        return Node(config, signer(f"n{number}"), random=Random(f"{seed}/{number}"), archive=self.archives[number])

    def durable(self, number):
        effects = super().durable(number)
        node = self.nodes[number]
        if (checkpoint := node.take_checkpoint()) is not None:
            if self.last_step in STEPS[2:]:
                self.archives[number].save(checkpoint)
            if self.last_step == "confirmed":
                node.checkpoints.saved()
        return effects

    def increment(self, number, times, level="local"):
        for _ in range(times):
            self.submit(number, Write((ClientOperation("o", "pncounter", "increment", 1),), level))
            self.deliver()

    def frame_from(self, source, target, kind, commit):
        outbox = self.nodes[source].outbox
        frame = encode_frame(kind(outbox.session, outbox.next(self.ids[target]), [commit.wire]))
        return self.take(target, self.nodes[target].receive(self.instant(), self.ids[source], frame))


def in_memory(node):
    return sum(len(table._in_memory) for table in node.checkpoints.store._tables.values())


def rival_of(commit, name):
    fields = {field: getattr(commit, field) for field in ("incarnation", "seq", "prev", "deps", "clock")}
    operations = [Operation("other", "gset", "add", 1)]
    return make_commit(signer(name), network=commit.wire.header[16:48], operations=operations, **fields)


def test_memory_and_the_replay_of_a_start_do_not_grow_with_the_writes():
    shell = Compacting(4, roster=True).settle_down()
    for _ in range(20):
        shell.increment(0, 5, "stable")
        shell.pulse()
    assert len(shell.journals[1]) > 300 and in_memory(shell.nodes[1]) < 50
    shell.restart(1)
    assert shell.nodes[1].checkpoints.replayed_bytes < 3000
    assert shell.read(1, "pncounter") == 100 and shell.digest(1) == shell.digest(0)
    first = shell.replies[0][0].result
    assert shell.submit(1, CertificateOf(first.commit)).certificate == first.certificate


@pytest.mark.parametrize("last_step", STEPS)
@pytest.mark.parametrize("lost", [0, 1, 3])
def test_the_power_fails_after_each_step_of_a_checkpoint(last_step, lost):
    shell = Compacting(1)
    shell.increment(0, 30)
    shell.last_step, shell.auto_durable = last_step, last_step != "made"
    shell.increment(0, 10)
    if last_step == "made":
        assert shell.nodes[0].take_checkpoint() is None, "its records are not durable yet"
    acknowledged = len(shell.replies[0])
    shell.archives[0].lose_last(lost)
    shell.last_step, shell.auto_durable = "confirmed", True
    shell.restart(0)
    shell.increment(0, 10)
    assert shell.read(0, "pncounter") == acknowledged + 10 and not shell.archives[0].discards


@pytest.mark.parametrize("reason", ["another format", "does not fit the journal", "another configuration"])
def test_an_unusable_checkpoint_is_rebuilt_from_the_journal(reason):
    shell = Compacting(1)
    shell.increment(0, 30)
    if reason == "another format":
        shell.archives[0].damage()
    elif reason == "another configuration":
        shell.config["checkpoint_bytes"] = 20_000
    else:
        del shell.journals[0][-10:]
    shell.restart(0)
    assert shell.read(0, "pncounter") == len(shell.journals[0]) - 1
    assert [reason in discard for discard in shell.archives[0].discards] == [True]


def test_a_voter_that_ran_without_its_roster_still_knows_its_votes():
    shell = Compacting(4, roster=True).settle_down()
    shell.increment(0, 10, "stable")
    roster = shell.config.pop("roster")
    shell.restart(1)
    shell.config["roster"] = roster
    shell.restart(1)
    assert len(shell.nodes[1].member.voter._given) == 10


def test_a_node_that_was_away_for_a_year_loses_no_write():
    shell = Compacting(3)
    shell.increment(0, 3)
    shell.round()
    shell.increment(2, 5)  # these depend on commits that the others will have on disk only
    shell.kill(2)
    for _ in range(10):
        shell.increment(0, 10)
        shell.round()
    shell.now += 365 * 86_400 * 10**9
    for number in range(3):
        shell.restart(number)
    for _ in range(5):
        shell.round()
    assert [shell.read(number, "pncounter") for number in range(3)] == [108] * 3


def test_an_old_commit_counts_once_and_its_rival_is_a_proof():
    shell = Compacting(2)
    shell.increment(0, 2)
    old = shell.nodes[0].replica.last_own
    shell.increment(0, 50)
    shell.round()
    shell.restart(1)
    shell.frame_from(0, 1, Delta, old)
    assert shell.read(1, "pncounter") == 52 and not shell.told(1, "proven")
    shell.frame_from(0, 1, Delta, rival_of(old, "n0"))
    assert [proof["agent"] for proof in shell.told(1, "proven")] == [shell.ids[0].hex()]


def test_a_peer_that_keeps_sending_old_commits_is_throttled_for_a_while(monkeypatch):
    monkeypatch.setattr(validator, "LOOKUPS_BURST", 200)
    shell = Compacting(2)
    shell.increment(0, 1)
    old = shell.nodes[0].replica.last_own
    shell.increment(0, 20)
    shell.round()
    shell.now += 10**9
    store = shell.nodes[1].checkpoints.store
    before = store.lookups
    for _ in range(500):
        shell.frame_from(0, 1, Delta, old)
    assert store.lookups - before == 201 and shell.nodes[1].validator.rejected["lookup-throttled"] == 299
    shell.increment(0, 1)
    shell.round()
    assert shell.read(1, "pncounter") == 22


def test_an_old_vote_still_excludes_a_rival():
    shell = Compacting(4, roster=True).settle_down()
    shell.increment(0, 1, "stable")
    old = shell.nodes[0].replica.last_own
    shell.increment(0, 30, "stable")
    shell.restart(1)
    shell.settle_down()
    assert shell.nodes[1].member.voter.vote(rival_of(old, "n0")) == (None, [])
    (answer,) = shell.frame_from(0, 1, Propose, old)
    assert isinstance(decode_frame(answer.frame, bytes_max=1 << 16), Votes)


def test_a_start_reports_own_commits_that_its_checkpoint_covers():
    shell = Compacting(1)
    shell.increment(0, 30)
    before = shell.told(0, "committed")
    shell.restart(0)
    assert shell.told(0, "committed") == 2 * before


def test_a_large_state_makes_checkpoints_rarer():
    shell = Compacting(1)
    for element in range(200):
        shell.add(0, f"{element:0200}")
    assert shell.nodes[0].checkpoints.count < 20
