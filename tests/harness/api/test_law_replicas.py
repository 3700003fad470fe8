"""A class behind a program gets the same runs as in this process, although the search does not wait for each answer."""

import sys

import pytest

from checkers.laws.dice import Dice
from checkers.laws.search import Search, options_of
from checkers.laws.swarm import batch
from harness.api.law_program import Program, Running
from knhk import LawBroken
from tests.checkers.laws.test_steps import OneChair, SavedAndTold, Scores
from tests.checkers.laws.test_sync import Acknowledged, OneByOne
from tests.checkers.laws.verdicts import name_of
from tests.further_cases import nightly


class RaisesAtTheTenthMessage(SavedAndTold):
    heard = 0

    def hear(self, message):
        self.heard += 1
        if self.heard == 10:
            raise ValueError("too many")
        super().hear(message)


class InAnyOrder(Scores):
    order = "any"


def program_of(kind):
    return Program([sys.executable, "class_program.py", kind.__module__, kind.__name__])


def tally_of_a_batch(kind, sends_messages=True):
    search = Search(kind, options_of(None, 3, 20, {}), sends_messages=sends_messages)
    for run in batch(search, Dice(1), 1):
        run()
    return search.tally.steps, search.tally.kinds, search.tally.effective


@pytest.mark.parametrize("kind", [SavedAndTold, Acknowledged, *nightly(OneChair, Scores, OneByOne)], ids=name_of)
def test_a_program_gets_the_steps_of_its_class(kind):
    sends_messages = kind not in (OneByOne, Acknowledged)
    with Running(program_of(kind)) as remote:
        assert tally_of_a_batch(remote, sends_messages) == tally_of_a_batch(kind, sends_messages)


@pytest.mark.parametrize("kind", [RaisesAtTheTenthMessage, InAnyOrder], ids=name_of)
def test_a_script_ends_at_the_step_that_failed(kind):
    with pytest.raises(LawBroken) as here:
        tally_of_a_batch(kind)
    with Running(program_of(kind)) as remote, pytest.raises(LawBroken) as there:
        tally_of_a_batch(remote)
    assert [step[:3] for step in there.value.script.steps] == [step[:3] for step in here.value.script.steps]
    assert here.value.script.steps[-1].method == "hear"
