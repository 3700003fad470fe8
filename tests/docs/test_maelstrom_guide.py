"""The start that `init` writes for a Maelstrom program works, and so do the manual's files."""

import json
import re
import shlex
import sys

import pytest

import knhk
from harness.backends.simulator.lockstep.kernel.probe import why_impossible
from harness.cli.parser import main
from harness.diagnose.check_subject import adapter
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import campaign_obstacles
from harness.plan.campaign import read_campaign
from harness.subjects.subject import read_subject
from tests.docs.test_examples import blocks

pytestmark = pytest.mark.skipif(bool(why_impossible()), reason=f"{why_impossible()}")

SHORT_PARTITION = """
name = "short"
shows = "A value that meets a partition arrives after it."
cluster = { nodes = 2, deadline_s = 1 }
load = { duration_s = 0.5 }
workloads = [{ type = "gset", rate = 20, reads = 0.5 }]
faults = [{ fault = "partition", shape = "halves", start_s = 0.1 }]
"""


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert main(["init", "--template", "maelstrom"]) == 0
    subject = tmp_path / "subject.toml"
    assert blocks("tutorials/maelstrom.md", "toml")[0] in subject.read_text()
    subject.write_text(subject.read_text().replace("python3", sys.executable))
    return tmp_path


def test_check_subject_asks_for_no_restart_and_no_disk(project, monkeypatch, capsys):
    monkeypatch.setattr(adapter, "LOAD_S", 0.4)
    assert main(["check-subject", "--nodes", "2"]) == 0
    steps = [line[8:30].strip() for line in capsys.readouterr().out.splitlines() if line.startswith("ok  ")]
    assert steps == ["start", "broadcast", "read", "pace", "a run without faults"]


def test_check_subject_names_the_command_that_explains_a_failure(project, monkeypatch, capsys):
    monkeypatch.setattr(adapter, "LOAD_S", 0.4)
    node = project / "node.py"
    node.write_text(node.read_text().replace("messages=sorted(self.values)", "messages=[]"))
    assert main(["check-subject", "--nodes", "2", "--json"]) == 1
    printed = capsys.readouterr()
    assert "FAILED  a run without faults" in printed.err
    probes = [json.loads(line).get("probe") for line in printed.out.splitlines()]
    assert probes == ["start", "add", "read", "no faults", None]
    command = shlex.split(printed.err.partition("explain the run: ")[2])
    assert command[:2] == ["knhk", "show"]
    main(command[1:])
    assert "lost-write" in capsys.readouterr().out


@pytest.mark.parametrize(("retry", "validity"), [(True, "valid"), (False, "invalid")])
def test_the_node_survives_a_partition_only_by_its_retries(project, retry, validity):
    node = project / "node.py"
    node.write_text(node.read_text().replace("RETRY = True", f"RETRY = {retry}"))
    (project / "short.toml").write_text(SHORT_PARTITION)
    assert knhk.run(project / "short.toml", subject=project / "subject.toml").verdict.validity == validity


def test_a_failure_is_told_in_maelstroms_words_with_the_lost_message(project, capsys):
    node = project / "node.py"
    node.write_text(node.read_text().replace("RETRY = True", "RETRY = False"))
    (project / "short.toml").write_text(SHORT_PARTITION)
    assert main(["run", "short.toml"]) == 1
    of_run = capsys.readouterr().out
    main(["show"])
    for output in (of_run, capsys.readouterr().out):
        sender, value = re.search(r"node (\d): broadcast (\d+): done", output).groups()
        assert f"lost message from node {sender} to node {1 - int(sender)}: gossip values=[{value}]" in output
        assert "gset0" not in output


def test_the_campaign_of_the_start_suits_another_workload(project):
    file = project / "subject.toml"
    file.write_text(file.read_text().replace('"broadcast"', '"unique-ids"'))
    where = RunTarget("sim", read_subject(file))
    campaign = read_campaign(project / "campaigns/my-campaign.toml")
    assert campaign_obstacles(campaign, where, source="guide") == []
    assert {op.action for op in plan_for(campaign, 0, where, source="guide").operations} == {"generate"}
