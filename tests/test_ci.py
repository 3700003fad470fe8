"""The pipeline runs the stages that it is asked for, and the workflows ask for all.  `make` only notes its call."""

import os
import re
import subprocess
import sys
from pathlib import Path
from shutil import copy, copytree

import pytest
import yaml

from conftest import PARTS
from knhk_dev.mutants import read_bugs

ROOT = Path(__file__).parents[1]
WORKFLOWS = {path.stem: yaml.safe_load(path.read_text()) for path in (ROOT / ".github/workflows").iterdir()}
NOTES_ITS_CALL = """#!/bin/sh
echo "${0##*/} $*" >>calls
case "${0##*/} $*" in $FAILS) echo "it broke"; exit 1 ;; esac
"""
SOME_BUGS = "tests/planted_bugs/each_change.txt"
SUMMARY = "store/nights/latest/report/summary.md"
pytestmark = pytest.mark.skipif(sys.platform != "linux", reason=".ci/run needs the tail of GNU")


def stages(group):
    script = f'source .ci/commands; echo "${{{group}[@]}}"'
    return subprocess.check_output(["bash", "-c", script], cwd=ROOT, text=True).split()


@pytest.fixture
def ci(tmp_path):
    """Runs .ci/run, and returns it with its calls.  The calls that match the pattern `fails` fail."""
    copytree(ROOT / ".ci", tmp_path / ".ci")
    (tmp_path / SOME_BUGS).parent.mkdir(parents=True)
    copy(ROOT / SOME_BUGS, tmp_path / SOME_BUGS)
    programs = ("bin/make", "bin/docker", "bin/dpkg", "faults/install-toxiproxy", ".ci/install", ".ci/lowest", "knhk")
    for name in programs:
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(NOTES_ITS_CALL)
        (tmp_path / name).chmod(0o755)
    (tmp_path / SUMMARY).parent.mkdir(parents=True)
    (tmp_path / SUMMARY).write_text("- laws: 185 of 185 properties held\n")
    (tmp_path / SUMMARY).with_name("index.html").write_text("a page")

    def run(*arguments, fails="nothing"):
        environment = {"PATH": f"{tmp_path}/bin:{os.environ['PATH']}", "PYTHON": "python3", "FAILS": fails}
        command = ["bash", ".ci/run", *arguments]
        done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=120)
        calls = tmp_path / "calls"
        return done, calls.read_text() if calls.exists() else ""

    return run


def results(done):
    """The table at the end of the output."""
    return dict(re.findall(r"^([\w-]+) +\d+:\d\d +\d+:\d\d +\d+:\d\d  (\w+)$", done.stdout, re.M))


def test_each_change_gets_all_tests_the_planted_bugs_and_the_mesh_in_containers(ci):
    done, calls = ci()
    assert (done.returncode, done.stderr) == (0, "")
    assert results(done) == dict.fromkeys(
        ["setup", "packages", "toxiproxy", "images", *stages("EACH_CHANGE")], "passed"
    )
    assert "make test\n" in calls
    assert sorted(["quick", *re.findall(r"--part (\w+)", calls)]) == ["containers", "quick", "real", "slow"]
    assert "make mutants " in calls and "make campaign CAMPAIGN_FOR=\n" in calls
    assert calls.index("install-toxiproxy") < calls.index("make images") < calls.index("--part containers")
    assert calls.index("--part containers") < calls.index("make acceptance")


def test_the_planted_bugs_of_each_change_exist():
    named = {line for line in (ROOT / SOME_BUGS).read_text().splitlines() if not line.startswith("#")}
    assert named and named <= {bug.name for bug in read_bugs(ROOT / "tests/planted_bugs")}


def test_all_adds_the_stages_of_the_night(ci):
    done, calls = ci("all")
    assert sorted(["quick", *re.findall(r"--part (\w+)", calls)]) == sorted(PARTS)
    assert re.search(r"^make mutants .*--jobs \d+ $", calls, re.M)  # it names no bug, and so hunts all
    assert results(done).keys() >= {*stages("EACH_CHANGE"), *stages("AT_NIGHT")}
    assert results(done).keys().isdisjoint(stages("BY_NAME"))


@pytest.mark.parametrize(
    ("named", "needed"),
    [
        ("check", ""),
        ("slow-tests", "toxiproxy"),
        ("container-tests", "toxiproxy images"),
        ("long-nightly lowest without-linux", "toxiproxy images"),
    ],
)
def test_a_named_stage_runs_with_only_what_it_needs(ci, named, needed):
    done, _ = ci(*named.split())
    assert results(done).keys() == {"setup", "packages", *needed.split(), *named.split()}


def test_a_wrong_cell_fails_all_verdicts_but_does_not_stop_its_other_parts(ci):
    done, calls = ci("all-verdicts", fails="make verdicts")
    assert done.returncode == 1
    assert "--cells 300" in calls and "--sequences 100" in calls


def test_an_unknown_stage_gets_one_line_before_anything_runs(ci):
    done, calls = ci("check", "tests")
    assert (done.returncode, done.stdout, calls) == (64, "", "")
    (line,) = done.stderr.splitlines()
    assert 'no stage "tests"' in line and "slow-tests" in line


