"""Which requests without an ok answer miss a budget for latency."""

import pytest
from msgspec.structs import replace

from checkers import client_errors
from checkers.history import Complete, FaultEvent, Invoke, ObjectEntry
from checkers.linear.holds import WRITE as FENCED
from checkers.service import latency
from checkers.service.latency_budget import LatencyBudget
from harness.report.latency import percentiles_of, run_section
from harness.run.records.latencies import small_histogram, waits_by_window
from tests.checkers.histories import MS, evidence, header


class Requests:
    """One request of 2 ms in each 10 ms."""

    def __init__(self, type, **entry):
        self.header = replace(header(s="gset", faults=["f0"]), objects=[ObjectEntry("s", type, **entry)])
        self.events, self.at = [], 0

    def send(self, action, value=None, error=None, *, node=0, outcome="fail", overlaps=False):
        self.at += 0 if overlaps else 10 * MS
        op = len(self.events)
        fields = {"process": f"c{op}.0", "node": node, "object": "s", "action": action, "value": value}
        self.events.append(Invoke(op=op, t=self.at, intended=self.at, **fields))
        self.events.append(Complete(op=op, t=self.at + 2 * MS, outcome=outcome if error else "ok", error=error))

    def fault(self):
        self.at += 10 * MS
        self.events += [FaultEvent(fault="f0", stage=stage, t=self.at) for stage in ("injected", "lifted")]

    def evidence(self):
        return evidence(self.header, sorted(self.events, key=lambda event: event.t))

    def judge(self, **budget):
        options = latency.LatencyOptions(budgets=(LatencyBudget(**{"max_ms": 50, **budget}),))
        return latency.check(self.evidence(), options)


def in_rounds(type, *steps, **entry):
    """Each step is (action, value, error).  A value may be a function of the round."""
    requests = Requests(type, **entry)
    for number in range(100):
        for action, value, error in steps:
            requests.send(action, value(number) if callable(value) else value, error)
    return requests


WRITE = ("write", lambda number: number, None)
GOOD_CAS = ("cas", lambda number: [number, -number], None)
TAKE, GIVE = ("acquire", 1, None), ("release", 1, None)
CASES = {
    "a read is refused": ("gset", [("add", 1, None), ("read", None, "429")], "invalid"),
    "a dequeue is refused": ("queue", [("enqueue", 1, None), ("dequeue", None, "429")], "invalid"),
    "a cas meets another value": ("register", [WRITE, ("cas", [-1, -2], "no"), GOOD_CAS], "valid"),
    "each cas meets another value": ("register", [WRITE, ("cas", [-1, -2], "no")], "valid"),
    "a cas meets its value": ("register", [WRITE, (*GOOD_CAS[:2], "no"), GOOD_CAS], "invalid"),
    "a cas has no connection": ("register", [WRITE, ("cas", [-1, -2], client_errors.NO_CONNECTION)], "invalid"),
    "the adapter has no cas": ("register", [WRITE, (*GOOD_CAS[:2], "the adapter has no method cas")], "valid"),
    "a lock is held": ("lock", [TAKE, ("acquire", 2, "no"), ("release", 2, "no"), GIVE], "valid"),
    "a lock is free": ("lock", [TAKE, GIVE, ("acquire", 2, "no")], "invalid"),
    "the holder cannot release": ("lock", [TAKE, ("release", 1, "no"), GIVE], "invalid"),
    "a lease may have ended": ("lease", [TAKE, (FENCED, [1, 2], "no"), (FENCED, [1, 3], None), GIVE], "valid"),
    "a lease is free": ("lease", [TAKE, GIVE, ("acquire", 2, "no")], "invalid"),
    "a lease takes no write": ("lease", [TAKE, (FENCED, [1, 2], "no"), GIVE], "unknown"),
    "a transfer aborts alone": ("bank", [("transfer", {}, "no"), ("transfer", {}, None)], "unknown"),
    "each transfer aborts": ("bank", [("read", None, None), ("transfer", {}, "no")], "invalid"),
    "a large amount": ("gcounter", [("increment", 5, None), ("increment", 2**31, "no")], "valid"),
    "a small amount": ("gcounter", [("increment", 5, None), ("increment", 5, "no")], "invalid"),
}


@pytest.mark.parametrize("case", CASES)
def test_only_a_rightful_refusal_keeps_the_budget(case):
    type, steps, validity = CASES[case]
    assert in_rounds(type, *steps).judge().validity == validity


def test_transactions_may_abort_under_contention():
    requests = Requests("list-append")
    for _ in range(100):
        requests.send("txn", [])
        requests.send("txn", [], "conflict", overlaps=True)
    assert requests.judge().validity == "valid"


def test_a_store_that_refuses_each_cas_has_no_rightful_refusal():
    requests = in_rounds("register", WRITE, ("cas", [-1, -2], "no"))
    requests.send("cas", [99, -2], "no")
    assert requests.judge().figures["budgets"][0]["unserved"] == 101


@pytest.mark.parametrize(
    ("refused", "refusable", "validity"),
    [("book", ("book",), "valid"), ("book", ("cancel",), "invalid"), ("book", (), "unknown"), ("read", (), "invalid")],
)
def test_a_users_workload_says_what_may_be_refused(refused, refusable, validity):
    steps = ("book", 1, None), (refused, 1, "no"), ("read", None, None)
    assert in_rounds("seats", *steps, workload="mine:seats", refusable=refusable).judge().validity == validity


@pytest.mark.parametrize(("serving", "validity"), [({0}, "unknown"), ({0, 1}, "invalid")])
def test_nodes_that_refuse_may_be_followers_if_only_one_serves(serving, validity):
    requests = Requests("gset")
    for number in range(300):
        requests.send("add", number, None if number % 3 in serving else "not leader", node=number % 3)
    assert requests.judge().validity == validity


def test_a_late_start_asks_for_a_longer_warm_up():
    requests = Requests("gset")
    for number in range(300):
        requests.send("add", number, "no leader" if number < 50 else None)
    assert requests.judge().validity == "unknown" and "warm_up_s" in requests.judge().notes[0]
    assert requests.judge(warm_up_s=1).validity == "valid"


def test_a_time_out_within_the_budget_proves_nothing():
    requests = in_rounds("gset", ("add", 1, None))
    for _ in range(5):
        requests.send("add", 1, client_errors.TIME_OUT, outcome="info")
    assert requests.judge().validity == "unknown"


def test_the_explanation_and_the_report_count_what_was_not_served():
    requests = in_rounds("gset", ("add", 1, None), ("add", 1, None), ("read", None, "429"))
    assert '100 of 300 were not served, most often with "429"' in requests.judge().anomalies[0].message
    calm = percentiles_of(small_histogram(waits_by_window(requests.evidence())["calm"]))
    assert calm.requests == 300 and calm.ms["p50"] == pytest.approx(2, rel=0.01)
    assert "not served" in "".join(map(str, run_section(requests.evidence())))


@pytest.mark.parametrize("percentile", [50, 99])
@pytest.mark.parametrize(("refuses_until", "anomalies"), [(50, []), (600, ["slow-recovery"])])
def test_the_rate_must_return_after_a_fault(percentile, refuses_until, anomalies):
    requests = in_rounds("gset", ("add", 1, None))
    requests.fault()
    for number in range(600):
        requests.send("add", 1, "503" if number < refuses_until and number % 3 == 0 else None)
    found = requests.judge(percentile=percentile, recovers_within_s=1)
    assert [anomaly.name for anomaly in found.anomalies] == anomalies and found.validity != "unknown"
