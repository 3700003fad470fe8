"""What `init` writes for CI agrees with docs/guides/ci.md and with our own workflows.

test_ci_jobs.py runs the jobs.
"""

import re
import subprocess
import time
from collections import Counter

import pytest
import yaml

from docs.commit_jobs import JOBS
from harness.cli.init import WORKFLOW
from harness.cli.parser import build_parser, main
from harness.support.places import ROOT
from tests.docs.ci_machines import GITHUB_MATRIX, GITHUB_NIGHTLY, GITHUB_PAGES


def test_the_nightly_workflow_is_the_one_that_init_writes(tmp_path):
    assert main(["init", str(tmp_path)]) == 0
    written = yaml.safe_load((tmp_path / WORKFLOW).read_text())
    shown = yaml.safe_load(GITHUB_NIGHTLY)
    assert shown["jobs"] == written["jobs"]
    assert shown["env"] | {"KNHK_SOURCE": ""} == written["env"] | {"KNHK_SOURCE": ""}


@pytest.mark.parametrize(
    ("subject", "compose_file", "images"),
    [
        ('compose = "compose.yaml"', "a/compose.yaml", ""),
        ('compose = ["../compose.yaml", "b #c.yaml"]', "compose.yaml:a/b #c.yaml", ""),
        ('image = "etcd:3.5"', "", "etcd:3.5"),
        ("image = 1", "", ""),
        ("[not TOML", "", ""),
    ],
)
def test_the_workflow_names_the_images_of_the_subject(tmp_path, subject, compose_file, images):
    (tmp_path / "pyproject.toml").write_text('[tool.knhk]\nsubject = "a/subject.toml"')
    (tmp_path / "a").mkdir()
    (tmp_path / "a/subject.toml").write_text(subject)
    assert main(["init", str(tmp_path)]) == 0
    variables = yaml.safe_load((tmp_path / WORKFLOW).read_text())["env"]
    assert (variables["COMPOSE_FILE"], variables["KNHK_IMAGES"]) == (compose_file, images)


def test_the_job_for_pages_is_our_own():
    ours = yaml.safe_load((ROOT / ".github/workflows/nightly.yml").read_text())["jobs"]
    copied = yaml.safe_load(GITHUB_NIGHTLY + GITHUB_PAGES)["jobs"]
    assert copied["pages"] == ours["pages"] | {"needs": "nightly"}
    assert "upload-pages-artifact" in copied["nightly"]["steps"][-1]["uses"]


def test_each_action_has_one_version_everywhere():
    ours = [file.read_text() for file in (ROOT / ".github").rglob("*.yml")]
    text = "".join([*(job.workflow for job in JOBS.values()), GITHUB_NIGHTLY, GITHUB_PAGES, GITHUB_MATRIX, *ours])
    versions = Counter(action for action, _ in set(re.findall(r"uses: (actions/[\w-]+)\S*@(\S+)", text)))
    assert set(versions.values()) == {1}, versions


def test_our_own_night_takes_its_first_seed_from_the_clock():
    script = 'make() { echo "$1" "${2#ARGS=}"; }; source .ci/commands; stage_long-nightly'
    before = int(time.time())
    command = subprocess.run(["bash", "-ec", script], cwd=ROOT, capture_output=True, text=True, check=True).stdout
    options = build_parser().parse_args(command.split())
    assert options.seconds == 5 * 3600
    assert before <= options.seed / 1000 <= time.time()
