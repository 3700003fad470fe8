"""Each change of voters in a small scope, because chance seldom draws three epochs in a row.

There are six nodes, and three epochs of four voters.  One voter may be absent in the first or the second epoch: from
its beginning, or only for its stable write.  The voters of the last epoch start in each order, and after each start all
that run try a quorum read.  Cases that differ only in the names of the nodes count once.  The cases with two epochs
have the orders of the second epoch.  In these, a voter may also lose its journal or be restored before the change.
"""

from contextlib import closing
from functools import cache
from itertools import combinations, permutations, product
from typing import NamedTuple

import pytest

from tests.further_cases import nightly
from tests.knhk_mesh.stories.story import Story

NAMES = "abcdef"
FIRST = "abcd"
LISTS = ["".join(voters) for voters in combinations(NAMES, len(FIRST))]
MEETING_S = 0.7
"""Voters that can begin an epoch do so within this time."""
PATIENCE_S = 10
KEPT_MIN = 2
"""f + 1 of four."""
PARTS = 128


class Absence(NamedTuple):
    voter: str
    epoch: int
    from_the_beginning: bool


class Case(NamedTuple):
    """`epochs` has the voters of each epoch, in the order of their starts."""

    epochs: tuple[str, ...]
    absence: Absence | None
    damage: tuple[str, str] | None = None
    """A voter, and the folder with which it starts in the last epoch."""

    def shape(self):
        """What remains of the case without the names: the part that each node plays."""
        *earlier, last = self.epochs
        absent, *when = self.absence or ("",)
        damaged, *how = self.damage or ("",)
        parts = [
            ([name in voters for voters in earlier], last.find(name), name == absent, name == damaged) for name in NAMES
        ]
        return repr((sorted(parts), when, how))


@cache
def all_cases():
    by_shape = {}
    for earlier in [(FIRST,), *product([FIRST], LISTS)]:
        absences = [None]
        for epoch, voters in enumerate(earlier, 1):
            absences += [Absence(voter, epoch, early) for voter in voters for early in (False, True)]
        for absence, last in product(absences, permutations(NAMES, len(FIRST))):
            kept = sorted(set(last) & set(FIRST)) if len(earlier) == 1 else []
            for damage in [None, *product(kept, ["without journal", "first copy"])]:
                case = Case((*earlier, "".join(last)), absence, damage)
                by_shape.setdefault(case.shape(), case)
    return list(by_shape.values())


def numbers(names):
    return [NAMES.index(name) for name in names]


def play(case):
    """The manual promises service if two voters of the former epoch run, and have been healthy in it."""
    with closing(Story([range(len(NAMES))] * len(NAMES), numbers(FIRST))) as story:
        *earlier, last = case.epochs
        healthy = FIRST
        for epoch, voters in enumerate(earlier, 1):
            absence = case.absence if case.absence and case.absence.epoch == epoch else None
            healthy = _live_through(story, voters, absence, healthy)
            story.new_epoch(numbers(case.epochs[epoch]))
        damaged, folder = case.damage or ("", "")
        for name in last:
            assert story.start(NAMES.index(name), folder if name == damaged else "same")
            story.sleep(MEETING_S)
            story.look()
            for node in story.running:
                story.quorum_read(node.number, wait_s=0.1)
        if len(set(last) & set(healthy) - {damaged}) >= KEPT_MIN:
            assert _serves(story, PATIENCE_S), "all voters of the last epoch run, and they do not serve"


def _live_through(story, voters, absence, formerly_healthy):
    """Start the voters, make a stable write, and stop them.  Returns those that have been healthy."""
    started = [name for name in voters if not (absence and absence.from_the_beginning and name == absence.voter)]
    for number in numbers(started):
        assert story.start(number)
    must_serve = len(set(started) & set(formerly_healthy)) >= KEPT_MIN
    has_served = _serves(story, PATIENCE_S if must_serve else MEETING_S)
    assert has_served or not must_serve, "enough voters run, and they do not serve"
    for node in story.running:
        story.back_up(node.number)
    if absence:
        story.stop(NAMES.index(absence.voter))
    assert story.write(story.running[0].number, stable=True) or not has_served
    for node in story.running:
        story.stop(node.number)
    return started if has_served else []


def _serves(story, within_s):
    """Wait until all running voters are healthy.  Return whether each then answers a quorum read."""
    for _ in range(round(within_s / 0.1)):
        story.look()
        if all(node.folder.healthy_in == story.epoch.number for node in story.running):
            return all(story.quorum_read(node.number) for node in story.running)
        story.sleep(0.1)
    return False


def test_the_scope_has_each_case_once():
    cases = all_cases()
    assert Case(("abcd", "abef", "acdb"), Absence("a", 2, False)).shape() in {case.shape() for case in cases}
    assert Case(("abcd", "cdfe", "cabd"), Absence("c", 2, False)) not in cases
    assert len(cases) == 2704


def test_voters_that_have_missed_an_epoch_wait_for_one_that_has_not():
    play(Case(("abcd", "abef", "acdb"), Absence("a", 2, from_the_beginning=False)))


@pytest.mark.parametrize("part", [0, *nightly(*range(1, PARTS))])
def test_no_change_of_voters_loses_a_stable_write(part):
    for case in all_cases()[part::PARTS]:
        try:
            play(case)
        except AssertionError as error:
            error.add_note(f"play({case})")
            raise
