"""No model passes a transaction whose completion has other steps than its invocation."""

import pytest

import knhk
from harness.support.errors import BadInput

ASKED = [["w", "x", 5], ["r", "y", None]]


def validity(model, answer):
    events = [
        {"process": 0, "type": kind, "f": "txn", "value": value} for kind, value in (("invoke", ASKED), ("ok", answer))
    ]
    try:
        return knhk.check(events, model).validity
    except BadInput as error:
        assert "2" in str(error)  # the number of the completion
        return "refused"


@pytest.mark.parametrize("model", ["multi-register", "rw-register"])
@pytest.mark.parametrize(
    "answer",
    [ASKED[:1], [], ASKED[::-1], [*ASKED, ["w", "z", 1]], [["w", "z", 5], ASKED[1]], [["w", "x", 6], ASKED[1]]],
    ids=["drops a step", "has none", "reorders", "adds one", "another key", "another value"],
)
def test_a_completion_has_each_step(model, answer):
    assert validity(model, answer) in ("invalid", "refused")
    assert validity(model, ASKED) not in ("invalid", "refused")
