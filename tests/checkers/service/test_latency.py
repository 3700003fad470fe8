"""Budgets for percentiles of the clients' waits."""

import pytest
from hdrh.histogram import HdrHistogram
from msgspec import UNSET
from msgspec.structs import replace

from checkers.history import Complete, FaultEvent, Invoke, NetworkEntry, NodeEvent, Phase
from checkers.service import latency
from checkers.service.latency import LatencyBudget
from checkers.service.waits import STOOD_STILL
from harness.run.records.histograms import latency_log
from tests.checkers.histories import MS, Book, evidence, header
from tests.harness.run.led_runs import planned, result_of, run


def waited(*groups, book=None):
    """Each group is (count, milliseconds, outcome)."""
    book = book or Book(header(s="gset", faults=["f0"]))
    for count, ms, outcome in groups:
        for _ in range(count):
            op = book.begin("add", 0, "s", book.at, intended=book.at)
            book.pass_ms(ms)
            book.end(op, outcome)
    return book


def judged(book, recovery_s=0, **budget):
    return book.judge("latency", budgets=[{"max_ms": 50, "percentile": 90, **budget}], recovery_s=recovery_s)


@pytest.mark.parametrize(
    ("groups", "validity"),
    [
        ([(9, 1, "ok"), (1, 99, "ok")], "valid"),
        ([(9, 1, "ok"), (2, 99, "ok")], "invalid"),
        ([(9, 1, "ok")], "unknown"),
        ([(10, 1, "ok"), (2, 99, "info")], "invalid"),
        ([(10, 1, "ok"), (2, 20, "info")], "invalid"),
        ([(10, 1, "ok"), (1, 1, "fail")], "valid"),
        ([(10, 1, "ok"), (2, 1, "fail")], "invalid"),
        ([(99, 1, "fail"), (2, 99, "ok")], "invalid"),
        ([(99, 1, "fail")], "invalid"),
    ],
)
def test_only_ok_answers_count_as_quick(groups, validity):
    assert judged(waited(*groups)).validity == validity


def test_a_budget_has_a_window_and_an_action():
    book = waited((10, 1, "ok"))
    book.fault("f0", "injected")
    waited((10, 99, "ok"), book=book).fault("f0", "lifted")
    assert judged(book).validity == "valid" and judged(book, window="faulted").validity == "invalid"
    assert judged(book, action="read").validity == "unknown"
    waited((5, 99, "ok"), book=book)
    assert judged(book).validity == "invalid" and judged(book, recovery_s=1).validity == "valid"


@pytest.mark.parametrize(("share", "validity"), [(1, "unknown"), (0.2, "invalid")])
def test_outside_load_excuses_only_the_waits_in_its_time(share, validity):
    book = waited((10, 99, "ok"))
    data = {"for_ns": int(book.at * share)}
    book.events.append(NodeEvent(node=0, name="starved", monotonic=book.at, wall=0, t=book.at, data=data))
    assert judged(book).validity == validity


@pytest.mark.parametrize("timeout_ms", [1000, 4700])
def test_one_stall_is_not_hidden_by_the_client_that_waits_for_it(timeout_ms):
    plan = planned(
        load={"duration_s": 5, "operation_timeout_ms": timeout_ms},
        workloads=[{"type": "gset", "clients": 1, "rate": 60}],
        checks=[{"name": "latency", "options": {"budgets": [{"percentile": 90, "max_ms": 50}]}}],
    )
    assert run(plan).verdict.validity == "valid"
    stalled = run(plan, "Stalls")
    assert result_of(stalled, "latency").anomalies[0].name == "slow-answers"
    lines = {line.split(",")[0]: line.split(",")[-1] for line in latency_log(stalled.history).splitlines()}
    longest = HdrHistogram.decode(lines["Tag=add.calm.unanswered"]).get_max_value()
    assert longest == pytest.approx(timeout_ms * 1e6, rel=0.01)


