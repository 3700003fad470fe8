"""The laws pass only if their runs have tested something, and they say what that was."""

from itertools import count

import pytest

from checkers.laws.runs import run_search
from checkers.laws.search import Clock, Search, options_of
from knhk import LawBroken, Replica, Untested, laws


class Greatest(Replica):
    """A correct register that keeps the greatest number."""

    greatest = 0

    def requests(self, fresh):
        return [("raise", fresh + 1)]

    def do(self, request):
        self.hear(request[1])
        return request[1]

    def hear(self, message):
        self.greatest = max(self.greatest, message)

    def value(self):
        return self.greatest


class ReadsAnotherField(Greatest):
    def value(self):
        return getattr(self, "largest", 0)


class OffersNothing(Greatest):
    def requests(self, fresh):
        return []


class OneWriter(Greatest):
    def requests(self, fresh):
        return super().requests(fresh) if self.me == 0 else []


class MeansAnything(Greatest):
    @staticmethod
    def meaning(seen):
        return ...


@pytest.mark.parametrize(
    ("kind", "cause"),
    [
        (ReadsAnotherField, "no request ever changed a value"),
        (OffersNothing, "no request was offered"),
        (OneWriter, "no two updates were concurrent"),
        (MeansAnything, "the meaning judged no value"),
    ],
)
def test_runs_that_test_nothing_do_not_pass(kind, cause):
    with pytest.raises(Untested, match=f"of {kind.__name__} tested nothing: {cause}"):
        laws(kind, max_examples=1)()


def test_messages_that_change_nothing_break_the_law():
    class Deaf(Greatest):
        def do(self, request):
            super().do(request)
            return 0

    with pytest.raises(LawBroken, match="b shows 0, but a showed 1"):
        laws(Deaf)()


def test_a_type_may_run_out_of_requests(capsys):
    class UpToTwo(Greatest):
        def requests(self, fresh):
            return [("raise", self.greatest + 1)] if self.greatest < 2 else []

    assert laws(UpToTwo, max_examples=3)() is None  # pytest warns of a test that returns something
    assert capsys.readouterr().out.startswith("UpToTwo kept the laws")


def test_an_action_without_any_effect_is_named(capsys):
    class WithReset(Greatest):
        def requests(self, fresh):
            return [("raise", fresh + 1), ("reset", 0)]

    laws(WithReset, max_examples=1)()
    assert capsys.readouterr().out.splitlines()[0].endswith("no value was changed by: reset")


@pytest.mark.parametrize("updates", [1, 7, 30])
def test_a_type_that_cannot_be_tested_ends_the_search_at_once(updates):
    refusals = []

    class Unreachable(Greatest):
        def do(self, request):
            if request[1] >= updates:
                refusals.append(request)
                raise Untested("the library has gone")
            return super().do(request)

    with pytest.raises(Untested, match="the library has gone"):
        laws(Unreachable, derandomize=True)()
    assert len(refusals) == 1


def searched(*, step_s, limit_s, use_all=False, examples=100):
    """Search with a clock that only the type's requests move."""
    requests = count()
    now_s = 0.0

    class Slow(Greatest):
        def do(self, request):
            nonlocal now_s
            now_s = next(requests) * step_s
            return super().do(request)

    shares = []
    clock = Clock(lambda: now_s, limit_s, use_all, lambda share, _: shares.append(share))
    search = Search(Slow, options_of(None, 3, 20, {"max_examples": examples, "derandomize": True}), clock)
    run_search(search)
    return search, now_s, shares


def test_a_slow_type_ends_in_time_and_still_gets_long_runs():
    search, took_s, _ = searched(step_s=0.02, limit_s=30)
    assert search.was_cut_short
    assert 30 <= took_s < 33
    assert search.tally.longest > 60


def test_seconds_are_used_up_and_progress_is_shown():
    usual, usual_s, _ = searched(step_s=0.01, limit_s=1_000, examples=2)
    longer, took_s, shares = searched(step_s=0.01, limit_s=2 * usual_s, use_all=True, examples=2)
    assert not usual.was_cut_short
    assert took_s >= 2 * usual_s
    assert longer.tally.steps > usual.tally.steps
    assert shares == sorted(shares) and shares[-1] >= 1


@pytest.mark.parametrize(
    "wrong", [{"seconds": 0}, {"seconds": "10m"}, {"replicas": 1}, {"replicas": 26}, {"steps": 0}, {"meaning": "set"}]
)
def test_a_wrong_argument_is_refused_before_the_test(wrong):
    with pytest.raises(ValueError, match=f"{next(iter(wrong))} is .*; it must be"):
        laws(Greatest, **wrong)
