"""A user's project: its settings, its corpus, its stored runs, and what its summaries say."""

import json
import shutil
import sys
from pathlib import Path

import pytest

from harness.cli.parser import build_parser, main
from harness.nightly import night
from harness.plan.reading import read_lines
from harness.run.records.store import COUNTED, Counted
from harness.search import timed_sweep
from harness.search.loops import loop

SMALL = """
name = "small"
shows = "A power cut loses nothing."
cluster = { nodes = 2, disk_sync_ms_max = 60.0 }
load.duration_s = 3
workloads = [{ type = "gset", objects = 1, rate = 80, nodes = [0] }]
faults = [{ fault = "kill", nodes = [0], disk = "lose-unsynced", start_s = 0.5, duration_s = 0.1 }]
checks = [{ name = "availability", options = { ok_min = 0.2 } }]
"""
HASTY = "ACKNOWLEDGE_EARLY = True"


@pytest.fixture
def mesh(tmp_path, monkeypatch):
    """Enter a new project.  The result appends code to the project's correct mesh."""
    (tmp_path / "a project").mkdir()
    monkeypatch.chdir(tmp_path / "a project")
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    monkeypatch.setattr(sys, "path", sys.path.copy())
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    assert main(["init"]) == 0
    Path("campaigns/my-campaign.toml").unlink()
    Path("campaigns/small.toml").write_text(SMALL)
    correct = Path("my_mesh.py").read_text()

    def change(code=""):
        Path("my_mesh.py").write_text(f"{correct}\n{code}\n")
        sys.modules.pop("my_mesh", None)

    change()
    yield change
    sys.modules.pop("my_mesh", None)


@pytest.fixture
def knhk(capsys):
    def call(*words):
        capsys.readouterr()
        options = ["-p", "knhk_pytest", "-p", "no:faulthandler", "--capture=sys", "--knhk-seeds=1"]
        code = pytest.main([*options, *words[1:]]) if words[0] == "pytest" else main(words)
        return int(code), "".join(capsys.readouterr())

    return call


def test_a_bug_is_found_at_night_kept_and_fixed(mesh, knhk, monkeypatch):
    monkeypatch.setattr(night, "bundled", dict)
    monkeypatch.setattr(night, "BACKENDS", {"sim": night.BACKENDS["sim"]})
    monkeypatch.setattr(night, "_canary", lambda: night.Part("canary", True, ""))
    monkeypatch.setattr(loop, "BATCH_MAX", 1)
    monkeypatch.setattr("harness.search.failures.shrink_time.AT_ONCE_S", 120.0)  # enough on a busy machine, too
    nightly = ("nightly", "--for", "1s", "--jobs", "1")
    assert knhk("pytest")[0] == 0
    mesh(HASTY)
    code, printed = knhk(*nightly)
    assert code == 1 and "failure in small on sim: durability/lost-write: add, power loss" in printed
    assert "\nrepeat it: knhk replay store/nights/" in printed
    assert knhk("keep") == (0, "kept: corpus/small-lost-write.json\n")
    code, printed = knhk("pytest", "corpus")
    assert code == 1 and "a known bug shows" in printed
    mesh()
    code, printed = knhk("pytest")
    assert code == 0 and "2 passed" in printed and "tested: my-mesh, 1 campaign in 1 run on sim" in printed
    code, printed = knhk(*nightly)
    assert code == 0 and "known bugs: 1 tried, and none is back" in printed


def test_a_known_bug_does_not_pass_for_a_mesh_that_does_nothing(mesh, knhk):
    mesh(HASTY)
    assert knhk("sweep", "small", "--seeds", "0")[0] == 1 and knhk("keep", "store/small/latest", "Too early.")[0] == 0
    for broken in (
        "Node.__init__ = None",
        "Node.submit = lambda *_: None",
        "Node.persisted = lambda *_: None",
    ):
        mesh(broken)
        code, printed = knhk("pytest", "corpus")
        assert code == 1 and "could not be tested" in printed, broken
    code, printed = knhk("pytest", "--pyargs", "harness", "-k", "halves-lost-write")
    assert "1 skipped" in printed and "passed" not in printed


def test_commands_use_the_settings_from_a_subdirectory(mesh, knhk, monkeypatch):
    monkeypatch.chdir("campaigns")
    code, printed = knhk("sweep", "small", "forgers", "--seeds", "0-1")
    result, *lines = printed.splitlines()
    tested, faults, *others = (line for line in lines if not line.startswith(("claims:", "  held")))
    assert (code, tested) == (0, "tested: my-mesh, 1 campaign in 2 runs on sim")
    assert faults == "faults that took effect: power loss"
    assert result == "result: no failure in 2 runs"
    assert any(line.startswith("forgers: skipped: ") for line in others)
    assert [run.subject.identity for run in read_lines(Path("../store", COUNTED), Counted)] == [
        ("my-mesh", "subject.toml")
    ] * 2
    assert "your campaigns:\nsmall " in knhk("list")[1]
    assert "tested: my-mesh, 1 campaign in 1 run on sim\n" in knhk("campaigns", "small")[1]
    assert knhk("campaigns", "forgers")[0] == 2


@pytest.mark.parametrize("released", [False, True])
def test_a_run_replays_after_the_project_has_moved(mesh, knhk, tmp_path, monkeypatch, released):
    trace = next(line for line in knhk("run", "small")[1].splitlines() if line.startswith("trace hash"))
    artifact = shutil.copytree("store/small/latest", tmp_path / "the artifact")
    if released:
        history = artifact / "history.jsonl"
        history.write_text(history.read_text().replace(',"in_project":"subject.toml"', ""))
    monkeypatch.chdir(Path.cwd().rename(tmp_path / "moved"))
    mesh()
    code, printed = knhk("replay", str(artifact))
    assert code == 0 and trace in printed
    assert f"knhk replay '{artifact}'" in knhk("show", str(artifact))[1]