class Load:
    """Requests with exact times in milliseconds.  Each has a client of its own, unless one is named."""

    def __init__(self, *, load_ms=10_000, backend="none", latency_ms=0):
        self.header = replace(header(s="gset", faults=["f0", "f1"]), backend=backend, network=NetworkEntry(latency_ms))
        self.load_ms, self.planned, self.events = load_ms, [], []

    def plan(self, due, client, closed=False):
        planned = {"at_ns": int(due * MS), "node": 0, "action": "add", "object": "s", "client": client}
        self.planned.append({"id": len(self.planned), "closed": closed, **planned})
        return len(self.planned) - 1

    def send(self, due, ms, *, sent=None, client=None, took=None, closed=False):
        client, sent = client or f"c{len(self.planned)}", due if sent is None else sent
        op = self.plan(due, client, closed)
        times = {"t": int(sent * MS), "intended": int(due * MS)}
        self.events.append(Invoke(op=op, process=f"{client}.0", node=0, object="s", action="add", value=op, **times))
        took_ns = UNSET if took is None else int(took * MS)
        self.events.append(Complete(op=op, t=int((sent + ms) * MS), outcome="ok", took_ns=took_ns))
        return sent + ms

    def steady(self, latency, *, begin=0, end=None):
        """100 requests per second.  `latency` gives the milliseconds for each time."""
        for due in range(begin, end or self.load_ms, 10):
            self.send(due, latency(due))
        return self

    def one_client(self, latency, *, closed=False):
        free = 0
        for due in range(0, self.load_ms, 10):
            sent = max(due, free)
            if sent < self.load_ms:
                free = self.send(sent if closed else due, latency(sent), sent=sent, client="c", closed=closed)
            else:
                self.plan(due, "c", closed)
        return self

    def fault(self, begin, end, id="f0"):
        self.events += [FaultEvent(fault=id, stage="injected", t=begin * MS)]
        self.events += [FaultEvent(fault=id, stage="lifted", t=end * MS)]
        return self

    def stand_still(self, begin, end):
        data = {"for_ns": (end - begin) * MS}
        self.events.append(NodeEvent(node=0, name=STOOD_STILL, monotonic=end * MS, wall=0, t=end * MS, data=data))
        return self

    def starve(self, begin, end):
        data = {"for_ns": (end - begin) * MS}
        self.events.append(NodeEvent(node=0, name="starved", monotonic=end * MS, wall=0, t=end * MS, data=data))
        return self

    def judge(self, claimed=False, **budget):
        plan = {"load_ns": self.load_ms * MS, "operation_timeout_ns": 5000 * MS, "operations": self.planned}
        events = sorted([*self.events, Phase(phase="heal", t=self.load_ms * MS)], key=lambda event: event.t)
        options = latency.LatencyOptions(budgets=(LatencyBudget(**{"max_ms": 50, **budget}),), claimed=claimed)
        return latency.check(evidence(replace(self.header, plan=plan), events), options)


def slow_between(begin, end, ms=200):
    return lambda due: ms if begin <= due < end else 2


def names(result):
    return [anomaly.name for anomaly in result.anomalies]


def test_requests_that_never_began_behind_a_stall_at_the_end_are_slow():
    found = Load().one_client(slow_between(6000, 6010, ms=4500)).judge()
    assert names(found) == ["slow-answers"] and found.anomalies[0].data["slow"] == 400
    assert Load().one_client(slow_between(9980, 9990, ms=40)).judge().validity == "valid"


def test_a_request_that_an_idle_client_never_sent_does_not_count():
    load = Load().steady(lambda due: 2, end=5000)
    for due in range(5000, 10_000, 10):
        load.plan(due, "idle")
    assert load.judge().figures["budgets"][0]["requests"] == 500


def test_a_closed_load_is_corrected_as_by_hdrhistogram():
    stall = slow_between(2000, 2010, ms=800)
    load = Load(load_ms=5000).one_client(stall, closed=True)
    corrected = HdrHistogram(1, 3600 * 10**9, 3)
    for due in range(0, 5000, 10):
        corrected.record_corrected_value(stall(due) * MS, 10 * MS)
    found = load.judge()
    assert names(found) == ["slow-answers"]
    assert found.figures["budgets"][0]["requests"] == corrected.get_total_count()
    assert found.figures["budgets"][0]["ms"] == corrected.get_value_at_percentile(99) / MS
    assert Load().one_client(lambda due: 20, closed=True).judge().validity == "valid"


def test_a_closed_client_that_had_only_slow_answers_omits_requests_at_the_pace_of_the_others():
    load = Load(load_ms=5000).one_client(lambda due: 2, closed=True)
    for due in range(0, 5000, 10):
        load.send(due, 1250, client="stuck", closed=True) if due % 1250 == 0 else load.plan(due, "stuck", closed=True)
    assert names(load.judge()) == ["slow-answers"]


def test_a_client_that_cannot_send_the_rate_is_named_and_not_the_subject():
    found = Load().one_client(lambda due: 20).judge()
    assert found.validity == "unknown" and "`clients`" in found.notes[0]
    one_slow_answer = Load().one_client(lambda due: 60 if due == 0 else 20)
    assert one_slow_answer.judge().validity == "unknown"
    assert names(Load().one_client(lambda due: 60).judge()) == ["slow-answers"]


