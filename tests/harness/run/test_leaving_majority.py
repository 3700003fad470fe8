"""A bundled campaign must not take the majority away for good from a subject that needs one."""

import pytest

from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.subjects.subject import read_subject


@pytest.mark.parametrize(
    ("claim", "nodes", "reason"),
    [
        ("register", 3, "store needs a majority, and 2 of 3 nodes would leave for good"),
        ("register", 5, ""),
        ("gset", 3, ""),
    ],
)
def test_two_nodes_may_leave_only_if_a_majority_stays_or_none_is_needed(tmp_path, claim, nodes, reason):
    (tmp_path / "adapter.py").write_text("def command(node): ...\nclass Client: ...\n")
    file = tmp_path / "subject.toml"
    file.write_text(f'name = "store"\nadapter = "adapter.py"\ntypes = ["{claim}"]\nnodes = {nodes}\n')
    plan = plan_for(read_campaign(bundled()["leaves"]), 0, RunTarget("local", read_subject(file)), source="leaves")
    assert plan.unsuited == reason
