"""The long runs find what needs many replicas or many updates, and a failure comes as a short script."""

from itertools import count

import pytest
from hypothesis.database import DirectoryBasedExampleDatabase

from checkers.laws.runs import run_search, short_runs
from checkers.laws.search import Search, options_of
from knhk import LawBroken, Replica, laws
from tests.checkers.laws import deep_bugs
from tests.checkers.laws.deep_bugs import CORRECT, WRONG, Counter
from tests.further_cases import nightly

USUAL = {"max_examples": 100, "derandomize": True}
"""The default of Hypothesis.  These tests are about that default, so the nightly run has no use for them."""


def failure_of(kind, **arguments):
    with pytest.raises(LawBroken) as broken:
        laws(kind, **USUAL | arguments)()
    return broken.value


def repeat(broken, kind):
    _, *lines = str(broken).splitlines()
    exec("\n".join(line.strip() for line in lines), {kind.__name__: kind})


def tally_of(kind, *, replicas=3, steps=20, examples=10):
    search = Search(kind, options_of(None, replicas, steps, USUAL | {"max_examples": examples}))
    run_search(search)
    return search.tally


@pytest.mark.parametrize(
    "kind",
    [deep_bugs.PrunesToFourWriters, *nightly(*(kind for kind in WRONG if kind is not deep_bugs.PrunesToFourWriters))],
)
def test_a_deep_bug_is_found_and_its_script_fails_again(kind):
    assert short_runs(kind) > 100
    broken = failure_of(kind)
    with pytest.raises(LawBroken) as again:
        repeat(broken, kind)
    assert str(again.value) == str(broken)


@pytest.mark.parametrize("kind", [CORRECT[0], *nightly(*CORRECT[1:])])
def test_the_correct_variant_passes_long_runs(kind):
    tally = tally_of(kind, examples=25)
    assert tally.longest > 200
    assert tally.writers == 5


@pytest.mark.parametrize(
    ("kind", "requests", "replicas"),
    [
        (deep_bugs.PrunesToFourWriters, 5, 5),
        *nightly((deep_bugs.EpochInThreeBits, 8, 2), (deep_bugs.ComparesCountsAsText, 11, 2)),
    ],
)
def test_the_script_has_only_the_requests_and_replicas_that_the_bug_needs(kind, requests, replicas):
    script = failure_of(kind).script
    assert sum(step.method == "do" for step in script.steps) <= requests
    assert script.size == replicas


@pytest.mark.smoke
def test_equal_steps_are_written_as_a_loop():
    class CountsToFifteen(Counter):
        def tell(self):
            return {writer: min(number, 15) for writer, number in self.counts.items()}

    lines = str(failure_of(CountsToFifteen)).splitlines()
    assert len(lines) == 6
    assert "for _ in range(16): " in lines[3]


def test_an_error_in_requests_is_in_the_script():
    class FailsAtSeven(Counter):
        def requests(self, fresh):
            if self.value() == 7:
                raise IndexError
            return super().requests(fresh)

    broken = failure_of(FailsAtSeven)
    with pytest.raises(LawBroken, match="requests raised IndexError"):
        repeat(broken, FailsAtSeven)


def test_a_failure_that_does_not_come_again_is_still_reported():
    calls = count()

    class WrongOnce(Counter):
        def value(self):
            is_wrong = super().value() > 5 and next(calls) == 0
            return -1 if is_wrong else super().value()

    broken = failure_of(WrongOnce)
    assert "shows -1" in str(broken)
    assert "did not fail again" in broken.__notes__[0]


def test_a_seeded_search_makes_the_same_runs():
    assert tally_of(Counter, examples=3) == tally_of(Counter, examples=3)


def test_less_than_the_default_is_a_limit():
    class Small(Counter):
        def do(self, request):
            assert self.me < 2 and self.value() < 8
            super().do(request)

    assert tally_of(Small, replicas=2, steps=8).writers == 2


def test_the_database_brings_a_failure_of_a_long_run_back(tmp_path):

    kept = {"database": DirectoryBasedExampleDatabase(tmp_path), "derandomize": False}
    first = failure_of(deep_bugs.EpochInThreeBits, **kept)
    assert str(failure_of(deep_bugs.EpochInThreeBits, **kept, max_examples=1)) == str(first)


def test_the_first_error_of_a_long_run_is_not_hidden_by_those_that_follow_from_it():
    class Panics(Replica):
        has_panicked = False

        def __init__(self, me):
            super().__init__(me)
            self.items = set()

        def requests(self, fresh):
            return [("add", fresh)]

        def do(self, request):
            if Panics.has_panicked:
                raise RuntimeError("the lock is poisoned")
            Panics.has_panicked = len(self.items) > 30
            assert not Panics.has_panicked, "the first error"
            self.items.add(request[1])
            return request[1]

        def hear(self, message):
            self.items.add(message)

        def value(self):
            return set(self.items)

    with pytest.raises(LawBroken, match="the first error"):
        laws(Panics, database=None, derandomize=True)()
