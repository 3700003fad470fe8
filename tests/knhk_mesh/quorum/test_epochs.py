"""A start with other voters, and a change of epoch: no stable write may be lost."""

from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from knhk_mesh.config import NodeConfig, PeerConfig
from knhk_mesh.effects import Record
from knhk_mesh.errors import ConfigError, NoQuorum, RosterRefused
from knhk_mesh.formats.certificates import sign_roster
from knhk_mesh.formats.commits import network_id
from knhk_mesh.node import Node
from knhk_mesh.requests import Refusal, Status, Value, Written
from tests.commit_graphs import signer
from tests.members import QUORUM_READ, result, stable
from tests.mesh_shell import Shell

NAMES = "abcdefg"
A, B, C, D, E, F, G = range(len(NAMES))


class Voters(Shell):
    """Seven nodes, of which each starts with its own list of voters.  At first `names` run, in epoch 1."""

    def __init__(self, names):
        self.rosters = {}
        super().__init__(len(NAMES))
        for number in range(len(NAMES)):
            self.kill(number)
            self.journals[number].clear()
        self.start(names, voters=names, epoch=1)
        self.settle_down()

    def start(self, names, *, voters, epoch, wipe=False):
        members = [self.ids[NAMES.index(name)] for name in voters]
        fields = {"network": network_id("shell"), "epoch": epoch, "faulty": (len(voters) - 1) // 3}
        for name in names:
            self.rosters[NAMES.index(name)] = sign_roster(signer("authority"), members=members, **fields)
            self.restart(NAMES.index(name), wipe=wipe)

    def boot(self, number, seed=0):
        roster = self.rosters.get(number)
        if roster is None:
            return super().boot(number, seed)
        peers = tuple(PeerConfig(one, "address") for one in roster.members if one != self.ids[number])
        options = self.config | {"faulty": roster.faulty, "roster": roster}
        config = NodeConfig(network="shell", peers=peers, **options)
        node = Node(config, signer(f"n{number}"), random=Random(f"{seed}/{number}"), records=self.journals[number])
        node.replica._members = None  # as with discovery, where former voters stay members
        return node

    def stop(self, names):
        for name in names:
            self.kill(NAMES.index(name))

    def wait(self, rounds=15):
        for _ in range(rounds):
            self.pulse()

    def quorum_read(self, number):
        request = 1000 + len(self.replies[number])
        self.submit(number, QUORUM_READ, request)
        self.wait(3)
        return result(self, number, request)

    def as_of_0_7_0(self):
        for journal in self.journals:
            journal[:] = [record for record in journal if record.kind != "roster"]


def with_a_write_that_d_lacks():
    shell = Voters("abcd")
    assert isinstance(stable(shell, D, 0, request=1), Written)
    shell.wait(1)
    shell.stop("d")
    assert isinstance(stable(shell, A, 1), Written)
    shell.stop("abc")
    return shell


each_release = pytest.mark.parametrize("is_old", [False, True], ids=["present journal", "journal of 0.7.0"])


@each_release
@pytest.mark.parametrize("voters", ["cdef", "abde", "d", "abcdefg"])
def test_other_voters_in_the_same_epoch_are_refused(voters, is_old):
    shell = with_a_write_that_d_lacks()
    if is_old:
        shell.as_of_0_7_0()
    with pytest.raises(RosterRefused, match="with the new list and epoch 2"):
        shell.start("d", voters=voters, epoch=1)
    shell.start("bcd", voters="abcd", epoch=1)
    assert shell.settle_down().quorum_read(D).value == [0, 1]


def test_an_earlier_epoch_is_refused():
    shell = Voters("abcd")
    shell.start("a", voters="abcd", epoch=2)
    with pytest.raises(RosterRefused, match="already run in epoch 2"):
        shell.start("a", voters="abcd", epoch=1)


def test_a_list_with_too_few_former_voters_is_refused():
    with pytest.raises(RosterRefused, match="keep 1 of the voters of epoch 1"):
        with_a_write_that_d_lacks().start("d", voters="defg", epoch=2)


def test_a_damaged_roster_is_named():
    shell = Voters("a")
    shell.journals[A].append(Record("roster", b"?"))
    with pytest.raises(ConfigError, match="a record of a roster"):
        shell.restart(A)


@each_release
def test_a_new_epoch_waits_for_the_voters_that_have_the_stable_writes(is_old):
    shell = with_a_write_that_d_lacks()
    if is_old:
        shell.as_of_0_7_0()
    shell.start("def", voters="cdef", epoch=2)
    shell.wait(60)
    for number in (D, E, F):
        assert (shell.state(number), shell.voting(number)) == ("recovering", "enrolling")
        assert shell.quorum_read(number).error is NoQuorum
        assert "epoch 2 has not begun" in stable(shell, number, 9, request=9).reason
        assert len(shell.told(number, "epoch-waits")) == 1
    assert shell.ids[C].hex()[:8] in shell.told(D, "epoch-waits")[0]["reason"]
    shell.start("c", voters="cdef", epoch=2)
    shell.settle_down().stop("c")
    assert isinstance(stable(shell, E, 2), Written)
    assert [shell.quorum_read(number).value for number in (D, E, F)] == [[0, 1, 2]] * 3


def test_new_voters_that_are_a_quorum_wait_for_the_former_one():
    shell = Voters("a")
    assert isinstance(stable(shell, A, 1), Written)
    shell.stop("a")
    shell.start("bcd", voters="abcd", epoch=2)
    shell.wait()
    assert isinstance(shell.quorum_read(B), Refusal)
    shell.start("a", voters="abcd", epoch=2)
    assert shell.settle_down().quorum_read(B).value == [1]


def test_a_voter_that_has_not_caught_up_since_it_lost_its_journal_vouches_for_nothing():
    shell = with_a_write_that_d_lacks()
    shell.start("c", voters="abcd", epoch=1, wipe=True)
    shell.start("cde", voters="acde", epoch=2)
    shell.wait()
    assert isinstance(shell.quorum_read(D), Refusal)
    shell.start("a", voters="acde", epoch=2)
    assert shell.settle_down().quorum_read(D).value == [0, 1]


def test_new_voters_that_ran_with_a_forgotten_epoch_vouch_for_nothing():
    shell = with_a_write_that_d_lacks()
    shell.start("ef", voters="cdef", epoch=1)
    shell.start("d", voters="cdef", epoch=2)
    shell.wait()
    assert isinstance(shell.quorum_read(E), Refusal)
    shell.start("ef", voters="cdef", epoch=2)
    shell.wait()
    assert all(isinstance(shell.quorum_read(number), Refusal) for number in (D, E, F))
    shell.start("c", voters="cdef", epoch=2)
    assert shell.settle_down().quorum_read(E).value == [0, 1]


def test_only_nodes_that_have_run_without_voters_replace_all_voters():
    shell = Voters("a")
    shell.stop("a")
    shell.start("bc", voters="bc", epoch=2)
    shell.wait()
    assert "a new mesh starts with epoch 1" in shell.quorum_read(B).reason
    shell.stop("bc")
    for number in (D, E, F, G):
        shell.restart(number)
    for _ in range(2):
        shell.start("def", voters="defg", epoch=7)
    shell.start("g", voters="defg", epoch=7)
    assert isinstance(stable(shell.settle_down(), D, 1), Written)


def test_voters_of_which_one_has_lost_its_journal_and_one_has_never_run_do_not_begin_anew():
    shell = with_a_write_that_d_lacks()
    shell.start("cd", voters="abcd", epoch=1, wipe=True)
    shell.start("cdef", voters="cdef", epoch=2)
    shell.wait()
    assert all(isinstance(shell.quorum_read(number), Refusal) for number in (C, D, E, F))


def test_a_wrong_first_list_is_corrected_in_the_second_epoch():
    shell = Voters("g")
    shell.stop("g")
    shell.start("ab", voters="abf", epoch=1)
    shell.wait()
    shell.start("abc", voters="abc", epoch=2)
    assert isinstance(stable(shell.settle_down(), A, 1), Written)


def test_voters_without_journals_are_named_and_the_next_epoch_repairs_them():
    shell = Voters("abcd")
    for request, name in enumerate("cd"):
        assert isinstance(stable(shell, A, request, request), Written)
        shell.start(name, voters="abcd", epoch=1, wipe=True)
        shell.settle_down().wait(2)
    lost = sorted(shell.ids[number] for number in (C, D))
    for number in (A, C):
        refusal = stable(shell, number, 9, request=9)
        assert refusal.error is NoQuorum and "restart all voters with epoch 2" in refusal.reason
        assert list(shell.submit(number, Status()).not_voting) == lost
    assert sorted(bytes.fromhex(event["agent"]) for event in shell.told(A, "does-not-vote")) == lost
    for name in "dcab":
        shell.start(name, voters="abcd", epoch=2)
        shell.wait()
    shell.settle_down()
    assert [shell.voting(number) for number in (A, B, C, D)] == ["votes"] * 4
    assert shell.submit(A, Status()).not_voting == ()
    assert all(peer.reputation == 1000 for peer in shell.nodes[A].registry.get_all_peers())
    shell.stop("b")
    assert isinstance(stable(shell, A, 2, request=2), Written)
    assert shell.quorum_read(D).value == [0, 1, 2]


lists = st.sets(st.sampled_from(NAMES), min_size=1).map(sorted)


@settings(max_examples=25)
@given(first=lists, second=lists, data=st.data())
def test_no_quorum_read_misses_a_stable_write_while_voters_restart_in_any_order(first, second, data):
    shell = Voters(first)
    written = set()
    names = data.draw(st.permutations(second))
    for step, name in enumerate(names):
        for other in first:
            if other not in names[:step] and data.draw(st.booleans()):
                shell.stop(other)
            elif other not in names[:step]:
                shell.start(other, voters=first, epoch=1)
        shell.wait(4)
        alive = [number for number in range(len(NAMES)) if number not in shell.dead]
        for number in alive:
            element = step * 10 + number
            if isinstance(stable(shell, number, element, request=element), Written):
                written.add(element)
        try:
            shell.start(name, voters=second, epoch=2)
        except RosterRefused:
            assert len({*first} & {*second}) <= (len(first) - 1) // 3
            return
        shell.wait(4)
        read = shell.quorum_read(NAMES.index(name))
        if isinstance(read, Value):
            assert written <= set(read.value)
    shell.stop({*first} - {*second})
    if {*first} & {*second}:
        shell.settle_down()


def test_a_number_may_be_left_out_if_a_quorum_of_the_former_voters_stays():
    shell = with_a_write_that_d_lacks()
    shell.start("cde", voters="bcde", epoch=10)
    shell.wait()
    assert "has not run in epoch 2" in shell.quorum_read(D).reason
    shell.start("b", voters="bcde", epoch=10)
    assert shell.settle_down().quorum_read(E).value == [0, 1]


def test_after_a_gap_with_too_few_former_voters_a_list_with_all_voters_begins():
    shell = with_a_write_that_d_lacks()
    shell.start("cdef", voters="cdef", epoch=10)
    shell.wait()
    assert "make them voters of the next" in shell.quorum_read(D).reason
    shell.start("abcdef", voters="abcdef", epoch=20)
    assert shell.settle_down().quorum_read(E).value == [0, 1]


def test_an_epoch_whose_new_voters_never_run_does_not_block_the_next():
    shell = with_a_write_that_d_lacks()
    shell.start("cd", voters="cdef", epoch=2)
    shell.wait()
    shell.start("bcd", voters="abcd", epoch=3)
    assert shell.settle_down().quorum_read(D).value == [0, 1]


def test_voters_without_journals_do_not_rule_out_the_epoch_that_others_have_missed():
    shell = with_a_write_that_d_lacks()
    shell.start("abef", voters="abef", epoch=2)
    assert isinstance(stable(shell.settle_down(), E, 2), Written)
    shell.stop("abef")
    shell.start("ab", voters="abcd", epoch=3, wipe=True)
    shell.start("cd", voters="abcd", epoch=3)
    shell.wait()
    assert all(shell.quorum_read(number).error is NoQuorum for number in (A, B, C, D))
