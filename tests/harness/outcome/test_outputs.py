"""The terminal, JUnit, summary.md, the report and the exit code show the rows of `conclude`, and nothing else."""

import re
from html import unescape
from xml.etree import ElementTree

from hypothesis import given, settings
from hypothesis import strategies as st

from harness.outcome.attacks import WRONG_KEY
from harness.outcome.conclusion import conclude
from harness.outcome.junit import write_junit
from harness.outcome.ledger import ExpectedClaim, Ledger
from harness.outcome.outcome import Judged
from harness.report.index_page import index_page
from harness.report.job_summary import markdown
from harness.report.overview import Collector
from harness.search.distributed.search_record import SearchRecord, write_record
from harness.search.scheduling.shard import UNSHARDED
from harness.search.summary.ending import ending_lines
from harness.search.summary.results import SweepTotals
from harness.subjects.claims import BYZANTINE, SPECIFIED_TICKS, TICK_BUDGETS
from tests.harness.outcome.outcomes import ledger_with, run

NAMES = ("durability", "<b>skew</b> | *", BYZANTINE, TICK_BUDGETS)
names = st.lists(st.sampled_from(NAMES), unique=True)
backends = st.sampled_from(["sim", "local"])
valid_runs = st.builds(
    run,
    claims_tested=names,
    backend=backends,
    attacks=st.sampled_from([["twins"], ["twins", WRONG_KEY]]),
    figures=st.sampled_from([{}, {"specification_exceeded_by": 0.9}, {"specification_exceeded_by": 436.0}]),
    claims_beyond_backend=st.sampled_from([{}, {}, {"durability": "native code writes a & b"}]),
)
failed_runs = st.builds(
    run, st.just("invalid"), claims_broken=st.lists(st.sampled_from(NAMES), min_size=1, unique=True), backend=backends
)
claims = st.builds(
    ExpectedClaim,
    says=st.just("it holds"),
    optional=st.booleans(),
    given_up=st.sampled_from([False, False, False, True]),
    obstacle=st.sampled_from(["", "", "no disks"]),
    is_owed=st.booleans(),
    if_untestable=st.just("write `unclaimed`"),
)


@st.composite
def ledgers(draw):
    ledger = Ledger(claims=draw(st.dictionaries(st.sampled_from(NAMES), claims)), must_test_claims=draw(st.booleans()))
    for result in draw(st.lists(valid_runs, min_size=1, max_size=4)) + draw(st.lists(failed_runs, max_size=1)):
        ledger.add(Judged("short", result))
    return ledger


def in_terminal(ledger):
    lines = ending_lines(SweepTotals(ledger), [], store=None, verbose=False)
    rows = (re.fullmatch(r"  (held|broken|not tested|not claimed) +(.+?)  +(.*)", line) for line in lines)
    return [(row[2], row[1], row[3]) for row in rows if row]


def in_junit(path):
    cases = ElementTree.parse(path).findall(".//testcase[@classname='store.claims']")
    return [(case.get("name"), *case.get("status").split(": ", 1)) for case in cases]


def in_summary(text):
    rows = re.findall(r"(?m)^\| (.+?) \| \S (held|broken|not tested|not claimed) \| (.*) \|$", text)
    return [tuple(re.sub(r"\\(.)", r"\1", cell) for cell in row) for row in rows]


def in_report(page):
    rows = re.findall(r"<tr><td>([^<]+)</td><td><span[^>]*>\S ([a-z ]+)</span></td><td>([^<]*)</td>", page)
    return [tuple(map(unescape, row)) for row in rows]


@settings(max_examples=60)
@given(ledgers())
def test_each_output_has_the_same_rows(tmp_path_factory, ledger):
    store = tmp_path_factory.mktemp("outputs")
    conclusion = conclude(ledger)
    write_record(store, SearchRecord(subject="store", store="", shard=UNSHARDED, has_ended=True, ledger=ledger))
    write_junit(store / "junit.xml", ledger, subject="store", seconds=1)
    overview = Collector(store).overview()

    rows = [(row.name, row.state, row.evidence) for row in conclusion.claims]
    assert in_terminal(ledger) == rows
    assert in_junit(store / "junit.xml") == rows
    assert in_summary(markdown(overview)) == rows
    assert in_report(index_page(overview)) == rows

    states = {row.state for row in conclusion.claims if row.counts}
    has_failed = "broken" in states or ledger.failed_runs
    assert conclusion.exit_code == (1 if has_failed else 2 if "not tested" in states else 0)
    marks = {"broken": ["failure"], "not tested": ["error"]}
    cases = ElementTree.parse(store / "junit.xml").findall(".//testcase[@classname='store.claims']")
    for row, case in zip(conclusion.claims, cases, strict=True):
        expected = [] if row.state == "held" else marks[row.state] if row.counts else ["skipped"]
        assert [mark.tag for mark in case] == expected


def rows_after(*runs, **claims):
    expected = {name.replace("_", " "): ExpectedClaim(says="", **fields) for name, fields in claims.items()}
    conclusion = conclude(ledger_with(*(Judged("short", one) for one in runs), claims=expected, must_test_claims=True))
    return conclusion.result, {row.name: row for row in conclusion.claims}


def test_the_missed_specification_is_a_row_of_its_own_with_its_greatest_factor_and_fails_nothing():
    runs = (run(claims_tested=[TICK_BUDGETS], figures={"specification_exceeded_by": by}) for by in (436.0, 0.9, 2.0))
    result, rows = rows_after(*runs, tick_budgets={})
    assert (result, rows[TICK_BUDGETS].state, rows[SPECIFIED_TICKS].state) == ("passed", "held", "broken")
    assert "expected failure" in rows[SPECIFIED_TICKS].evidence and "436 times" in rows[SPECIFIED_TICKS].evidence


def test_byzantine_holds_only_if_signatures_were_attacked():
    twins, with_key = (run(claims_tested=[BYZANTINE], attacks=attacks) for attacks in (["twins"], [WRONG_KEY]))

    def states(*runs, **further):
        result, rows = rows_after(*runs, byzantine={}, **further)
        return result, {name: row.state for name, row in rows.items()}

    assert states(twins, with_key) == ("passed", {BYZANTINE: "held"})
    assert states(twins) == ("unknown", {"byzantine: twins": "held", BYZANTINE: "not tested"})
    given_up = states(twins, signatures={"given_up": True})
    assert given_up == ("passed", {"byzantine: twins": "held", "signatures": "not claimed"})
