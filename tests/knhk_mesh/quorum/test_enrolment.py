"""Enrolment: a member that has lost its disk never votes again in its epoch, whatever f liars say for it."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from knhk_mesh.effects import Record
from knhk_mesh.errors import ConfigError
from knhk_mesh.formats.frames import Echo, Probe, decode_frame
from knhk_mesh.quorum.enrolment import Enrolment
from tests.commit_graphs import signer
from tests.mesh_shell import MS, Shell

A, B, C, D, E, F = (signer(f"e{number}").agent_id for number in range(6))
EPOCH = (1).to_bytes(8, "big")
FIRST, SECOND, THIRD = (bytes([number]) * 16 for number in (1, 2, 3))


def enrolment(members=4, quorum_size=3):
    return Enrolment(epoch=1, members=members, quorum_size=quorum_size)


def test_the_first_incarnation_of_a_peer_is_enrolled_and_no_other():
    one = enrolment()
    assert one.heard(A, FIRST) == (FIRST, [Record("enrolled", EPOCH + A + FIRST)])
    assert [one.heard(A, incarnation) for incarnation in (SECOND, FIRST, THIRD)] == [(FIRST, [])] * 3, "written once"
    assert one.heard(B, SECOND) == (SECOND, [Record("enrolled", EPOCH + B + SECOND)]), "of each peer its own"


def test_what_was_enrolled_outlives_a_restart():
    one = enrolment()
    one.recover(EPOCH + A + FIRST)
    assert one.heard(A, SECOND) == (FIRST, [])


@pytest.mark.parametrize("data", [b"", A + FIRST, EPOCH + A + FIRST + b"x", EPOCH + A + FIRST[:-1]])
def test_a_record_of_another_length_is_refused(data):
    with pytest.raises(ConfigError):
        enrolment().recover(data)


@pytest.mark.parametrize(("members", "quorum_size"), [(1, 1), (4, 3), (4, 4), (7, 5), (10, 7)])
def test_a_member_votes_once_q_have_enrolled_it_itself_among_them(members, quorum_size):
    one = enrolment(members, quorum_size)
    for number in range(quorum_size - 1):
        assert not one.may_vote
        (*events,) = one.told(signer(f"c{number}").agent_id, FIRST, FIRST)
        assert [event.name for event in events] == (["enrolled"] if number == quorum_size - 2 else [])
    assert one.may_vote and not one.abstains


@pytest.mark.parametrize("says", [FIRST, SECOND, b""])
def test_a_peer_that_says_so_again_and_again_counts_once(says):
    one = enrolment()
    for _ in range(10):
        one.told(A, says, FIRST)
    assert not one.may_vote and not one.abstains


def test_a_member_that_more_than_f_do_not_know_says_once_that_it_abstains():
    one = enrolment()
    assert one.told(A, FIRST, SECOND) == [], "f may lie"
    assert [event.name for event in one.told(B, FIRST, SECOND)] == ["abstains"]
    assert one.abstains and not one.may_vote
    assert one.told(C, FIRST, SECOND) == []


def test_who_has_enrolled_nothing_says_nothing():
    one = enrolment()
    for peer in (A, B, C):
        assert one.told(peer, b"", FIRST) == []
    assert not one.may_vote and not one.abstains


class World:
    """n members that start, are wiped and talk, `liars` of which say what suits whoever asks."""

    def __init__(self, n, r, *, quorum_size=None):
        self.r, self.n, self.faulty = r, n, (n - 1) // 3
        self.quorum_size = n - self.faulty if quorum_size is None else quorum_size
        self.ids = [signer(f"w{number}").agent_id for number in range(n)]
        self.disks = [[] for _ in range(n)]
        self.next = 0
        self.bad = r.sample(range(n), self.faulty)
        lying = r.randint(0, self.faulty)
        self.liars, self.wiped = self.bad[:lying], self.bad[lying:]
        self.voted = [set() for _ in range(n)]
        self.incarnations = [self.fresh() for _ in range(n)]
        self.former = [[one] for one in self.incarnations]
        self.members = [self.boot(number) for number in range(n)]
        self.echoes = []  # (to, its incarnation when it asked, from, enrolled): on their way

    def fresh(self):
        self.next += 1
        return self.next.to_bytes(16, "big")

    def boot(self, number):
        made = Enrolment(epoch=1, members=self.n, quorum_size=self.quorum_size)
        for record in self.disks[number]:
            made.recover(record.data)
        return made

    def step(self):
        what = self.r.choice(["probe"] * 6 + ["echo"] * 6 + ["restart", "wipe"])
        if what == "probe":
            to, asker = self.r.sample(range(self.n), 2)
            says = self.r.choice(self.former[asker]) if asker in self.liars else self.incarnations[asker]
            if to in self.liars:
                enrolled = self.r.choice([b"", *self.former[asker]])
            else:
                enrolled, records = self.members[to].heard(self.ids[asker], says)
                self.disks[to] += records
            self.echoes.append((asker, self.incarnations[asker], to, enrolled))
        elif what == "echo" and self.echoes:
            asker, asked_as, to, enrolled = self.echoes.pop(self.r.randrange(len(self.echoes)))
            if asked_as == self.incarnations[asker]:  # the nonces of a former life are forgotten
                self.members[asker].told(self.ids[to], enrolled, asked_as)
        elif what == "restart":
            number = self.r.randrange(self.n)
            self.members[number] = self.boot(number)
        elif what == "wipe" and self.wiped:
            number = self.r.choice(self.wiped)
            self.disks[number] = []
            self.incarnations[number] = self.fresh()
            self.former[number].append(self.incarnations[number])
            self.members[number] = self.boot(number)
        for number, member in enumerate(self.members):
            if member.may_vote and number not in self.liars:
                self.voted[number].add(self.incarnations[number])


@given(st.integers(2, 10), st.integers())
def test_no_member_votes_in_two_incarnations_while_liars_and_wiped_are_at_most_f(n, seed):
    world = World(n, random.Random(seed))
    for _ in range(60 * n):
        world.step()
    assert all(len(voted) <= 1 for voted in world.voted)


def test_the_model_can_tell_a_quorum_that_is_too_small():
    """The property above fails where two quorums share no more than the faulty: it is not satisfied by accident."""
    twice = 0
    for seed in range(200):
        world = World(4, random.Random(seed), quorum_size=2)
        for _ in range(240):
            world.step()
        twice += any(len(voted) > 1 for voted in world.voted)
    assert twice


@given(st.integers(1, 10), st.integers())
def test_all_who_keep_their_disks_vote_in_the_end_though_f_deny_it(n, seed):
    r = random.Random(seed)
    faulty = (n - 1) // 3
    ids = [signer(f"w{number}").agent_id for number in range(n)]
    members = [enrolment(n, n - faulty) for _ in range(n)]
    liars = set(r.sample(range(n), faulty))
    for asker in set(range(n)) - liars:
        for to in set(range(n)) - {asker}:
            own = bytes([asker]) * 16
            enrolled = bytes([99]) * 16 if to in liars else members[to].heard(ids[asker], own)[0]
            members[asker].told(ids[to], enrolled, own)
        assert members[asker].may_vote and not members[asker].abstains


def test_a_wiped_member_abstains_and_says_so_and_one_that_kept_its_disk_votes_on():
    shell = Shell(4, roster=True).settle_down()
    assert [shell.voting(number) for number in range(4)] == ["votes"] * 4
    shell.restart(1)
    shell.restart(2, wipe=True)
    shell.settle_down()
    assert [shell.voting(number) for number in range(4)] == ["votes", "votes", "abstains", "votes"]
    assert shell.told(2, "abstains")
    assert not shell.told(1, "abstains")


class Slow:
    """Four members whose disks wait to be told."""

    def __init__(self):
        self.shell = Shell(4, roster=True, auto_durable=False)
        for number in range(4):
            self.shell.durable(number)

    def enrolled(self, number=0):
        """The incarnation of node `number` that node 1 says it has enrolled, when node `number` probes it."""
        shell = self.shell
        shell.now += 100 * MS
        shell.probe(number)
        probe = next(frame for source, target, frame in shell.frames if (source, target) == (number, 1))
        shell.frames.clear()
        shell.take(1, shell.nodes[1].receive(shell.instant(), shell.ids[number], probe))
        (echo,) = (decode_frame(frame, bytes_max=65536) for _, _, frame in shell.frames)
        shell.frames.clear()
        assert isinstance(echo, Echo)
        return echo.enrolled


def test_an_enrolment_is_durable_before_anybody_hears_of_it_and_the_echo_does_not_wait():
    slow = Slow()
    mine = slow.shell.nodes[0].replica.incarnation
    assert [slow.enrolled() for _ in range(3)] == [b""] * 3
    assert [record.kind for record in slow.shell.unsaved[1][0]] == ["enrolled"]
    slow.shell.durable(1)
    assert slow.enrolled() == mine


def test_an_enrolment_that_a_crash_forgot_was_told_to_nobody():
    slow = Slow()
    slow.enrolled()
    slow.shell.restart(1)
    assert slow.enrolled() == b"" and "enrolled" not in {record.kind for record in slow.shell.journals[1]}
    slow.shell.durable(1)
    slow.shell.restart(1)
    assert slow.enrolled() == slow.shell.nodes[0].replica.incarnation, "and one that was kept is told again"


def test_while_another_enrolment_waits_for_the_disk_none_is_told():
    slow = Slow()
    slow.enrolled()
    slow.shell.durable(1)
    slow.enrolled(2)
    assert slow.enrolled() == b"", "silence is always safe"


def test_a_member_never_says_that_it_abstains_while_it_votes():
    """n = 7, f = 2: F is a liar, this member was wiped once; E and D have enrolled its former incarnation."""
    one = enrolment(7, 5)
    for peer in (A, B, C, F):
        one.told(peer, SECOND, SECOND)
    for peer in (D, E, F):
        one.told(peer, FIRST, SECOND)
    assert not (one.may_vote and one.abstains)


def test_nobody_is_probed_with_an_incarnation_that_a_crash_would_forget():
    """Peers would enrol it, and the member that comes back with another one would abstain, and had lost no disk."""
    shell = Shell(4, roster=True, auto_durable=False)

    def probed():
        shell.now += 100 * MS
        shell.probe(0)
        return [frame for _, _, frame in shell.frames if isinstance(decode_frame(frame, bytes_max=65536), Probe)]

    assert not probed()
    shell.durable(0)
    assert probed()