@pytest.mark.parametrize("settings", [True, False])
def test_pytest_leaves_other_files_alone_and_fails_on_a_typo(mesh, knhk, settings):
    if not settings:
        Path("pyproject.toml").unlink()
    Path("campaigns/spring.toml").write_text('title = "Spring sale"\nname = "spring"\n')
    Path("corpus").mkdir(exist_ok=True)
    Path("corpus/words.json").write_text(json.dumps(["a", "b"]))
    assert knhk("pytest")[0] == 0
    for right, wrong in (("shows", "shwos"), ("workloads", "wrokloads"), ('"small"', '"small')):
        Path("campaigns/small.toml").write_text(SMALL.replace(right, wrong))
        code, printed = knhk("pytest")
        assert code == 2 and "small.toml: " in printed


def test_testpaths_does_not_hide_the_campaigns(mesh, knhk):
    Path("tests").mkdir()
    Path("pytest.ini").write_text("[pytest]\ntestpaths = tests\n")
    assert "1 passed" in knhk("pytest")[1]


@pytest.mark.parametrize(
    ("table", "message"),
    [
        ("subjekt = 'x'", 'line 2 in [tool.knhk]: tool.knhk.subjekt: unknown key; did you mean "subject"?'),
        ("store = 7", "line 2 in [tool.knhk]: tool.knhk.store: must be a string"),
        (
            "subject = 'subject.toml'\ncampaigns = ['gone']",
            "line 3 in [tool.knhk]: tool.knhk.campaigns: gone is no directory",
        ),
    ],
)
def test_wrong_settings_are_one_line(mesh, knhk, table, message):
    Path("pyproject.toml").write_text(f"[tool.knhk]\n{table}\n")
    for command, expected in (("list", 64), ("pytest", 4)):
        code, printed = knhk(command)
        assert code == expected and f"pyproject.toml: {message}" in printed and len(printed.strip().splitlines()) == 1


def test_a_second_subject_is_refused(mesh, knhk):
    code, printed = knhk("run", "small", "--subject", "a.toml", "--subject", "subject.toml")
    assert code == 64 and "given twice" in printed
    code, printed = knhk("pytest", "--knhk-subject=a.toml", "--knhk-subject=subject.toml")
    assert code == 4 and "given twice" in printed


def test_a_store_stays_usable_and_says_what_it_cannot_take(mesh, knhk):
    knhk("run", "small")
    shutil.copytree("store/small/latest", "store/small/my-bug")
    Path("store", COUNTED).write_text('{"campaign":"sm')
    assert knhk("sweep", "small", "--for", "0.01s", "--jobs", "1")[0] == 0
    assert [run.seed for run in read_lines(Path("store", COUNTED), Counted)] == [1]
    Path("other", COUNTED).mkdir(parents=True)
    for command in (("sweep", "small", "--seeds", "0"), ("campaigns", "small")):
        code, printed = knhk(*command, "--store", "other")
        assert code == 64 and "counted.jsonl: cannot be written" in printed


def test_the_stored_run_is_the_one_that_failed(mesh, knhk):
    mesh("starts = iter(range(9))\nstart = Node.start\nNode.start = lambda *call: 1 / next(starts) and start(*call)")
    assert knhk("sweep", "small", "--seeds", "0")[0] == 1
    assert knhk("check", "store/small/latest")[0] == 1


TWO_CRASHES = """
def start(self, now):
    if self.config.random.random() < 0.5:
        raise KeyError(1)
    raise KeyError(2)
Node.start = start
"""


def test_two_crashes_in_one_campaign_are_two_failures(mesh, monkeypatch):
    from harness.fit.runnable.obstacles import runnable_campaigns
    from harness.run.target import where_to

    mesh(TWO_CRASHES)
    monkeypatch.setattr("harness.search.work.islice", lambda seeds, size: range(8))
    options = timed_sweep.SweepOptions(
        runnable_campaigns([Path("campaigns/small.toml")], where_to("sim", Path("subject.toml")))[0]
    )
    assert len(timed_sweep.sweep_for(0.05, options, store=Path("store")).failures) == 2


def test_a_class_gets_larger_frames_in_the_simulator_and_a_reason_elsewhere(mesh, knhk):
    mesh(
        "Node.start = lambda self, now: [SetTimer('', 1), Send(*self.config.peers, encode(['adds', []]).ljust(70000))]"
    )
    assert "at most 60000" in knhk("sweep", "small", "--seeds", "0")[1]
    Path("campaigns/small.toml").write_text(SMALL.replace("nodes = 2", "nodes = 2, frame_bytes_max = 70000"))
    assert knhk("run", "small")[0] == 0
    assert "frame_bytes_max of at most 60000" in knhk("run", "small", "--backend", "local")[1]


def test_a_subjects_file_that_nothing_names_gets_a_note(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("small.toml").write_text(SMALL)
    assert main(["run", "small.toml"]) == 0 and "--subject" not in capsys.readouterr().err
    Path("subject.toml").touch()
    assert main(["run", "small.toml"]) == 0 and "add --subject subject.toml" in capsys.readouterr().err


def test_check_subject_takes_its_file_in_both_ways_but_not_two():
    for words in (["a.toml"], ["--subject", "a.toml"]):
        assert build_parser().parse_args(["check-subject", *words]).subject == Path("a.toml")
    assert build_parser().parse_args(["check-subject"]).subject is None
    assert main(["check-subject", "a.toml", "--subject", "b.toml"]) == 64
