"""make and ./knhk install only what a command needs, and only once.  The installer here just notes its arguments."""

import os
import re
import subprocess
import sys
from pathlib import Path
from shutil import copy

import pytest

ROOT = Path(__file__).parents[1]
needs_gnu_tail = pytest.mark.skipif(sys.platform != "linux", reason=".ci/run needs the tail of GNU")


@pytest.fixture
def shell(tmp_path):
    """Runs a command in a fresh checkout whose harness prints its arguments."""
    for name in ("Makefile", "knhk", "pyproject.toml", "constraints.txt"):
        copy(ROOT / name, tmp_path)
    (tmp_path / "harness").mkdir()
    (tmp_path / "harness/__main__.py").write_text("import sys; print(*sys.argv[1:])")
    (tmp_path / "uv").write_text('#!/bin/sh\ntest ! -e offline && echo "$@" >>installs\n')
    (tmp_path / "uv").chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "PYTHON": sys.executable}
    return lambda command: subprocess.run(
        command, shell=True, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=60
    )


def test_the_first_command_installs_the_package_without_extras(shell, tmp_path):
    assert shell("./knhk list").stdout == "list\n"
    assert shell("make campaign").stdout == "campaigns --for 15s --real ticks,telemetry\n"
    assert shell("make campaign CAMPAIGN_FOR=").stdout == "campaigns --real ticks,telemetry\n"
    assert shell("make campaign ARGS=halves").stdout == "campaigns --for 15s halves\n"
    (install,) = (tmp_path / "installs").read_text().splitlines()
    assert install.endswith("-c constraints.txt -e .")


def test_a_failed_installation_is_made_up_for(shell, tmp_path):
    failed = shell("touch offline; ./knhk list")
    assert (failed.returncode, failed.stdout) == (64, "") and "run this command again" in failed.stderr
    assert shell("rm offline; ./knhk list").stdout == "list\n" and (tmp_path / "installs").exists()


def test_a_users_own_environment_stays_as_it_is(shell, tmp_path):
    assert shell('"$PYTHON" -m venv --without-pip .venv; ./knhk nightly').stdout == "nightly\n"
    assert not (tmp_path / "installs").exists()


@pytest.mark.parametrize(
    ("target", "extra"),
    [("test", "test"), ("check", "check"), ("docs", "docs"), ("local", "parallel"), ("setup", "dev")],
)
def test_a_target_installs_one_extra(shell, target, extra):
    planned = shell(f"make --dry-run {target} UV=").stdout
    assert planned.count("-m pip install") == 1 and f"-e '.[{extra}]'" in planned


def test_ci_runs_the_campaigns_without_a_limit():
    assert " campaign CAMPAIGN_FOR=\n" in (ROOT / ".ci/run").read_text()


@pytest.mark.parametrize(
    "machine", ["containers=true too_slow=false", "containers=true too_slow=true", "containers=false too_slow=false"]
)
def test_ci_runs_each_part_of_the_tests_once_and_ends_with_one(machine):
    stages = re.search(r"^runs_all=false.*^stage rest [^\n]*", (ROOT / ".ci/run").read_text(), re.M | re.S)[0]
    stubs = "begin() { :; }; docker_down() { :; }; "
    stubs += 'stage() { case $4 in test*) "${@:2}" --dry-run ;; *) echo "$1" ;; esac; }'
    script = f"{machine}; {stubs}\n{stages}"
    environment = {"PATH": os.environ["PATH"]}
    planned = subprocess.run(["bash", "-c", script], cwd=ROOT, env=environment, capture_output=True, text=True).stdout
    assert sorted(re.findall(r"(?:--part|-n 1 -m) (\w+)", planned)) == ["containers", "quick", "rest"]
    assert "-m pytest" in planned.splitlines()[-1]


@pytest.mark.parametrize(
    ("laws", "code", "passes"),
    [
        ("12 of 185 properties held", 0, True),
        ("12 of 185 properties held", 1, False),
        ("0 of 185 properties held", 0, False),
        ("no property was tried", 0, False),
    ],
)
def test_the_nightly_stage_of_ci_needs_a_green_run_and_a_property_that_held(tmp_path, laws, code, passes):
    (report := tmp_path / "store/nights/latest/report").mkdir(parents=True)
    (report / "index.html").write_text("a page")
    (report / "summary.md").write_text(f"- laws: {laws}\n")
    stage = re.search(r"^nightly\(\) \{.*?^\}", (ROOT / ".ci/run").read_text(), re.M | re.S)[0]
    done = subprocess.run(["bash", "-c", f"make() {{ return {code}; }}\n{stage}\nnightly"], cwd=tmp_path, timeout=60)
    assert (done.returncode == 0) == passes


def run_stages(script):
    whole = f"set -euo pipefail; source .ci/stages; trap end_jobs EXIT; {script}; conclude"
    return subprocess.run(["bash", "-c", whole], cwd=ROOT, capture_output=True, text=True, timeout=60)


@needs_gnu_tail
def test_ci_ends_with_the_last_lines_of_each_failed_stage():
    done = run_stages(
        "begin early sh -c 'echo no image; exit 2'; stage long sh -c 'seq 1000; echo lost write >&2; exit 1';"
        "stage early; stage good echo all is well"
    )
    assert done.returncode == 1
    assert "\n1\n2\n" in done.stdout and done.stdout.endswith("all is well\n")
    _, of_long, of_early = done.stderr.split("== the last lines of the failed stage ")
    assert of_long.endswith("\n1000\nlost write\n\n") and "\n900\n" not in of_long
    assert of_early == "early\nno image\n.ci/run: failed: long early\n"


@needs_gnu_tail
def test_ci_ends_with_its_last_stage_if_none_has_failed():
    done = run_stages("stage first true; stage last echo 3 passed")
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.endswith("3 passed\n")
