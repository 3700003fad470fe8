"""What a release offered still works.  Each folder has a release's surface, and files that the release wrote."""

import json
import re
import subprocess
import sys
import tarfile
from importlib import import_module
from pathlib import Path

import pytest

from harness.cli import main
from harness.moved import MODULES
from harness.plan.bundled import bundled, campaign_file
from harness.report.stored import first_anomaly, read_run
from harness.report.write import write_report
from harness.subject import read_subject
from tests.node_process import ROOT, Node
from tests.released.surface import commands

HERE = Path(__file__).parent
FIRST, SECOND = "678abb5", "5ee419d"
each_release = pytest.mark.parametrize("release", [FIRST, SECOND])


def pinned(release):
    lines = (line.partition(":") for line in (HERE / release / "surface.txt").read_text().splitlines())
    return {place: set(names.split()) for place, _, names in lines}


@pytest.fixture
def files(release, tmp_path, monkeypatch):
    with tarfile.open(HERE / release / "files.tar.xz") as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall(tmp_path)
    monkeypatch.chdir(tmp_path)
    return tmp_path


@each_release
def test_commands_flags_targets_and_campaigns_stay(release):
    today = dict(commands(ROOT))
    offered = {place: names for place, names in pinned(release).items() if not place.startswith("import ")}
    assert [(place, name) for place, names in offered.items() for name in names - set(today[place])] == []


def test_every_public_name_can_still_be_imported():
    lost = []
    for place, names in pinned(SECOND).items():
        if place.startswith("import "):
            module = import_module(place.removeprefix("import "))
            lost += [f"{module.__name__}.{name}" for name in sorted(names) if not hasattr(module, name)]
    assert not lost, " ".join(lost)


def test_a_path_without_the_topic_names_the_bundled_campaign(tmp_path):
    for name in pinned(FIRST)["campaigns"]:
        assert campaign_file(Path(f"harness/campaigns/{name}.toml")) == bundled()[name]
    own = tmp_path / "harness/campaigns/halves.toml"
    own.parent.mkdir(parents=True)
    own.touch()
    for path in (own, Path("campaigns/halves.toml")):
        assert campaign_file(path) == path


def test_pytest_takes_a_path_without_the_topic():
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "harness/campaigns/halves.toml"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0 and "halves.toml::" in done.stdout


@each_release
def test_stored_runs_keep_their_verdicts(files, capsys):
    (simulated,), (local,) = files.glob("store/short-cut/*-0"), files.glob("store/short-cut/*-1")
    assert main(["check", str(simulated)]) == main(["check", str(local)]) == main(["replay", str(simulated)]) == 0
    for plan in list(files.glob("store/too-strict/*-0/**/plan.json")):
        for command in ("check", "replay"):
            assert main([command, str(plan.parent)]) == 1
            assert "over-budget" in capsys.readouterr().out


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


@each_release
def test_campaigns_and_subjects_are_accepted(files):
    assert main(["run", "campaigns/short-cut.toml"]) == 0
    assert main(["run", "campaigns/too-strict.toml"]) == 1
    assert "naive-gset" in [read_subject(path).name for path in files.glob("subjects/*/*.toml")]


@pytest.mark.parametrize("release", [FIRST])
def test_the_upgrade_notes_restore_a_verdict_that_depends_on_a_default(files):
    campaign = files / "campaigns/minority-readonly.toml"
    campaign.write_text(campaign.read_text() + "\n[load]\nduration_s = 14\n")
    assert main(["run", str(campaign)]) == 0


@pytest.mark.parametrize(("release", "root"), [(FIRST, "e3faa920499d"), (SECOND, "0251401beeb7")])
def test_a_killed_node_has_its_data(files, root):
    node = Node(files / "fresh")
    config = files / "node/node.toml"
    ports = iter((node.listen, node.port))
    config.write_text(re.sub(r"(?<=127\.0\.0\.1:)\d+", lambda _: str(next(ports)), config.read_text()))
    node.command[-1], node.token = str(config), (files / "node/node.token").read_text().strip()
    try:
        node.start()
        objects = ("numbers?type=gset", "cart?type=orset", "count?type=pncounter")
        assert [node.call("GET", f"/objects/{name}")[1]["value"] for name in objects] == [[7, "é"], ["b"], 3]
        assert node.call("GET", "/digest")[1]["root"].startswith(root)
    finally:
        node.end()


def test_an_old_path_gives_the_same_module():
    assert all(import_module(old) is import_module(new) for old, new in MODULES.items())
