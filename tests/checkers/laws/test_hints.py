"""A failure that may come from the description of a type says what to change, and the changed type passes."""

import warnings
from unittest.mock import patch

import pytest
from hypothesis import Phase

from harness.api.laws import _advice
from knhk import LawBroken, Mesh, Replica, laws
from tests.checkers.laws.verdicts import few_short_runs


class Bag(Replica):
    """A correct set, from which each class below departs in one way."""

    def __init__(self, me):
        self.items = []

    def requests(self, fresh):
        return [("add", fresh)]

    def do(self, request):
        self.hear(request)
        return request

    def hear(self, message):
        if message[1] not in self.items:
            self.items.append(message[1])

    def value(self):
        return sorted(self.items)


class Unsorted(Bag):
    order = "causal"

    def value(self):
        return list(self.items)


class CountsDuplicates(Bag):
    def hear(self, message):
        self.items.append(message[1])


class NeedsItsCauses(Bag):
    def do(self, request):
        message = (*request, set(self.items))
        self.hear(message)
        return message

    def hear(self, message):
        if message[2] <= set(self.items):
            super().hear(message)


class Deaf(Bag):
    def do(self, request):
        super().hear(request)
        return request

    def hear(self, message):
        pass


@few_short_runs
@patch("checkers.laws.shrink.STEPS_MAX", 2000)
def notes_of(kind):
    with pytest.raises(LawBroken) as broken:
        laws(kind, steps=5, phases=[Phase.generate], derandomize=True)()
    return getattr(broken.value, "__notes__", [])


@pytest.mark.parametrize(
    ("kind", "advice", "change"),
    [
        (Unsorted, "sort", {"value": Bag.value}),
        (CountsDuplicates, "`once`", {"once": True}),
        (NeedsItsCauses, "`order`", {"order": "causal"}),
    ],
)
def test_the_change_that_a_hint_names_makes_the_type_pass(kind, advice, change):
    (note,) = notes_of(kind)
    assert advice in note
    with few_short_runs:
        laws(type("Changed", (kind,), change), max_examples=1, steps=5, derandomize=True)()


def test_a_plain_bug_gets_no_hint():
    assert notes_of(Deaf) == []


def test_a_script_warns_of_a_step_that_the_order_rules_out():
    a, b = Mesh(type("Causal", (Bag,), {"order": "causal"}), 2)
    first, second = a.do(("add", 1)), a.do(("add", 2))
    with pytest.warns(UserWarning, match="rules out this step"):
        b.hear(second)
    with warnings.catch_warnings(action="error"):
        b.hear(first)


def test_the_warning_about_too_few_runs_has_the_time_for_all():
    assert "seconds=250" in _advice(0.12, 30)
