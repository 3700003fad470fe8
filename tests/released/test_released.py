"""The files that each release wrote still open, and give their verdicts."""

import json
import re

import pytest

from harness.backends.local.ports import free_ports
from harness.cli.parser import main
from harness.report.stored import first_anomaly, read_run
from harness.report.write import write_report
from harness.run.target import MAY_DIFFER
from harness.subjects.subject import read_subject
from tests.further_cases import nightly
from tests.node_process import Node
from tests.released.stored_files import (
    FIRST,
    SECOND,
    THIRD,
    V0_3,
    V0_4,
    V0_5,
    V0_6,
    V0_7,
    V0_8,
    harness_without_shrinking,
    program,
    unpack,
)

ADDRESS = r"(?<=127\.0\.0\.1:)\d+"
each_release_with_files = pytest.mark.parametrize("release", [FIRST, SECOND, THIRD, V0_3, V0_4, V0_5, V0_6, V0_7, V0_8])


@pytest.fixture
def files(release, tmp_path, monkeypatch):
    unpack(release, tmp_path)
    monkeypatch.chdir(tmp_path)
    return tmp_path


@each_release_with_files
@pytest.mark.usefixtures("without_shrinking")
def test_stored_runs_keep_their_verdicts(files, release, capsys):
    (simulated,) = files.glob("store/short-cut/*-0")
    for run in (simulated, *files.glob("store/short-cut/*-1")):  # the second, if there is one, ran on processes
        assert main(["check", str(run)]) == 0
    assert main(["replay", str(simulated)]) == 0
    assert MAY_DIFFER in capsys.readouterr().out
    for plan in list(files.glob("store/too-strict/*-0/**/plan.json")):
        for command in ("check", "replay"):
            assert main([command, str(plan.parent)]) == 1
            assert "over-budget" in capsys.readouterr().out


@pytest.mark.parametrize("backend", ["local"])
@pytest.mark.parametrize("release", [V0_3, *nightly(V0_4, V0_5, V0_6, V0_7)])
def test_a_run_on_processes_replays_on_processes(files, backend):
    (run,) = files.glob("store/short-cut/*-1")
    assert main(["replay", str(run), "--backend", backend]) == 0


@pytest.mark.parametrize(("release", "runs", "lines"), [(FIRST, 3, [97, 109, 125]), (SECOND, 6, [151, 163, 171])])
def test_report_and_show_mark_the_refused_operations(files, runs, lines, capsys):
    assert f"1 distinct failure in {runs} runs" in write_report(files / "store").read_text()
    run = files / "store/too-strict/latest"
    history = (run / "history.jsonl").read_text().split("\n")
    assert {json.loads(history[line - 1])["outcome"] for line in first_anomaly(read_run(run)).events} == {"fail"}
    assert f"lines {', '.join(map(str, lines))}" in next(files.glob("store/report/too-strict*")).read_text()
    assert main(["show", str(run / "history.jsonl")]) == 0
    assert list(map(int, re.findall(r"^  > *(\d+)", capsys.readouterr().out, re.MULTILINE)))[:3] == lines


@pytest.mark.parametrize("release", [SECOND])
def test_the_report_of_a_night_is_replaced(files):
    assert (files / "nights/latest/report/index.html").is_file()
    page = write_report(files / "nights/latest").read_text()
    assert "no failure in 2 runs" in page and "Subject: gossip-log<" in page


@each_release_with_files
@pytest.mark.usefixtures("without_shrinking")
def test_campaigns_and_subjects_are_accepted(files, release):
    assert main(["run", "campaigns/short-cut.toml"]) == 0
    assert main(["run", "campaigns/too-strict.toml"]) == 1
    if release in (FIRST, SECOND, THIRD):
        assert "naive-gset" in [read_subject(path).name for path in files.glob("*/*/subject.toml")]


@pytest.mark.parametrize("release", [FIRST])
def test_the_upgrade_notes_restore_a_verdict_that_depends_on_a_default(files):
    campaign = files / "campaigns/minority-readonly.toml"
    campaign.write_text(campaign.read_text() + "\n[load]\nduration_s = 14\n")
    assert main(["run", str(campaign)]) == 0


@pytest.mark.real_nodes
@pytest.mark.parametrize(
    ("release", "folder", "root"),
    [(FIRST, "node", "e3faa920499d"), (SECOND, "node", "0251401beeb7"), (THIRD, "node/b", "e0f5bd1e6b16")],
)
def test_a_killed_node_has_its_data(files, folder, root):
    node = Node(files / "fresh")
    config = files / folder / "node.toml"
    text = config.read_text()
    old = dict.fromkeys(re.findall(ADDRESS, text))
    new = dict(zip(old, (node.listen, node.port, *free_ports(1)), strict=False))
    config.write_text(re.sub(ADDRESS, lambda port: str(new[port[0]]), text))
    node.command[-1], node.token = str(config), (files / folder / "node.token").read_text().strip()
    try:
        node.start()
        objects = ("numbers?type=gset", "cart?type=orset", "count?type=pncounter")
        assert [node.call("GET", f"/objects/{name}")[1]["value"] for name in objects] == [[7, "é"], ["b"], 3]
        assert node.call("GET", "/digest")[1]["root"].startswith(root)
    finally:
        node.end()


@pytest.mark.parametrize("release", [THIRD])
@pytest.mark.parametrize(
    ("folder", "run", "anomaly"),
    [
        (".", "store/short-cut/*-0", ""),
        ("programs/mesh", "runs/blackout/latest/smallest", "lost-write"),
        *nightly(
            (".", "store/too-strict/latest", "over-budget"),
            (".", "store/too-strict/latest/smallest", "over-budget"),
            ("programs/mesh", "runs/test_scripted/latest", ""),
            ("programs/mesh", "runs/restarts/latest", ""),
            ("programs/asyncio", "store/short-cut/latest", ""),
        ),
    ],
)
def test_a_stored_plan_replays_with_its_verdict(files, folder, run, anomaly):
    (path,) = (files / folder).glob(run)
    for command in ("check", "replay"):
        code, output = harness_without_shrinking(files / folder, command, str(path))
        assert code == bool(anomaly) and anomaly in output, output


@pytest.mark.parametrize("release", [THIRD])
@pytest.mark.parametrize(
    ("folder", "command", "exit_code", "said"),
    [
        ("programs/mesh", "pytest test_api.py", 0, "5 passed"),
        ("programs/mesh", "pytest bugs", 1, "lost-write"),
        ("programs/server", "harness check store/leader-away/latest", 0, "verdict: valid"),
        ("programs/histories", "pytest", 0, "2 passed"),
        ("programs/histories", "harness check stack.edn --model stack:STACK", 1, "invalid"),
        ("programs/laws", "pytest", 0, "1 passed"),
    ],
)
def test_programs_give_their_results(files, folder, command, exit_code, said):
    code, output = program(files / folder, *command.split())
    assert code == exit_code and said in output, output


@pytest.mark.parametrize("release", [THIRD])
def test_the_report_counts_runs_that_were_not_kept(files):
    assert "1 distinct failure in 6 runs" in write_report(files / "store").read_text()


@pytest.mark.parametrize("release", [THIRD])
def test_the_subjects_of_servers_are_accepted(files):
    names = [read_subject(files / f"programs/server/{name}.toml").name for name in ("subject", "async", "image")]
    assert names == ["relay-db", "relay-db-async", "relay-db-image"]
