"""What `init` writes for CI agrees with docs/guides/ci.md and with our own workflows.

test_ci_jobs.py runs the jobs.
"""

import re
import subprocess
import time
from collections import Counter

import pytest
import yaml

from harness.cli.parser import build_parser, main
from harness.support.places import ROOT
from tests.docs.ci_machines import GITHUB_MATRIX, GITHUB_PAGES


@pytest.fixture(scope="module")
def written(tmp_path_factory):
    """The workflows for each commit and for each night."""
    project = tmp_path_factory.mktemp("project")
    assert main(["init", str(project)]) == 0
    return [(project / ".github/workflows" / name).read_text() for name in ("knhk.yml", "knhk-nightly.yml")]


def test_the_job_for_pages_is_our_own(written):
    ours = yaml.safe_load((ROOT / ".github/workflows/nightly.yml").read_text())["jobs"]
    copied = yaml.safe_load(written[1] + GITHUB_PAGES)["jobs"]
    assert copied["pages"] == ours["pages"] | {"needs": "nightly"}
    assert "upload-pages-artifact" in copied["nightly"]["steps"][-1]["uses"]


def test_each_action_has_one_version_everywhere(written):
    ours = [file.read_text() for file in (ROOT / ".github").rglob("*.yml")]
    text = "".join([*written, GITHUB_PAGES, GITHUB_MATRIX, *ours])
    versions = Counter(action for action, _ in set(re.findall(r"uses: (actions/[\w-]+)\S*@(\S+)", text)))
    assert set(versions.values()) == {1}, versions


def test_our_own_night_takes_its_first_seed_from_the_clock():
    script = 'make() { echo "$1" "${2#ARGS=}"; }; source .ci/commands; stage_long-nightly'
    before = int(time.time())
    command = subprocess.run(["bash", "-ec", script], cwd=ROOT, capture_output=True, text=True, check=True).stdout
    options = build_parser().parse_args(command.split())
    assert options.seconds == 5 * 3600
    assert before <= options.seed / 1000 <= time.time()
