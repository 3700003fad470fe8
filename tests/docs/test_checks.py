"""docs/specification/checks.md, tests/planted_bugs/checks.toml and the mesh's code name the same checks."""

import pytest

from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.support.places import ROOT
from knhk_dev.mutants import read_bugs
from tests.planted_bugs._checks import CHECKS, FORMS, planted_source

PAGE = ROOT / "docs" / "specification" / "checks.md"
HARMFUL = {name: check for name, check in CHECKS.items() if "shows" in check}


def test_the_page_has_each_check_with_its_campaign_and_anomaly():
    lines = [line for line in PAGE.read_text(encoding="utf-8").splitlines() if line.startswith("| `")]
    rows = [[cell.strip(" `") for cell in line.strip("|").split("|")] for line in lines]
    assert [row[0] for row in rows] == list(CHECKS)
    with_verdict = {row[0]: row[2:] for row in rows if len(row) == 4}
    assert with_verdict == {name: [check["shows"], check["finds"]] for name, check in HARMFUL.items()}


def test_each_harmful_check_gives_two_bugs_that_the_opening_of_a_sweep_tries():
    bugs = {bug.name: bug for bug in read_bugs(ROOT / "tests" / "planted_bugs")}
    for name, check in HARMFUL.items():
        assert [bugs[f"{name}_{form}"].finds for form in FORMS] == [check["finds"]] * 2
    for campaign in {check["shows"] for check in HARMFUL.values()}:
        assert read_campaign(bundled()[campaign]).fit.opening


@pytest.mark.parametrize("name", CHECKS)
def test_each_check_is_still_in_the_mesh(name):
    source = planted_source(CHECKS[name])
    assert source.count("_applies(") == 1
    compile(source, name, "exec")
