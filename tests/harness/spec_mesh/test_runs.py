"""A node with its own protocol gets all three verdicts, and each defect breaks the claim that it is about."""

import json
import sys
from pathlib import Path

import pytest

from harness.cli.parser import main
from tests.harness.lockstep.odd_subject import needs_virtual_time

NODE = Path(__file__).with_name("node.py")
SUBJECT = """
name = "small-mesh"
command = {command}
types = ["gset"]
transports = ["quic"]
takes = ["objects"]
durable = false
tolerates = ["byzantine"]
offers = ["lies"]

[quorum]

[ticks]
{phase} = 60000
"""


@pytest.fixture
def run(tmp_path, capsys, without_shrinking):
    def run(campaign, *words, backend="local", phase="gossip"):
        """Return the exit status and the output."""
        file = tmp_path / "subject.toml"
        command = json.dumps([sys.executable, str(NODE), "{config}", *words])
        file.write_text(SUBJECT.format(command=command, phase=phase))
        store = str(tmp_path / "store")
        status = main(["run", campaign, "--subject", str(file), "--backend", backend, "--store", store])
        return status, capsys.readouterr().out

    return run


@pytest.mark.real_nodes
def test_the_correct_node_passes_the_acceptance_test_with_samples_from_its_spans(run, tmp_path):
    status, output = run("acceptance", "spans")
    assert status == 0 or (status == 2 and "no idle CPU" in output), output
    verdict = json.loads(next(tmp_path.glob("store/**/verdict.json")).read_text())
    figures = {result["checker"]: result["figures"] for result in verdict["results"]}
    assert "convergence" in figures and figures["read_only"]["writes_without_quorum"] > 0
    assert sum(row["samples"] for row in figures["ticks"]["rows"] if row["phase"] == "gossip") >= 20


@pytest.mark.real_nodes
@pytest.mark.parametrize(
    ("defect", "campaign", "anomaly"),
    [
        ("unchecked", "opening-wrong-key", "phantom"),
        ("slow", "ticks", "too-slow"),
        pytest.param("unchecked", "opening-signer", "phantom", marks=pytest.mark.nightly),
        pytest.param("window", "quorum-sides", "write-without-quorum", marks=pytest.mark.nightly),
    ],
)
def test_a_defect_is_red_on_real_nodes(run, defect, campaign, anomaly, without_excuses):
    status, output = run(campaign, defect)
    assert status == 1 and f"{anomaly}: " in output, output


@pytest.mark.real_nodes
@pytest.mark.nightly
def test_a_phase_that_the_node_does_not_log_is_unknown(run):
    status, output = run("ticks", phase="round")
    assert status == 2 and "no samples of round; the names that were seen: gossip" in output, output


@needs_virtual_time
def test_the_same_file_serves_the_simulator(run):
    status, output = run("quorum-sides", "self", backend="sim")
    assert status == 1 and "refused-with-quorum: " in output, output
