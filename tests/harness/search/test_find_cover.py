"""`keep --accept` covers the anomalies of the accepted run under each fault that shows them, and no second bug."""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from harness.fit.fit import plan_for
from harness.plan.campaign import read_campaign
from harness.plan.check import check_plan
from harness.project import bundled
from harness.run.target import where_to
from harness.search.known_bugs.corpus_entry import read_entry
from harness.search.known_bugs.cover import Cover, fault_kinds_in, with_only_kinds
from harness.support.errors import EXIT_INVALID, EXIT_VALID
from tests.harness.search.test_known_failures import project as project

EXAMPLES = Path(__file__).parents[3] / "docs/examples"


def the_cover() -> Cover:
    (file,) = Path("corpus").iterdir()
    return read_entry(file).covers


def test_a_bug_without_faults_does_not_cover_one_that_needs_a_restart(project):
    Path("power.toml").rename("campaigns/power.toml")
    project.build("twice", "forgets")
    assert project.knhk("run", "pause") == EXIT_INVALID
    assert project.knhk("keep", "--accept", "Later.") == EXIT_VALID
    assert [symptom.anomaly for symptom in the_cover().symptoms] == ["set_full/duplicate"]
    assert project.knhk("sweep", "power", "--seeds", "1") == EXIT_INVALID


def test_a_stored_cover_counts_only_for_the_anomalies_of_its_own_schedule(project):
    """Version 0.8.0 has also stored the anomalies of other runs."""
    file = project.keep("kill", "twice", options=["--accept", "Later."])
    entry = json.loads(file.read_text())
    entry["covers"]["symptoms"] += [{"anomaly": "durability/lost-write"}, {"anomaly": "set_full/lost"}]
    file.write_text(json.dumps(entry))
    assert project.sweep() == EXIT_VALID and "lost-write" not in project.output
    project.build("twice", "forgets")
    assert project.knhk("sweep", "kill.toml", "--seeds", "1") == EXIT_INVALID and "lost-write" in project.output


@pytest.mark.parametrize(("example", "campaign"), [("naive-gset", "anything"), ("async-set", "small-frames")])
def test_a_plan_can_still_run_without_the_faults_that_its_cluster_was_set_up_for(example, campaign):
    where = where_to("sim", EXAMPLES / example / "subject.toml")
    plan = plan_for(read_campaign(bundled()[campaign]), 1000, where, source=campaign)
    calm = with_only_kinds(plan, ())
    check_plan(calm, campaign)
    assert calm.cluster != plan.cluster and not fault_kinds_in(calm)


def knhk(*arguments: str) -> int:
    """Run in a new process, because other tests import the example's modules from another folder."""
    return subprocess.run([sys.executable, "-m", "harness", *arguments], check=False).returncode


@pytest.fixture
def cover_of(tmp_path, monkeypatch):
    def accept(example: str, subject: str) -> Cover:
        monkeypatch.chdir(shutil.copytree(EXAMPLES / example, tmp_path / example))
        Path("pyproject.toml").write_text(f'[tool.knhk]\nsubject = "{subject}"\n')
        assert knhk("run", "opening-single-node", "--seed", "0") == EXIT_INVALID
        assert knhk("keep", "--accept", "Later.") == EXIT_VALID
        return the_cover()

    return accept


def test_a_lost_write_of_a_set_does_not_cover_that_of_a_counter(cover_of):
    anomalies = {symptom.anomaly for symptom in cover_of("gossip-log", "hasty.toml").symptoms}
    assert ("durability/lost-write" in anomalies) != ("counter/out-of-bounds" in anomalies)


def test_a_fault_that_needs_more_steps_than_the_smallest_schedule_has_is_covered(cover_of):
    kinds = cover_of("queue", "no-sync.toml").kinds
    assert "failed sync" in kinds and "kill" not in kinds
