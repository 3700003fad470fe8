"""An anomaly names the failed write whose value was read."""

import pytest

import knhk


def call(f, value, answer=None, outcome="ok"):
    return [
        {"process": 0, "type": "invoke", "f": f, "value": value},
        {"process": 0, "type": outcome, "f": f, "value": value if answer is None else answer},
    ]


@pytest.mark.parametrize(
    ("model", "first", "write", "read"),
    [
        ("register", ("write", 1), ("write", 2), ("read", None, 2)),
        ("register", ("write", ["x", 1]), ("write", ["x", 2]), ("read", ["x", None], ["x", 2])),
        ("cas-register", ("write", 1), ("cas", [1, 2]), ("cas", [2, 3])),
        ("multi-register", ("txn", [["w", 0, 1]]), ("txn", [["w", 0, 2]]), ("txn", [["r", 0, None]], [["r", 0, 2]])),
        ("kv", ("put", "a"), ("put", "b"), ("get", None, "b")),
        ("queue", ("dequeue", None), ("enqueue", 2), ("dequeue", None, 2)),
        ("set-full", ("add", 1), ("add", 2), ("read", None, [1, 2])),
    ],
)
def test_the_failed_write_is_named_and_a_time_out_is_valid(model, first, write, read):
    found = knhk.check(call(*first) + call(*write, outcome="fail") + call(*read), model)
    assert f"whose {write[0]} failed in line 4" in found.anomalies[0].message and 4 in found.anomalies[0].events
    assert knhk.check(call(*first) + call(*write, outcome="info") + call(*read), model).validity == "valid"


def test_a_stale_read_is_not_blamed_on_an_older_failure():
    events = call("write", 1, outcome="fail") + call("write", 1) + call("write", 2) + call("read", None, 1)
    assert "failed" not in knhk.check(events, "register").anomalies[0].message
