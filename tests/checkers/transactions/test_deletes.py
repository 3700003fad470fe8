"""A delete writes null, so a read of null has several possible sources."""

from random import Random

import pytest

import knhk
from checkers.linear.models import MODELS
from checkers.transactions import deletes
from knhk_dev.bench.transaction_histories import simulate
from tests.checkers.jepsen.coarse_histories import KINDS, history, is_linearizable


def with_nulls(events, every):
    """Each so many values become null, in the writes and in the reads.  That keeps a valid history valid."""
    return [
        {
            **event,
            "value": [
                [f, key, None if value is None or value % every == 0 else value] for f, key, value in event["value"]
            ],
        }
        for event in events
    ]


def one_by_one(*operations):
    return [
        {"process": process, "type": kind, "f": f, "value": None if (f, kind) == ("read", "invoke") else value}
        for process, (f, value) in enumerate(operations)
        for kind in ("invoke", "ok")
    ]


DELETE, READS_NULL = ("write", None), ("read", None)


@pytest.mark.parametrize(
    ("operations", "validity"),
    [
        ([("write", 1), DELETE, READS_NULL], "valid"),
        ([("write", 1), DELETE, ("read", 1)], "invalid"),
        ([READS_NULL, DELETE, ("write", 1), DELETE, READS_NULL, ("write", 2), ("read", 2)], "valid"),
        ([DELETE, ("write", 1), DELETE, ("write", 2), READS_NULL], "invalid"),
        ([("write", 1), READS_NULL, DELETE], "invalid"),
    ],
)
def test_a_null_needs_a_delete_or_the_first_value_as_its_source(operations, validity):
    assert knhk.check(one_by_one(*operations), "rw-register").validity == validity


def test_a_stale_null_breaks_only_the_models_that_no_source_keeps():
    events = one_by_one(DELETE, ("write", 1), READS_NULL)
    found = knhk.check(events, "rw-register")
    assert "the null in line 6 has several possible sources" in found.notes[0]
    assert "strict-serializable" in found.figures["rules_out"] and "serializable" not in found.figures["rules_out"]
    assert knhk.check(events, "rw-register", consistency_models="serializable").validity == "valid"


def test_with_another_first_value_only_a_delete_explains_a_null():
    assert knhk.check(one_by_one(("read", 0), DELETE, READS_NULL), "rw-register", initial=0).validity == "valid"
    assert knhk.check(one_by_one(READS_NULL, DELETE), "rw-register", initial=0).validity == "invalid"


def test_the_verdict_is_that_of_a_search_of_all_orders():
    verdicts = set()
    for seed in range(100):
        events = with_nulls(history(KINDS["rw-register"], Random(seed), flaw=0.4), 2)
        verdict = knhk.check(events, "rw-register", by_time=True).validity
        if verdict != "unknown":
            assert (verdict == "valid") == is_linearizable(events, MODELS["multi-register"]()), seed
        verdicts.add(verdict)
    assert verdicts >= {"valid", "invalid"}


def simulated(level):
    run = simulate(level, 300, workload="rw-register")
    return with_nulls([{"process": process, "type": kind, "value": steps} for process, kind, steps in run], 5)


@pytest.mark.parametrize(("level", "validity"), [("strict", "valid"), ("committed", "invalid")])
def test_a_longer_history_is_decided(level, validity):
    assert knhk.check(simulated(level), "rw-register").validity == validity


def test_a_search_that_reaches_its_limit_is_unknown_and_says_what_to_do(monkeypatch):
    monkeypatch.setattr(deletes, "CHECKS_MAX", 3)
    found = knhk.check(one_by_one(DELETE, ("write", 1), READS_NULL), "rw-register")
    assert found.validity == "unknown" and "line 6; let each delete write a value of its own" in found.notes[0]


def test_a_history_that_cannot_be_read_twice_is_refused_with_the_true_reason():
    with pytest.raises(knhk.BadInput, match=r"line 4: writes null to key .* a file or a list"):
        knhk.check(iter(one_by_one(("write", 1), DELETE, READS_NULL)), "rw-register")
