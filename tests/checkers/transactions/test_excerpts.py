"""The excerpts of large components give the verdict that the whole components give."""

import pytest

from checkers.transactions import excerpts
from checkers.transactions.isolation import ONLY_EXCERPTS, isolated
from checkers.transactions.models import WORKLOADS
from knhk_dev.bench.causal_histories import with_stale_read
from knhk_dev.bench.transaction_histories import LEVELS, simulate


def judged(events, workload, model):
    return isolated([(line, *event) for line, event in enumerate(events, 1)], workload, model)


@pytest.mark.parametrize("workload", WORKLOADS)
@pytest.mark.parametrize("model", ["read-committed", "snapshot-isolation", "strict-serializable"])
def test_the_verdict_is_that_of_the_whole_search(workload, model, monkeypatch):
    histories = [list(simulate(level, 60, seed, workload=workload)) for level in LEVELS for seed in range(2)]
    whole = [judged(events, workload, model) for events in histories]
    monkeypatch.setattr(excerpts, "LARGE", 1)
    monkeypatch.setattr(excerpts, "NEIGHBOURS", 3)
    for events, expected in zip(histories, whole, strict=True):
        found = judged(events, workload, model)
        assert found.validity == expected.validity
        assert set(found.figures["rules_out"]) <= set(expected.figures["rules_out"])


def test_one_stale_read_is_named_as_by_the_whole_search(monkeypatch):
    events = list(with_stale_read(simulate("strict", 400)))
    whole = judged(events, "list-append", "strict-serializable")
    monkeypatch.setattr(excerpts, "LARGE", 100)
    monkeypatch.setattr(excerpts, "NEIGHBOURS", 10)
    found = judged(events, "list-append", "strict-serializable")
    assert found.anomalies[0].name == whole.anomalies[0].name and len(events) in found.anomalies[0].events
    assert ONLY_EXCERPTS in found.notes and ONLY_EXCERPTS not in whole.notes
