"""Histories with time-outs that a plain search cannot decide.  The limit is in steps, so the tests repeat."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

import knhk
from checkers.linear.decide import decide, linearizable
from checkers.linear.model import Call
from checkers.linear.models import MODELS
from knhk_dev.bench.linearizable import with_timeouts
from knhk_dev.bench.own_models import OWN_MODELS


@pytest.fixture
def written(tmp_path):
    def write(*arguments, valid=True) -> Path:
        (path := tmp_path / "history.edn").write_text("".join(with_timeouts(*arguments, valid=valid)))
        return path

    return write


@pytest.mark.parametrize("model", ["mutex", "queue"])
@pytest.mark.parametrize("valid", [True, False])
def test_a_mutex_and_a_queue_need_no_step(written, model, valid):
    unsearchable = replace(MODELS[model](), step=None)
    assert knhk.check(written(model, 2000, 0, valid=valid), unsearchable).validity == ("valid" if valid else "invalid")


def test_an_undecided_register_with_repeated_values_asks_for_unique_ones():
    writes = [Call("write", number % 2, None, number, 100 + number, line=number) for number in range(8)]
    reads = [Call("read", None, number % 2, 20 + 2 * number, 21 + 2 * number, line=10 + number) for number in range(9)]
    found = linearizable([*writes, *reads], MODELS["register"](), steps_max=1)
    assert found.validity == "unknown" and "unique values" in found.notes[0]


def test_a_repeated_element_is_explained_by_its_own_calls(written):
    calls = knhk.check(written("queue", 2000, 0, valid=False), "queue").anomalies[0].data["calls"]
    assert [call["action"] for call in calls] == ["enqueue", "dequeue", "dequeue"]


def with_limited_steps(model, steps_max):
    steps = iter(range(steps_max))

    def step(state, call):
        assert next(steps, None) is not None
        return model.step(state, call)

    return replace(model, step=step)


@pytest.mark.parametrize("name", OWN_MODELS)
@pytest.mark.parametrize("seed", [5, 6, 7])
def test_a_valid_history_of_an_own_model_takes_few_steps(written, name, seed):
    model = with_limited_steps(OWN_MODELS[name], 50_000)
    assert knhk.check(written(name, 500, seed), model).validity == "valid"


@pytest.mark.parametrize("seed", [5, 6, 7])
def test_an_own_stack_is_decided_in_few_steps(tmp_path, seed):
    """The values repeat, so that no result tells its push."""
    text = "".join(with_timeouts("stack", 200, seed, valid=True))
    (path := tmp_path / "history.edn").write_text(re.sub(r":value \d*(\d)", r":value \1", text))
    assert knhk.check(path, with_limited_steps(OWN_MODELS["stack"], 200_000)).validity == "valid"


def test_an_invalid_history_of_an_own_model_is_not_searched_once_by_each_order(written):
    model = with_limited_steps(OWN_MODELS["stack"], 400_000)
    assert knhk.check(written("stack", 200, 2, valid=False), model, explain=False).validity == "invalid"


@pytest.mark.parametrize(("initial", "shown"), [(None, 1), (99, 2)])
def test_a_value_that_was_never_written_needs_no_search(initial, shown):
    calls = [*(Call("write", number // 2, None, 0, 1) for number in range(60)), Call("read", None, 99, 2, 3)]
    found = decide(calls, MODELS["register"](initial=initial), 0)
    assert found.valid is False and len(found.calls) == shown
