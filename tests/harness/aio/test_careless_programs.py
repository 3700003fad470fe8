"""Bugs that only a machine like Linux shows: an unsynced directory, a failed sync, a misused monotonic clock."""

from pathlib import Path

import pytest

import knhk
from harness.fit.fit import RunTarget, plan_for
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from tests.harness.aio.programs_here import a_program

SOURCE = Path(__file__).with_name("careless_set.py").read_text()
OUTAGES = [{"fault": "kill", "nodes": [0], "disk": "lose-unsynced", "start_s": at, "duration_s": 0.1} for at in (1, 2)]
BLACKOUTS = [{**OUTAGES[0], "start_s": tenths / 10} for tenths in range(3, 30, 3)]
ERRORS = [
    {"fault": "disk", "nodes": [0], "error": "full", "start_s": 0.3, "duration_s": 1},
    {"fault": "disk", "nodes": [0], "error": "io", "start_s": 1.5, "duration_s": 1},
    {"fault": "kill", "nodes": [0], "start_s": 2.6, "duration_s": 0.1},
]
SCENES = {
    "no-directory-sync": (1, BLACKOUTS, False),
    "retries-sync": (1, ERRORS, True),
    "ignores-sync": (1, ERRORS, True),
    "stored-clock": (2, OUTAGES, False),
    "clock-of-peer": (2, [], False),
}


@pytest.mark.smoke
@pytest.mark.parametrize("bug", SCENES)
def test_the_bug_loses_a_write_and_the_correct_program_does_not(tmp_path, bug):
    nodes, faults, journal = SCENES[bug]
    tables = {"cluster": {"nodes": nodes, "deadline_s": 3}, "load": {"duration_s": 3}, "faults": faults}
    campaign = knhk.campaign("x", workloads=[{"type": "gset", "rate": 15}], **tables)
    found = {}
    for planted in (bug, ""):
        options = f'options = {{ bug = "{planted}", journal = {int(journal)} }}'
        subject = read_subject(a_program(tmp_path, SOURCE, toml=options))
        plan = plan_for(campaign, 0, RunTarget(subject=subject), source="x")
        verdict = execute(plan, subject=subject, repeat=False).verdict
        found[planted] = verdict.validity, "lost-write" in {one.name for r in verdict.results for one in r.anomalies}
    assert found == {bug: ("invalid", True), "": ("valid", False)}
