"""The examples with unmodified servers.  No test here needs their programs."""

import importlib
import shutil
import tarfile
import tomllib
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

import knhk
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import read_campaign
from harness.project import find_project
from harness.subjects.subject import read_subject, subject_obstacles
from tests.compose.test_compose import needs_compose

EXAMPLES = Path(__file__).parents[2] / "docs/examples"
TABLE = tomllib.loads((EXAMPLES / "servers.toml").read_text())
PROJECTS = [name for name in TABLE if "images" in TABLE[name]]


def plan_of(campaign, subject, backend="local"):
    file = find_project().campaign_file(Path(campaign))
    return plan_for(read_campaign(file), 1, RunTarget(backend, subject), source=campaign)


@pytest.mark.parametrize("name", [name for name in TABLE if name not in PROJECTS])
def test_an_adapter_is_one_page_and_fits_its_campaigns(runner, name):
    for run in runner.EXAMPLES[name].runs:
        subject = read_subject(EXAMPLES / name / run.subject)
        files = {subject.on_node(role.nodes[0]).adapter_file for role in subject.layout} | {subject.adapter_file}
        assert sum(len(file.read_text().splitlines()) for file in files) <= (50 if subject.is_asyncio else 80)
        assert subject_obstacles(plan_of(runner.campaign_of(name, run), subject), subject) == []


@pytest.mark.parametrize("name", PROJECTS)
def test_the_client_of_a_compose_project_is_short(name):
    assert len((EXAMPLES / name / "client.py").read_text().splitlines()) <= 30


@needs_compose
@pytest.mark.parametrize("name", PROJECTS)
def test_a_compose_project_fits_its_campaigns(runner, name):
    for run in runner.EXAMPLES[name].runs:
        subject = read_subject(EXAMPLES / name / run.subject)
        assert subject_obstacles(plan_of(runner.campaign_of(name, run), subject, "docker"), subject) == []


@needs_compose
@pytest.mark.parametrize("name", PROJECTS)
def test_the_opening_ends_every_container_under_load(name):
    """That is how a plain sweep finds the planted bugs in its first runs."""
    subject = read_subject(EXAMPLES / name / "subject.toml")
    plan = plan_of("opening-power-loss", subject, "docker")
    assert sorted(node for kill in plan.faults for node in kill.fault.nodes) == list(range(plan.cluster.nodes))
    last_operation_ns = max(operation.at_ns for operation in plan.operations)
    assert all(kill.start.at_ns - last_operation_ns < 100_000_000 for kill in plan.faults)


@pytest.mark.skipif(not shutil.which("ldd"), reason="containers: images are made on Linux")
def test_an_image_has_the_libraries_of_an_unpacked_program_and_belongs_to_root(runner, tmp_path, monkeypatch):
    unpacked = tmp_path / "debian/package/usr/bin/sleep"
    unpacked.parent.mkdir(parents=True)
    unpacked.write_bytes(Path(shutil.which("sleep")).read_bytes() + b"unpacked")
    monkeypatch.setattr(runner.fetch, "DEBIAN", tmp_path / "debian")
    with tarfile.open(tmp_path / "image.tar", "w") as archive:
        runner.images.Files(archive).program("sleep")
    with tarfile.open(tmp_path / "image.tar") as archive:
        assert archive.extractfile("usr/bin/sleep").read().endswith(b"unpacked")
        assert "usr/lib/libc.so.6" in archive.getnames()
        assert {(entry.uid, entry.mode) for entry in archive} == {(0, 0o755)}


def test_two_twins_fits_only_a_workload_that_can_find_a_fork():
    ledger = read_subject(EXAMPLES / "cometbft/subject.toml")
    assert plan_of("two-twins", ledger).expect.anomalies == ("fork",)
    sets = replace(ledger, types=("gset",))
    assert (
        "stable writes need a program under the node contract" in subject_obstacles(plan_of("two-twins", sets), sets)[0]
    )


@pytest.mark.parametrize(("logs", "found"), [([[1, 2], [1]], []), ([[1, 2], [2, 1]], ["fork"]), ([[1], [1]], ["lost"])])
def test_a_ledger_may_lag_but_neither_fork_nor_lose(monkeypatch, logs, found):
    monkeypatch.syspath_prepend(EXAMPLES / "cometbft")
    common = {"object": "log", "number": 2, "final": True}
    ops = {
        "append": [SimpleNamespace(value=2, end_ns=1, **common)],
        "read": [SimpleNamespace(node=node, result=log, start_ns=2, **common) for node, log in enumerate(logs)],
    }
    evidence = SimpleNamespace(header=SimpleNamespace(core=[0, 1]), ops=lambda action, **_: ops[action])
    assert [anomaly.name for anomaly in importlib.import_module("ledger").agreement(evidence)] == found


@pytest.fixture
def runner(monkeypatch):
    monkeypatch.syspath_prepend(EXAMPLES)
    return importlib.import_module("run_servers")


@pytest.mark.parametrize(
    ("finds", "validity", "found", "exit_code"),
    [
        ("", "valid", [], 0),
        ("", "unknown", [], 1),
        ("lost", "valid", [], 1),
        ("lost", "invalid", ["lost"], 0),
        ("lost", "invalid", ["node-crashed"], 1),
    ],
)
def test_a_run_needs_its_verdict_and_its_anomaly(runner, monkeypatch, finds, validity, found, exit_code):
    check = SimpleNamespace(anomalies=[knhk.Anomaly(name, "", []) for name in found])
    result = SimpleNamespace(verdict=SimpleNamespace(validity=validity, results=[check]), wall_s=1, path="run")
    monkeypatch.setattr(knhk, "run", lambda *_, **__: result)
    monkeypatch.setattr(runner, "EXAMPLES", {"db": runner.Example([runner.Run("halves", finds=finds)])})
    assert runner.main([]) == exit_code


def test_an_example_without_its_tool_is_skipped_aloud(runner, monkeypatch, capsys):
    monkeypatch.setattr("shutil.which", lambda *_, **__: None)
    assert runner.main(["cometbft"]) == 0
    assert "skipped     cometbft: go is not installed" in capsys.readouterr().out


def test_a_run_is_skipped_aloud_without_the_fault_that_its_finding_needs(runner):
    outcome, reason = runner.judge("nats", runner.Run("outages", finds="lost-write", needs="torn write"), 1)
    assert outcome == runner.SKIPPED and "torn" in reason


def test_an_example_for_a_later_python_is_skipped_aloud(runner, monkeypatch, capsys):
    monkeypatch.setattr(runner, "EXAMPLES", {"db": runner.Example([runner.Run("halves")], python=(4, 0))})
    assert runner.main([]) == 0
    assert "skipped     db: needs Python 4.0, and this is 3." in capsys.readouterr().out


@pytest.mark.parametrize(("finds", "seeds", "exit_code"), [("lost", 3, 0), ("lost", 2, 1), ("", 3, 1)])
def test_only_a_search_for_an_anomaly_tries_further_seeds(runner, monkeypatch, finds, seeds, exit_code):
    monkeypatch.setattr(runner, "judge", lambda name, run, seed: (runner.HOLDS if seed == 3 else runner.FAILED, ""))
    monkeypatch.setattr(runner, "EXAMPLES", {"db": runner.Example([runner.Run("halves", finds=finds, seeds=seeds)])})
    assert runner.main([]) == exit_code
