"""The jobs of docs/ci.md call commands that exist, and keep the files that these commands write."""

import shlex
from pathlib import Path

import yaml

from harness.cli.init import WORKFLOW
from harness.cli.parser import build_parser, main
from tests.docs.test_examples import blocks

_, GITHUB_NIGHTLY, _, GITLAB = blocks("ci.md", "yaml")


def test_the_nightly_workflow_is_the_one_that_init_writes(tmp_path):
    assert main(["init", str(tmp_path)]) == 0
    written = yaml.safe_load((tmp_path / WORKFLOW).read_text())
    shown = yaml.safe_load(GITHUB_NIGHTLY)
    assert shown["jobs"] == written["jobs"]
    assert shown["env"]["NIGHTS"] == written["env"]["NIGHTS"]


def test_gitlab_keeps_what_its_nightly_run_writes():
    job = yaml.safe_load(GITLAB)["knhk-nightly"]
    (command,) = job["script"]
    options = build_parser().parse_args(shlex.split(command)[1:])
    assert Path(options.junit) == Path(job["artifacts"]["reports"]["junit"])
    assert job["cache"]["paths"] == [yaml.safe_load(GITHUB_NIGHTLY)["env"]["NIGHTS"] + "/"]
