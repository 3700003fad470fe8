"""A run whose nodes have names says no "node 2": not in its verdict, its explanation or its page."""

import re
from pathlib import Path

from msgspec.structs import replace

from faults.roles import Role
from harness.explain.render import verdict_lines
from harness.explain.show import explanation
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.plan import encode_plan
from harness.report.run_page import run_page
from harness.report.stored import read_run
from harness.run.execution import execute
from harness.run.records.store import RunDirectory
from harness.subjects.subject import read_subject

HASTY = Path(__file__).parents[3] / "docs/examples/gossip-log/hasty.toml"
ROLE = Role(name="log", nodes=(0, 1, 2, 3))


def test_no_text_of_a_failed_run_has_the_number_of_a_node(tmp_path):
    subject = read_subject(HASTY)
    plan = plan_for(read_campaign(bundled()["power-cuts"]), 0, RunTarget("sim", subject), source="own")
    assert b"names" not in encode_plan(replace(plan, roles=(ROLE,)))

    named = replace(plan, roles=(replace(ROLE, names=("north", "east", "west", "south")),))
    run = execute(named, subject=subject, directory=RunDirectory.in_store(tmp_path, named.campaign, 0))
    assert run.verdict.validity == "invalid"
    texts = [
        "\n".join(verdict_lines(run.verdict)),
        "\n".join(explanation(run.history, run.verdict)),
        run_page(read_run(run.path)),
    ]
    for text in texts:
        assert re.search("north|east|west|south", text)
        assert re.findall(r".{0,40}\b(?:nodes?|groups) \[?\d.{0,20}", text) == []