@pytest.mark.parametrize("delay", [{"ms": 4, "sent": 200}, {"ms": 200, "took": 4}])
def test_the_harness_s_own_delays_are_measured_and_do_not_count(delay):
    load = Load().steady(lambda due: 4, begin=1000)
    for _ in range(30):
        load.send(0, **delay)
    found = load.judge()
    assert found.validity == "valid" and found.figures["own_delay_max_ms"] in (196, 200)
    assert found.figures["budgets"][0]["ms"] == pytest.approx(4, rel=0.01)


def test_a_harness_that_does_not_keep_the_rate_has_not_tested_the_budget():
    load = Load()
    for due in range(0, 5000, 10):
        load.send(due, 4, sent=2 * due)
    found = load.judge()
    assert (found.validity, found.load) == ("unknown", "outside")


def test_a_standstill_of_the_harness_excuses_only_its_own_length():
    def stalled():
        return Load().steady(lambda due: 1300 - due if 1000 <= due < 1300 else 2)

    assert stalled().judge().validity == "invalid"
    assert stalled().stand_still(1000, 1300).judge().load == "outside"
    assert stalled().stand_still(1000, 1040).judge().validity == "invalid"


def test_a_warm_up_does_not_count():
    load = Load().steady(slow_between(0, 2000))
    assert load.judge(warm_up_s=2).validity == "valid" and load.judge(warm_up_s=1).validity == "invalid"


@pytest.mark.parametrize(
    ("normal_at", "anomalies"), [(3500, []), (5500, ["slow-recovery"]), (10_000, ["slow-recovery"])]
)
def test_latency_must_be_normal_again_in_time(normal_at, anomalies):
    found = Load().steady(slow_between(1000, normal_at)).fault(1000, 2000).judge(recovers_within_s=2)
    assert names(found) == anomalies and found.validity != "unknown"
    assert found.figures["budgets"][0]["recovery_s"] == pytest.approx((normal_at - 2010) / 1000)


@pytest.mark.parametrize(
    ("normal_at", "starved", "is_excused"),
    [
        (5000, (2000, 3500), True),
        (5000, (2000, 2500), False),
        (10_000, (2000, 2500), False),
        (10_000, (2000, 9000), True),
    ],
)
def test_a_full_machine_excuses_a_late_recovery_only_if_it_explains_it(normal_at, starved, is_excused):
    load = Load().steady(slow_between(1000, normal_at)).fault(1000, 2000).starve(*starved)
    found = load.judge(recovers_within_s=2)
    assert found.validity == ("unknown" if is_excused else "invalid")


def test_a_rare_slow_request_is_no_late_recovery():
    load = Load().steady(lambda due: 200 if 1000 <= due < 2500 or due in (7000, 9000) else 2).fault(1000, 2000)
    found = load.judge(recovers_within_s=1)
    assert found.validity == "valid" and found.figures["budgets"][0]["recovery_s"] < 0.5


def test_each_fault_has_its_own_recovery():
    load = Load().steady(slow_between(5000, 8500)).fault(1000, 2000).fault(5000, 6000, "f1")
    assert "6.0 s" in load.judge(recovers_within_s=2).anomalies[0].message


def test_a_recovery_is_not_tested_without_a_fault_or_without_load_after_it():
    assert Load().steady(lambda due: 2).judge(recovers_within_s=2).validity == "unknown"
    late_fault = Load().steady(slow_between(8000, 10_000)).fault(8000, 9000)
    assert late_fault.judge(recovers_within_s=2).validity == "unknown"


def test_a_subject_that_was_never_quick_has_slow_answers_and_no_slow_recovery():
    assert names(Load().steady(lambda due: 200).fault(3000, 4000).judge(recovers_within_s=2)) == ["slow-answers"]


@pytest.mark.parametrize(("one_in", "validity"), [(70, "valid"), (20, "invalid")])
def test_a_claimed_budget_must_be_missed_clearly_in_a_run_with_faults(one_in, validity):
    def load():
        return Load().steady(lambda due: 200 if due // 10 % one_in == 7 else 2)

    assert load().fault(1000, 1100).judge(claimed=True).validity == validity
    assert load().fault(1000, 1100).judge().validity == load().judge(claimed=True).validity == "invalid"


def test_the_result_says_what_it_has_not_measured():
    assert not Load().steady(lambda due: 2).judge().remarks
    assert [remark.note for remark in Load(backend="sim").steady(lambda due: 2).judge().remarks] == [latency.ONLY_WAITS]
    assert "network" in Load(latency_ms=200).steady(lambda due: 2).judge().remarks[0].note
    assert not Load(latency_ms=20).steady(lambda due: 42).judge().remarks


def test_a_budget_for_an_action_that_nobody_sends_names_the_actions():
    assert "the load has add" in Load().steady(lambda due: 2).judge(action="ad").notes[0]