@pytest.mark.parametrize(
    ("call", "stage"), [("install-toxiproxy*", "toxiproxy"), ("make images", "images"), ("make mutants*", "mutants")]
)
def test_a_failure_makes_the_run_red_and_the_other_stages_still_run(ci, call, stage):
    done, _ = ci("mutants", "acceptance", fails=call)
    assert done.returncode == 1 and done.stderr.endswith(f"it broke\n.ci/run: failed: {stage}\n")
    assert (results(done)[stage], results(done)["acceptance"]) == ("FAILED", "passed")


def test_nothing_runs_after_a_failed_set_up(ci):
    done, _ = ci(fails="make setup*")
    assert done.returncode == 1 and results(done) == {"setup": "FAILED", "packages": "passed"}


@pytest.mark.parametrize(
    ("laws", "fails", "passes"),
    [
        ("12 of 185 properties held", "nothing", True),
        ("12 of 185 properties held", "make nightly*", False),
        ("0 of 185 properties held", "nothing", False),
        ("no property was tried", "nothing", False),
    ],
)
def test_the_nightly_stage_needs_a_green_run_and_a_property_that_held(ci, tmp_path, laws, fails, passes):
    (tmp_path / SUMMARY).write_text(f"| CRDT laws | held | {laws} |\n")
    done, _ = ci("nightly", fails=fails)
    assert (done.returncode == 0) == passes


def run_stages(script):
    whole = f"set -euo pipefail; source .ci/stages; trap end_jobs EXIT; {script}; conclude"
    return subprocess.run(["bash", "-c", whole], cwd=ROOT, capture_output=True, text=True, timeout=60)


def test_the_output_ends_with_the_last_lines_of_each_failed_stage():
    done = run_stages(
        "begin early sh -c 'echo no image; exit 2'; stage long sh -c 'seq 1000; echo lost write >&2; exit 1';"
        "stage early; stage good echo all is well"
    )
    assert done.returncode == 1
    assert "\n1\n2\n" in done.stdout and "all is well\n" in done.stdout
    _, of_long, of_early = done.stderr.split("== the last lines of the failed stage ")
    assert of_long.endswith("\n1000\nlost write\n\n") and "\n900\n" not in of_long
    assert of_early == "early\nno image\n.ci/run: failed: long early\n"


def test_a_stage_that_waits_has_no_processor_time_and_one_that_computes_has_some():
    computes = f"{sys.executable} -c 'import time\nwhile time.process_time() < 0.6: pass'"
    done = run_stages(f"begin computes {computes}; stage waits sleep 0.6; stage computes")
    processor = dict(re.findall(r"^(\w+) +\d+:\d\d +\d+:\d\d +(\d+:\d\d)  passed$", done.stdout, re.M))
    assert processor == {"waits": "0:00", "computes": "0:01"}


def test_an_early_end_waits_until_the_stages_have_cleaned_up(tmp_path):
    slow_to_end = f"trap 'sleep 0.3; touch {tmp_path}/clean; exit' TERM; touch {tmp_path}/begun; sleep 60 & wait"
    run_stages(f'begin slow sh -c "{slow_to_end}"; until test -e {tmp_path}/begun; do sleep 0.01; done; exit')
    assert (tmp_path / "clean").exists()


def stages_of(job):
    """The stages that a job of a workflow names, with each value of its matrix."""
    of_matrix = " ".join(job.get("strategy", {}).get("matrix", {}).get("stages", []))
    commands = "\n".join(step.get("run", "") for step in job["steps"]).replace("${{ matrix.stages }}", of_matrix)
    return " ".join(re.findall(r"\.ci/run (.*)", commands)).split()


def test_the_workflows_run_each_stage():
    assert sorted(stages_of(WORKFLOWS["ci"]["jobs"]["root"])) == sorted(stages("EACH_CHANGE"))
    assert sorted(stages_of(WORKFLOWS["nightly"]["jobs"]["stages"])) == sorted(stages("AT_NIGHT"))
    named = {stage for workflow in WORKFLOWS.values() for job in workflow["jobs"].values() for stage in stages_of(job)}
    assert named == {*stages("EACH_CHANGE"), *stages("AT_NIGHT"), *stages("BY_NAME")}


@pytest.mark.parametrize("workflow", WORKFLOWS)
def test_each_job_has_a_time_limit_and_each_job_with_the_code_calls_the_pipeline(workflow):
    for name, job in WORKFLOWS[workflow]["jobs"].items():
        assert "timeout-minutes" in job, name
        assert bool(stages_of(job)) == ("actions/checkout" in str(job)), name
        assert "make " not in str(job), name


def test_contributing_has_a_row_for_each_stage():
    rows = [line.split("|")[1] for line in (ROOT / "CONTRIBUTING.md").read_text().splitlines() if line.startswith("| ")]
    described = set(re.findall(r"`([\w-]+)`", " ".join(rows)))
    assert described >= {*stages("EACH_CHANGE"), *stages("AT_NIGHT"), *stages("BY_NAME")}
