"""The store on Zab is valid, and the swarms find its bugs although it has binary messages and no `leader()`."""

import shutil

import pytest

import knhk
from harness.support.places import ROOT
from tests.further_cases import nightly

EXAMPLE = ROOT / "docs/examples/zab"
SEEDS = 12


def verdicts(campaign, directory, bug=""):
    shutil.copytree(EXAMPLE, directory, dirs_exist_ok=True)
    subject = directory / "subject.toml"
    if bug:
        subject.write_text(f'{subject.read_text()}options = {{ bug = "{bug}" }}\n')
    for seed in range(SEEDS):
        yield knhk.run(campaign, seed=seed, subject=subject, store=directory / "store").verdict.validity


@pytest.mark.parametrize("campaign", ["swarm-single-node", *nightly("swarm-ambush", "swarm-lag", "swarm-crashes")])
def test_the_correct_store_is_valid(campaign, tmp_path):
    assert next(verdicts(campaign, tmp_path)) == "valid"


@pytest.mark.parametrize(
    ("bug", "campaign"),
    [
        ("torn-tail-kept", "swarm-single-node"),
        *nightly(("no-truncation", "swarm-ambush"), ("diff-across-gap", "swarm-lag")),
    ],
)
def test_a_swarm_finds_the_bug(bug, campaign, tmp_path):
    assert "invalid" in verdicts(campaign, tmp_path, bug)
