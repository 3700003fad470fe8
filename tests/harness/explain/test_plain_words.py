"""The terminal and the pages say in the field's words what plans and verdicts store as keys."""

from pathlib import Path
from random import Random

import pytest
from msgspec.structs import replace

from checkers.service.causes import cause
from checkers.service.crashes import Unhandled
from checkers.verdict import Anomaly, Verdict, result
from checkers.words import short
from faults.kinds.link import NUMBERS, LinkSpec
from harness.cli.parser import build_parser, main
from harness.explain.program_log import traceback_lines
from harness.explain.render import is_repeated
from harness.explain.schedule import fingerprint, folded
from harness.fit.fit import SIMULATOR, RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.report.write import write_report
from harness.search.seeds.seed import SeedResult
from harness.search.summary.coverage import Coverage
from harness.subjects.adapter.exceptions import traceback_of
from harness.subjects.subject import read_subject
from harness.support.named import describe

EXAMPLES = Path(__file__).resolve().parents[3] / "docs" / "examples"
SMALL = """
name = "small"
shows = "x"
load = { duration_s = 1 }
workloads = [{ type = "gset", rate = 0.5 }]
faults = [
    { fault = "kill", disk = "lose-unsynced", nodes = [0], start_s = 0.2, duration_s = 0.1 },
    { fault = "partition", shape = "halves", start_s = 0.4, duration_s = 0.1 },
]
"""


def lost(name, *elements):
    return [Anomaly(name, "", [], {"object": "s", "element": element}) for element in elements]


def test_a_link_fault_has_units_and_no_keys():
    _, what = LinkSpec(latency_ms=150, late=0.02).draw(["eu"] * 3, Random(0))
    assert what == "150 ms latency, 2% late frames on every link"
    assert "_" not in LinkSpec(**dict.fromkeys(NUMBERS, 0.5)).draw(["eu"] * 3, Random(0))[1]


def test_values_have_the_constants_of_the_history():
    assert short([None, True, {"None": False}, "it's None"]) == """[null, true, {'None': false}, "it's None"]"""


def test_a_failure_names_power_loss_and_partition_but_its_fingerprint_stays(tmp_path):
    (tmp_path / "small.toml").write_text(SMALL)
    plan = plan_for(read_campaign(tmp_path / "small.toml"), 0, SIMULATOR, source="small")
    plan = replace(plan, operations=())
    stored = fingerprint(plan, Verdict("invalid", [result("durability", lost("lost-write", 1))]))
    assert "kill" in stored and "cut" in stored
    assert "power loss" in folded(stored, [plan]) and "kill" not in folded(stored, [plan])
    assert "partition" in folded(stored) and "cut" not in folded(stored)


@pytest.mark.parametrize(("elements", "repeated"), [([1], True), ([1, 2], True), ([3], False), ([1, 2, 3], False)])
def test_lost_is_merged_only_if_it_names_no_other_element(elements, repeated):
    results = [result("durability", lost("lost-write", 1, 2)), result("set_full", lost("lost", *elements))]
    assert is_repeated(Verdict("invalid", results), "lost") == repeated


def test_a_first_run_says_in_one_line_what_applies(tmp_path, capsys):
    command = ["run", "baseline", "--subject", str(EXAMPLES / "gossip-log" / "subject.toml"), "--store", str(tmp_path)]
    assert main(command) == 0
    text = capsys.readouterr().out
    assert text.count("scope: ") == 1 and "visibility" in text and "fitted:" not in text and "not offer" not in text
    assert main([*command, "--verbose"]) == 0
    text = capsys.readouterr().out
    assert "fitted: no budgets" in text and "visibility was left out: gossip-log does not offer visibility" in text


def test_a_fitted_campaign_names_its_claim():
    where = RunTarget("sim", read_subject(EXAMPLES / "async-set" / "subject.toml"))
    shows = plan_for(read_campaign(bundled()["halves"]), 0, where, source="halves").shows
    assert "each gset converges to the result of its acknowledged writes" in shows


def test_many_skips_are_counted_and_the_report_has_their_reasons(tmp_path):
    skipped = {f"campaign-{number}": f"reason {min(number, 4)}" for number in range(12)}
    impossible = {"kill": None, "toxic": "no ports", "upgrade": "no version"}
    coverage = Coverage({"mine"}, {"sim": {"ran": 1}}, skipped=skipped, impossible=impossible, kinds_planned={"kill"})
    assert coverage.lines(verbose=False)[2:] == [
        "not tested: 12 campaigns that cannot apply here, 1 kind of fault that had no effect; --verbose names them"
    ]
    coverage.skipped["broken"] = "could not run"
    assert "could not run: broken" in coverage.lines(verbose=False)
    coverage.store(tmp_path)
    page = write_report(tmp_path).read_text()
    assert all(line in page for line in coverage.details()) and "reason 4" in page


@pytest.mark.parametrize("time", ["2m", "120", "120s"])
def test_shrink_takes_a_time_with_or_without_a_unit(time):
    assert build_parser().parse_args(["shrink", "run", "--for", time]).budget_s == 120


def fail(depth, make_cause):
    if depth:
        fail(depth - 1, make_cause)
    try:
        {}["term"]
    except KeyError as error:
        raise RuntimeError("no state") from make_cause(error)


def test_a_traceback_keeps_its_cause_and_the_crash_its_fingerprint():
    errors = []
    for make_cause in (lambda error: error, lambda _: None):
        with pytest.raises(RuntimeError) as raised:
            fail(8, make_cause)
        errors.append(raised.value)
    chained, plain = errors
    lines = traceback_lines(Unhandled("", "a task", "", traceback_of(chained), True, 0, [0]))
    assert '{}["term"]' in lines[1] and "KeyError: 'term'; this caused:" in lines[2]
    assert lines[-1].endswith("RuntimeError: no state") and "KeyError" not in "".join(traceback_of(plain))
    assert "caused by KeyError: 'term' at test_plain_words.py" in describe(chained)
    assert cause(describe(chained)) == cause(describe(plain))


def test_a_summary_names_an_action_only_if_no_run_has_tested_it():
    without = SeedResult(0, "valid", True, [], 1.0, 1.0, [], untested_actions=["cas"])
    coverage, other = Coverage(), Coverage()
    coverage.add("halves", SIMULATOR, without)
    other.add("halves", SIMULATOR, without)
    coverage.merge(other)
    assert "actions not tested: cas: none succeeded" in coverage.lines()
    coverage.add("halves", SIMULATOR, replace(without, untested_actions=[]))
    assert not any("cas" in line for line in coverage.lines() if line.startswith("actions"))
