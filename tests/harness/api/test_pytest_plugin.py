"""`pytest harness/` as its user meets it, on a campaign directory of its own.

pytest runs inside this process, because a new one imports for seconds; only a collision of packages needs one.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from faults.kinds import KINDS
from harness.api.pytest_plugin import markers
from harness.backends.docker import engine
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from knhk_pytest import MARKERS

ROOT = Path(__file__).resolve().parents[3]
HALVES = """
name = "halves"
shows = "x"
[cluster]
nodes = 4
transports = ["quic", "tcp"]
[load]
duration_s = 2
[[workloads]]
type = "gset"
[[faults]]
fault = "cut"
shape = "halves"
start_s = 0.5
duration_s = 1.0
"""
WRONG = HALVES + '\n[expect]\nvalidity = "invalid"\nanomalies = ["diverged"]\n'
USAGE = 4
COLLECTION = 2


@pytest.fixture
def run(tmp_path, capsys, monkeypatch):
    """Write campaigns, run pytest on their directory or on `named`, return (exit code, output)."""
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    monkeypatch.delenv("CI", raising=False)  # pytest would print reasons in full, and so twice

    def call(campaigns, *options, directory="campaigns", named=""):
        (tmp_path / directory).mkdir(exist_ok=True)
        for name, text in campaigns.items():
            (tmp_path / directory / f"{name}.toml").write_text(text)
        (tmp_path / "none.ini").write_text("[pytest]\n")
        command = ["--rootdir", str(tmp_path), "-c", str(tmp_path / "none.ini"), "-p", "knhk_pytest", "-rsf"]
        command += ["-p", "no:faulthandler", "--capture", "sys", "--strict-markers"]
        command += [str(tmp_path / directory / named), "--knhk-store", str(tmp_path / "store"), *options]
        capsys.readouterr()
        code = pytest.main(command)
        return int(code), "".join(capsys.readouterr())

    return call


def test_a_campaign_that_goes_as_expected_passes(run):
    code, output = run({"halves": HALVES}, "--knhk-seeds", "2")
    assert code == 0 and "2 passed" in output


@pytest.mark.parametrize(
    ("named", "options", "names"),
    [
        ("", [], ["halves[0]", "halves[1]"]),
        ("halves.toml::halves[1]", [], ["halves[1]"]),
        ("", ["-k", "halves[1]"], ["halves[1]"]),
    ],
)
def test_a_server_has_no_transport_in_its_names(run, tmp_path, named, options, names):
    (tmp_path / "adapter.py").write_text("def command(node): ...\nclass Client: ...")
    (tmp_path / "subject.toml").write_text('name = "server"\nadapter = "adapter.py"\ntypes = ["gset"]')
    options = [*options, f"--knhk-subject={tmp_path}/subject.toml", "--knhk-seeds=2", "--collect-only", "-q"]
    code, output = run({"halves": HALVES}, *options, named=named)
    assert code == 0 and [line.partition("::")[2] for line in output.splitlines() if "::" in line] == names


def test_many_seeds_are_batches_and_the_first_that_fails_is_shown_alone_and_repeated_alone(run):
    code, output = run({"halves": WRONG}, "--knhk-seed", "3", "--knhk-seeds", "40", "-x")
    assert code == 1 and output.count("(expected invalid") == 1
    assert "halves.toml::halves[3]\n" in output or "halves.toml::halves[3] - " in output, output
    code, output = run({"halves": WRONG}, "--lf", "-v")
    assert code == 1 and "1 failed" in output and "halves[3] FAILED" in output


def test_a_campaign_is_named_in_any_directory_and_found_only_in_those_called_campaigns(run):
    assert run({"halves": HALVES}, directory="my")[0] == pytest.ExitCode.NO_TESTS_COLLECTED
    code, output = run({}, directory="my", named="halves.toml::halves[77]")
    assert code == 0 and "1 passed" in output


def test_a_campaign_is_selected_by_what_is_in_it(run):
    code, output = run({"halves": HALVES}, "--collect-only", "-q", "-m", "network and not byzantine")
    assert code == 0 and "halves.toml::halves[4]" in output
    assert run({}, "--collect-only", "-m", "quorum")[0] == pytest.ExitCode.NO_TESTS_COLLECTED


def test_each_kind_of_fault_has_a_registered_marker():
    assert {*(kind.marker for kind in KINDS.values()), "quorum"} == set(MARKERS)


@pytest.mark.parametrize("folder", sorted(MARKERS))
def test_the_markers_of_bundled_campaigns_agree_with_their_folder(folder):
    found = {name: markers(read_campaign(path)) for name, path in bundled().items() if path.parent.name == folder}
    assert {name for name, marked in found.items() if folder not in marked} <= {"baseline"}, "it has no fault"


def test_a_verdict_that_was_not_expected_fails_with_its_explanation_and_is_kept(run, tmp_path):
    code, output = run({"halves": WRONG}, "--knhk-seeds", "1", "--knhk-seed", "3")
    assert code == 1 and "halves seed 3: valid (expected invalid)" in output
    assert "Traceback" not in output
    assert (tmp_path / "store" / "halves" / "latest" / "history.jsonl").exists()


def test_a_store_that_cannot_be_written_costs_no_verdict(run, tmp_path):
    (tmp_path / "store").write_text("a file")
    code, output = run({"halves": WRONG}, "--knhk-seeds", "1")
    assert code == 1 and "halves seed 0: valid (expected invalid" in output and "not stored: " in output


def test_unknown_fails(run):
    nothing_bites = HALVES + '\n[[faults]]\nfault = "cut"\nlinks = [[0, 1]]\nstart_s = 1.0\nduration_s = 0.000000001\n'
    code, output = run({"halves": nothing_bites}, "--knhk-seeds", "1")
    assert code == 1 and "had no visible effect" in output


def test_what_the_backend_cannot_do_is_a_skip_with_its_reason(run):
    corrupt = HALVES + '\n[[faults]]\nfault = "link"\ncorrupt = 0.1\n'
    code, output = run({"halves": corrupt}, "--knhk-seeds", "1")
    assert code == 1 and "no run has a verdict" in output  # as a sweep of only this campaign
    assert run({}, "--knhk-seeds", "1", "--knhk-allow-skips")[0] == 0
    code, output = run({"other": HALVES.replace('"halves"', '"other"', 1)}, "--knhk-seeds", "1")
    assert code == 0 and "1 skipped" in output and "the sim backend has no corruption faults" in output


@pytest.mark.parametrize(
    ("options", "code", "outcome"), [((), 1, "2 failed"), (("--knhk-allow-skips",), 0, "2 skipped")]
)
def test_a_backend_that_was_asked_for_and_is_not_there_fails_unless_skips_are_allowed(
    run, monkeypatch, options, code, outcome
):
    monkeypatch.setenv("DOCKER_HOST", "unix:///nonexistent")
    monkeypatch.setattr(engine, "problem_here", engine.problem_here.__wrapped__)  # others have asked a real engine
    found, output = run({"halves": HALVES}, "--knhk-backend", "docker", *options)
    assert (found, outcome in output, "no Docker daemon answers" in output) == (code, True, True), output
    assert "Traceback" not in output


def test_bad_input_is_one_line_that_names_the_place(run):
    code, output = run({"bad": HALVES.replace('shape = "halves"', 'shape = "halfs"')})
    assert code == COLLECTION and "bad.toml: line " in output and 'faults[0].shape: unknown shape "halfs"' in output
    assert "Traceback" not in output


@pytest.mark.parametrize(
    ("options", "said"),
    [
        (("--knhk-backend", "moon"), '--knhk-backend: unknown backend "moon"; one of sim, local, docker'),
        (("--knhk-seeds", "0"), "--knhk-seeds is at least 1"),
        (("--knhk-seed", "-1"), "--knhk-seed at least 0"),
        (("--knhk-subject", "nowhere.toml"), "nowhere.toml: cannot be read"),
        (("--knhk-replay", "nowhere"), "nowhere"),
    ],
)
def test_options_that_cannot_be_are_a_usage_error_of_one_line(run, options, said):
    code, output = run({"halves": HALVES}, *options)
    assert code == USAGE and said in output and len(output.strip().splitlines()) == 1


@pytest.mark.linux("for the backend local")
def test_a_subject_that_the_simulator_cannot_run_here_is_a_usage_error_with_advice(run, monkeypatch):
    monkeypatch.setattr("harness.backends.simulator.lockstep.servers.kind.machine_obstacle", lambda _: "no seccomp")
    subject = str(ROOT / "docs/examples/naive-gset/subject.toml")
    code, output = run({"halves": HALVES}, "--knhk-backend", "sim", "--knhk-subject", subject)
    assert code == USAGE and "in the simulator: no seccomp; use --knhk-backend local" in output


def test_a_package_of_the_users_that_is_called_harness_works_beside_campaigns(tmp_path):
    (tmp_path / "harness").mkdir()
    (tmp_path / "harness" / "__init__.py").write_text("MINE = True\n")
    (tmp_path / "test_mine.py").write_text("import harness\n\ndef test_mine():\n    assert harness.MINE\n")
    (tmp_path / "campaigns").mkdir()
    for name in ("one", "two"):
        (tmp_path / "campaigns" / f"{name}.toml").write_text(HALVES)
    command = [sys.executable, "-m", "pytest", "-p", "knhk_pytest", "--knhk-seeds", "1", "-q"]
    environment = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=60)
    assert "3 passed in" in done.stdout, done.stdout + done.stderr


def test_a_stored_plan_is_replayed(run, tmp_path):
    from harness.cli.parser import main

    (tmp_path / "halves.toml").write_text(HALVES)
    assert main(["run", str(tmp_path / "halves.toml"), "--seed", "5", "--store", str(tmp_path / "s")]) == 0
    code, output = run({"halves": HALVES}, "--knhk-replay", str(tmp_path / "s" / "halves" / "latest"))
    assert code == 0 and "1 passed" in output


def test_no_name_forges_a_verdict(run, tmp_path):
    forged = HALVES.replace('name = "halves"', 'name = "x\\nverdict: forged"')
    wrong = forged + '\n[expect]\nvalidity = "invalid"\nanomalies = ["diverged"]\n'
    code, output = run({"halves": wrong, "c\nverdict: filed": HALVES}, "--knhk-seeds", "1", "-vv")
    assert code == 1 and "x\\nverdict: forged seed 0: valid (expected invalid)" in output
    assert not [line for line in output.splitlines() if line.startswith(("verdict: forged", "verdict: filed"))]
