"""Histories with time-outs that a plain search cannot decide.  The limit is in steps, so the tests repeat."""

from dataclasses import replace
from pathlib import Path

import pytest

import knhk
from checkers.linear.decide import decide
from checkers.linear.model import Call
from checkers.linear.models import MODELS
from harness.dev.bench.linearizable import with_timeouts
from harness.dev.bench.own_models import STACK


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


def test_a_repeated_element_is_explained_by_its_own_calls(written):
    calls = knhk.check(written("queue", 2000, 0, valid=False), "queue").anomalies[0].data["calls"]
    assert [call["action"] for call in calls] == ["enqueue", "dequeue", "dequeue"]


@pytest.mark.parametrize("seed", [5, 6, 7])
def test_an_own_stack_is_decided_in_few_steps(written, seed):
    steps = iter(range(200_000))

    def step(stack, call):
        assert next(steps, None) is not None
        return STACK.step(stack, call)

    assert knhk.check(written("stack", 200, seed), replace(STACK, step=step)).validity == "valid"


@pytest.mark.parametrize(("initial", "shown"), [(None, 1), (99, 2)])
def test_a_value_that_was_never_written_needs_no_search(initial, shown):
    calls = [*(Call("write", number // 2, None, 0, 1) for number in range(60)), Call("read", None, 99, 2, 3)]
    found = decide(calls, MODELS["register"](initial=initial), 0)
    assert found.valid is False and len(found.calls) == shown
