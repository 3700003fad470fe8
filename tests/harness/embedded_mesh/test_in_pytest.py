"""Which campaigns of the public `Mesh` pytest collects, and that a planted bug reaches their nodes."""

import subprocess
import sys

import pytest

from harness.backends.registry import BACKENDS
from harness.embedded_mesh.places import FOLDER, ON_PROCESSES, embedded_campaigns
from harness.support.places import ROOT

ALL = set(embedded_campaigns())
POWER_LOSS = {"embedded-power-loss"}


@pytest.fixture
def run(tmp_path, capsys, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    (tmp_path / "none.ini").write_text("[pytest]\n")

    def run(path, *options):
        command = ["-c", str(tmp_path / "none.ini"), "--rootdir", str(FOLDER), "--confcutdir", str(FOLDER), "-q"]
        command += ["-p", "knhk_pytest", "-p", "no:faulthandler", "-p", "no:cacheprovider", "--capture", "sys"]
        code = pytest.main([*command, str(path), *options])
        return code, capsys.readouterr().out

    return run


@pytest.mark.parametrize(
    ("options", "campaigns"),
    [
        ([], ALL),
        (["--knhk-backend", "sim"], ALL - POWER_LOSS),
        (["--knhk-backend", "local"], ALL),
        (["--knhk-backend", "docker"], set()),
        (["--knhk-subject", str(ROOT / "docs/examples/raft/subject.toml")], set()),
    ],
)
def test_the_campaigns_are_collected_with_the_reference_mesh(run, options, campaigns):
    _, output = run(FOLDER, "--collect-only", *options)
    assert {line.partition("::")[2].partition("[")[0] for line in output.splitlines() if "::" in line} == campaigns


@pytest.mark.parametrize(("options", "outcome"), [([], "1 skipped"), (["--knhk-backend", "local"], "1 failed")])
def test_missing_processes_fail_the_power_losses_only_if_they_were_asked_for(run, monkeypatch, options, outcome):
    monkeypatch.setitem(BACKENDS, "local", BACKENDS["local"]._replace(setup_obstacle=lambda subject: "no namespaces"))
    _, output = run(ON_PROCESSES, *options)
    assert outcome in output


@pytest.mark.nightly
def test_pytest_finds_a_bug_that_is_planted_in_the_public_mesh(tmp_path):
    launcher = [sys.executable, "tests/planted_bugs/launch.py", "waits_skip_every_peer"]
    options = ["-k", "embedded-waits", "--knhk-seeds", "1", "--knhk-store", str(tmp_path), "-p", "no:cacheprovider"]
    done = subprocess.run([*launcher, "pytest", "harness/", *options], cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 1 and "healthy-peer-left-out" in done.stdout
