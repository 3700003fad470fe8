"""A user's project under pytest-xdist, pytest-cov and freezegun.  They change their process, so each gets its own."""

import json
import subprocess
import sys
from xml.etree import ElementTree

import pytest

from tests.further_cases import nightly
from tests.harness.api.test_pytest_plugin import WRONG

PROGRAM = """\
import asyncio

async def start(node):
    return Numbers()

class Numbers(list):
    async def add(self, key, value):
        await asyncio.to_thread(self.store, value)

    def store(self, value):
        self.append(value)

    async def read(self, key):
        return list(self)

    def unused(self):
        return "line 17"
"""
CALM = """
name = "calm"
shows = "x"
cluster = { nodes = 1 }
load = { duration_s = 2 }
workloads = [{ type = "gset", objects = 1 }]
"""
HASH = """
import pathlib, knhk

def test_hash():
    with pathlib.Path("hashes").open("a") as file:
        print(knhk.run("calm.toml").trace_hash, file=file)
"""
FROZEN = """
import time, freezegun

@freezegun.freeze_time("2020-01-01")
def test_frozen(knhk_cluster):
    cluster = knhk_cluster(2, deadline_s=60, operation_timeout_ms=30_000)
    cluster[0].invoke("add", 7, type="gset")
    cluster.converge()
    assert cluster[1].invoke("read", type="gset") == [7]
    assert time.time() == 1577836800 and not cluster.path.name.startswith("2020")
    cluster.close()
"""


@pytest.fixture(autouse=True)
def _installed_plugins(monkeypatch):
    monkeypatch.delenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", raising=False)


def run_pytest(directory, *options):
    command = [sys.executable, "-m", "pytest", *options]
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=300)
    return done.returncode, done.stdout + done.stderr


def junit_cases(directory):
    cases = ElementTree.parse(directory / "junit.xml").iter("testcase")
    return [(case.get("name"), case.find("failure") is not None) for case in cases]


@pytest.mark.parametrize("workers", ["1", *nightly("0", "2")])
def test_a_failed_batch_is_reported_as_its_seed_and_only_this_seed_runs_again(tmp_path, workers):
    (tmp_path / "campaigns").mkdir()
    (tmp_path / "campaigns/halves.toml").write_text(WRONG)
    options = ["-n", workers, "--junitxml", "junit.xml"]
    code, output = run_pytest(tmp_path, *options, "--knhk-seed", "30", "--knhk-seeds", "21", "-x")
    assert code in (1, 2) and "FAILED campaigns/halves.toml::halves[30]" in output, output
    cases = junit_cases(tmp_path)
    assert ("halves[30]", True) in cases and all(failed for _, failed in cases) and len(cases) < 11
    code, output = run_pytest(tmp_path, *options, "--lf")
    assert code == 1 and sorted(junit_cases(tmp_path)) == sorted(cases), output


@pytest.mark.parametrize("options", ["--cov=.", *nightly("--cov=program --cov-branch -n 1", "--cov")])
def test_coverage_has_the_lines_of_a_simulated_program_and_changes_no_run(tmp_path, options):
    files = {
        "pyproject.toml": '[tool.knhk]\nsubject = "subject.toml"',
        "subject.toml": 'name = "numbers"\nadapter = "program.py"\ntypes = ["gset"]\nnodes = 1',
        "program.py": PROGRAM,
        "calm.toml": CALM,
        "test_hash.py": HASH,
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    code, output = run_pytest(
        tmp_path, "calm.toml", "test_hash.py", "--knhk-seeds=2", "--cov-report=json", *options.split()
    )
    assert code == 0, output
    assert json.loads((tmp_path / "coverage.json").read_text())["files"]["program.py"]["missing_lines"] == [17]
    run_pytest(tmp_path, "test_hash.py")
    measured, plain = (tmp_path / "hashes").read_text().split()
    assert measured == plain


@pytest.mark.parametrize("backend", ["sim", "local"])
def test_a_cluster_runs_while_the_time_of_its_test_is_frozen(tmp_path, backend):
    (tmp_path / "test_frozen.py").write_text(FROZEN)
    (tmp_path / "pyproject.toml").write_text('[tool.knhk]\nstore = "runs"')
    code, output = run_pytest(tmp_path, "--knhk-backend", backend)
    assert code == 0 and "1 passed" in output, output
