"""A failure stays red until it is repaired or accepted, in a sweep, in a nightly run, in pytest and in a replay.

The subject is a set on one node.  The campaigns that show its bugs are not those of the project, so no new seed of a
sweep can find these bugs.
"""

import json
from pathlib import Path
from xml.etree import ElementTree

import pytest

from harness.cli.parser import main
from harness.nightly import night, stored_nights
from harness.plan.stored_plan import read_plan
from harness.run.target import where_to
from harness.search import timed_sweep
from harness.search.known_bugs import known_failures, nearby, retest
from harness.search.known_bugs.corpus_entry import read_entry
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID
from tests.further_cases import nightly

SOURCE = """
import asyncio, json, os

BUGS, DELAY_S = {bugs!r}, {delay_s}


class Sets:
    def __init__(self, node):
        self.path = node.data / "journal"
        lines = self.path.read_text().splitlines() if self.path.exists() else []
        self.pairs = [json.loads(line) for line in lines]
        if "crashes with nine" in BUGS and len(self.pairs) > 8:
            raise KeyError("a restart")
        if "crashes" in BUGS and self.pairs:
            raise KeyError("a restart")
        if "forgets" in BUGS:
            self.pairs = []
        if "invents" in BUGS and lines:
            self.pairs.append([json.loads(lines[0])[0], -1])
        if "keeps eight" in BUGS:
            self.pairs = self.pairs[:8]

    async def add(self, key, value):
        await asyncio.sleep(DELAY_S)
        with self.path.open("a") as file:
            print(json.dumps([key, value]), file=file, flush=True)
            if "no sync" not in BUGS:
                os.fsync(file.fileno())
        self.pairs.append([key, value])

    def read(self, key):
        values = sorted({{value for name, value in self.pairs if name == key}})
        values += [-1] if "always invents" in BUGS and self.is_restart else []
        return values + values[:1] if "twice" in BUGS else values


async def start(node):
    is_restart = (node.data / "journal").exists()
    if "task fails" in BUGS and is_restart:
        asyncio.ensure_future(fail())
    (node.data / "journal").touch()
    os.fsync(os.open(node.data, os.O_RDONLY))
    sets = Sets(node)
    sets.is_restart = is_restart
    return sets


async def fail():
    raise KeyError("a task")
"""
CAMPAIGN = """
name = "{name}"
shows = "No add is lost."
cluster.nodes = 1
load.duration_s = 0.5
workloads = [{{ type = "gset", rate = 80 }}]
faults = [{{ nodes = [0], start_s = 0.3, duration_s = 0.1, {fault} }}]
"""
FAULTS = {"pause": 'fault = "pause"', "kill": 'fault = "kill"', "power": 'fault = "kill", disk = "lose-unsynced"'}


class UndoAtStart:
    """A pytest plugin that restores the environment before the tests run.

    For a changed environment, the simulator would start a new Python.
    """

    def __init__(self, patch):
        self.patch = patch

    def pytest_sessionstart(self):
        self.patch.undo()


class Project:
    def __init__(self, capsys):
        self.capsys, self.output = capsys, ""

    def build(self, *bugs, delay_s=0, head=""):
        Path("adapter.py").write_text(head + SOURCE.format(bugs=bugs, delay_s=delay_s))

    def knhk(self, *arguments):
        self.capsys.readouterr()
        code = main(list(map(str, arguments)))
        self.output = "".join(self.capsys.readouterr())
        print(self.output)
        return code

    def fail(self, campaign, *bugs):
        self.build(*bugs)
        assert self.knhk("run", f"{campaign}.toml") == EXIT_INVALID
        return Path("store", campaign, "latest").resolve()

    def keep(self, campaign, *bugs, options=()):
        assert self.knhk("keep", self.fail(campaign, *bugs), "Adds get lost.", *options) == EXIT_VALID
        return next(Path("corpus").glob(f"{campaign}-*.json"))

    def sweep(self, *options):
        return self.knhk("sweep", "--runs", "2", "--jobs", "1", "--until-caught", *options)

    def nightly(self):
        return self.knhk("nightly", "--for", "0.2s", "--jobs", "1", "--backend", "sim")

    def pytest(self, *paths):
        self.capsys.readouterr()
        arguments = ["-p", "knhk_pytest", "-p", "no:cacheprovider", "--knhk-seeds", "1", *map(str, paths)]
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
            code = pytest.main(arguments, plugins=[UndoAtStart(patch)])
        self.output = self.capsys.readouterr().out
        return code


@pytest.fixture
def project(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    Path("pyproject.toml").write_text('[tool.knhk]\nsubject = "subject.toml"\n')
    Path("subject.toml").write_text('name = "sets"\nadapter = "adapter.py"\ntypes = ["gset"]\nnodes = 1\n')
    Path("campaigns").mkdir()
    for name, fault in FAULTS.items():
        Path(f"{name}.toml").write_text(CAMPAIGN.format(name=name, fault=fault))
    Path("pause.toml").rename("campaigns/pause.toml")
    monkeypatch.setattr("harness.project.bundled", dict)
    monkeypatch.setattr(timed_sweep, "claims_to_test", lambda *_: {})
    monkeypatch.setattr(night, "bundled", dict)
    monkeypatch.setattr(night, "_canary", lambda: night.Part("canary", True, ""))
    names = iter(f"2026010{day}T010000Z" for day in range(1, 9))
    monkeypatch.setattr(stored_nights, "name_for_now", lambda: next(names))
    monkeypatch.setattr(nearby, "OTHER_SEEDS", 1)
    monkeypatch.setattr(nearby, "WHOLE_RUNS", 1)
    monkeypatch.setattr(nearby, "SHIFTS_NS", ())
    monkeypatch.setattr(nearby, "STRETCHES", ())
    return Project(capsys)


def test_a_failure_of_the_store_is_red_until_it_is_repaired_and_is_then_named_once(project):
    run = project.fail("kill", "forgets")
    for _ in range(2):
        assert project.sweep("--junit", "junit.xml") == EXIT_INVALID
        assert f"{run.name}/smallest" in project.output
    assert len(list(Path("store/kill").glob("*Z-*"))) == 1
    for failure in ElementTree.parse("junit.xml").iter("failure"):
        assert "lost-write: " in failure.text and "kill node 0" in failure.text
    assert project.knhk("sweep", "pause", "--for", "0.2s", "--jobs", "1") == EXIT_VALID
    project.build(delay_s=0.001)
    assert project.sweep() == EXIT_VALID
    assert run.name in project.output and "no longer shows" in project.output
    assert project.sweep() == EXIT_VALID
    assert run.name not in project.output and run.exists()


@pytest.mark.parametrize("left", ["twice", *nightly("no sync")])
def test_a_second_bug_in_the_same_run_is_not_lost_with_the_first(project, left):
    project.fail("power", "twice", "no sync")
    project.build(left)
    for _ in range(2):
        assert project.sweep() == EXIT_INVALID


@pytest.mark.parametrize("options", [["--seeds", "0"], *nightly(["--for", "1s"])])
def test_a_red_sweep_explains_its_failure_and_not_an_unknown_run(project, without_shrinking, options):
    project.build("forgets")
    idle = CAMPAIGN.format(name="idle", fault=FAULTS["pause"]) + 'checks = [{ name = "durability" }]'
    Path("idle.toml").write_text(idle.replace("rate = 80", "rate = 0.001"))
    for order in (["idle.toml", "kill.toml"], ["kill.toml", "idle.toml"]):
        assert project.knhk("sweep", *order, *options, "--jobs", "2", "--junit", "junit.xml") == EXIT_INVALID
        assert "unknown" in project.output and "store/kill/" in project.output.split("repeat it: ")[-1]
        (failure,) = ElementTree.parse("junit.xml").findall(".//testcase[@classname='sets.campaigns']/failure")
        assert "acknowledged" in failure.get("message") and "kill node 0" in failure.text


@pytest.mark.usefixtures("without_shrinking")
def test_the_failure_of_another_subject_is_left_alone(project):
    project.fail("kill", "forgets")
    Path("other.toml").write_text(Path("subject.toml").read_text())
    assert project.sweep("--subject", "other.toml") == EXIT_VALID
    assert project.sweep() == EXIT_INVALID


def test_a_kept_failure_stays_red_when_only_its_timing_changes(project):
    file = project.keep("kill", "forgets")
    (run,) = Path("store/kill").glob("*Z-*")
    project.build("forgets", delay_s=0.2)
    for replayed in (file, run / "smallest"):
        assert project.knhk("replay", replayed, "--store", "replays") == EXIT_INVALID
        assert "its own schedule passes now" in project.output
    assert project.pytest(file) == pytest.ExitCode.TESTS_FAILED
    assert project.sweep("--store", "empty") == EXIT_INVALID
    file.rename("elsewhere.json")
    assert project.sweep() == EXIT_INVALID


def test_a_pass_with_another_trace_says_how_many_schedules_were_tried_and_repeats_them(project, monkeypatch):
    file = project.keep("kill", "forgets")
    project.build(delay_s=0.01)
    plans, execute = [], retest.execute
    monkeypatch.setattr(retest, "execute", lambda plan, **more: plans.append(plan) or execute(plan, **more))
    assert project.knhk("replay", file) == EXIT_VALID
    first = plans.copy()
    plans.clear()
    assert project.pytest(file) == pytest.ExitCode.OK
    assert plans == first and "5 nearby schedules were tried" in project.output
    assert read_entry(file).before_shrinking.operations in [plan.operations for plan in plans]


def test_a_pass_with_the_same_trace_needs_no_further_tries(project):
    file = project.keep("kill", "twice")
    project.build()
    entry = read_entry(file)
    now = retest.execute(entry.plan, subject=where_to("sim", Path("subject.toml")).subject)
    file.write_text(file.read_text().replace(entry.trace_hash, now.trace_hash))
    assert project.knhk("replay", file, "--json") == EXIT_VALID
    assert '"tried": 0' in project.output


def test_a_failure_is_unknown_if_no_nearby_schedule_can_be_judged(project, monkeypatch):
    run = project.fail("kill", "forgets")
    project.build(delay_s=0.001)
    monkeypatch.setattr(retest, "run_if_possible", lambda *_: None)
    assert project.knhk("replay", run) == EXIT_UNKNOWN
    for _ in range(2):
        assert project.sweep() == EXIT_UNKNOWN
        assert "could be judged" in project.output


@pytest.mark.usefixtures("without_shrinking")
def test_a_known_failure_without_a_turn_is_not_green(project, monkeypatch):
    project.keep("kill", "forgets")
    monkeypatch.setattr(known_failures, "OVERTIME_S", -60)
    assert project.knhk("sweep", "--for", "0.2s", "--jobs", "1") == EXIT_UNKNOWN
    assert "left out for lack of time: kill-lost-write" in project.output


def test_an_accepted_bug_fails_nothing_and_each_summary_names_it(project):
    file = project.keep("power", "no sync", options=["--accept", "Planned for May."])
    Path("power.toml").rename("campaigns/power.toml")
    assert project.knhk("sweep", "power", "--seeds", "1", "--junit", "junit.xml") == EXIT_VALID
    assert "Planned for May" in project.output and "apart from accepted bugs in 1 of them" in project.output
    assert "Planned for May" in Path("junit.xml").read_text()
    assert project.pytest() == pytest.ExitCode.OK
    assert "Planned for May" in project.output and "1 xfailed" in project.output
    assert project.sweep() == EXIT_VALID and "Planned for May" in project.output
    assert project.nightly() == EXIT_VALID and "Planned for May" in project.output
    for name in ("summary.md", "index.html"):
        assert "Planned for May" in Path("store/nights/latest/report", name).read_text()
    project.build()
    assert project.sweep() == EXIT_VALID and "It no longer shows" in project.output
    assert project.pytest(file) == pytest.ExitCode.OK and "It no longer shows" in project.output


@pytest.mark.parametrize(
    ("accepted", "bugs", "campaign"),
    [
        (("power", "no sync"), ("no sync", "keeps eight"), "kill"),
        (("kill", "crashes"), ("crashes", "crashes with nine"), "power"),
        (("kill", "forgets"), ("forgets", "invents"), "kill"),
        (("kill", "forgets"), ("no sync",), "power"),
        *nightly(
            (("kill", "twice"), ("twice", "forgets"), "kill"),
            (("kill", "forgets"), ("twice", "forgets"), "kill"),
        ),
    ],
)
def test_an_accepted_bug_hides_no_other_one(project, accepted, bugs, campaign):
    project.keep(*accepted, options=["--accept", "Later."])
    assert project.knhk("sweep", f"{accepted[0]}.toml", "--seeds", "1") == EXIT_VALID
    project.build(*bugs)
    assert project.knhk("sweep", f"{campaign}.toml", "--seeds", "1") == EXIT_INVALID


def test_an_accepted_crash_is_followed_to_its_new_line(project):
    file = project.keep("kill", "crashes")
    assert project.knhk("keep", file, "--accept", " ") == EXIT_BAD_INPUT
    assert project.knhk("keep", file, "--accept", "Later.") == EXIT_VALID
    project.build("crashes", head="\n" * 20)
    assert project.knhk("sweep", "power.toml", "--seeds", "1") == EXIT_VALID


def test_a_nightly_run_takes_over_the_failures_of_the_last_one(project):
    def summary():
        return Path("store/nights/latest/report/summary.md").read_text()

    project.build("forgets")
    Path("kill.toml").rename("campaigns/kill.toml")
    Path("campaigns/pause.toml").rename("pause.toml")
    assert project.nightly() == EXIT_INVALID and ": new" in summary()
    Path("campaigns/kill.toml").unlink()
    Path("pause.toml").rename("campaigns/pause.toml")
    assert project.sweep() == EXIT_INVALID
    for nights in (2, 3):
        assert project.nightly() == EXIT_INVALID and f"in each of the last {nights} nightly runs" in summary()
    assert project.knhk("keep", "store/nights/latest", "--accept", "Later.") == EXIT_VALID
    assert json.loads(next(Path("corpus").iterdir()).read_text())["before_shrinking"]["operations"]
    assert project.nightly() == EXIT_VALID and ": accepted" in summary()


def test_a_second_bug_with_the_accepted_anomaly_is_reported_without_the_accepted_fault(project):
    file = project.keep("power", "no sync", options=["--accept", "Later."])
    assert read_entry(file).covers.faults == [["power loss", "torn write"]]
    project.build("no sync", "forgets")
    assert project.knhk("sweep", "power.toml", "--seeds", "1", "--store", "later") == EXIT_INVALID
    (plan,) = Path("later/power").glob("*Z-1/plan.json")
    assert [planned.fault.disk for planned in read_plan(plan).faults] == ["keep"]
    assert project.pytest(file) == pytest.ExitCode.TESTS_FAILED


def test_the_summary_names_the_cover_that_hides_a_second_bug(project):
    project.keep("kill", "keeps eight", options=["--accept", "Later."])
    project.build("keeps eight", "forgets")
    assert project.knhk("sweep", "kill.toml", "--seeds", "1") == EXIT_VALID
    assert "covers durability/lost-write and set_full/lost under kill, power loss or torn write" in project.output


def test_a_run_with_two_accepted_bugs_is_accepted(project):
    project.keep("power", "no sync", options=["--accept", "Later."])
    project.keep("kill", "twice", options=["--accept", "Later."])
    project.build("no sync", "twice")
    assert project.knhk("sweep", "power.toml", "--seeds", "1") == EXIT_VALID


def test_a_failure_that_only_looks_like_a_fixed_one_stays_red(project, monkeypatch):
    older = project.fail("kill", "keeps eight")
    newer = project.fail("kill", "forgets")
    monkeypatch.setattr("harness.search.failures.stored_failures._is_duplicate", lambda *_: True)
    monkeypatch.setattr("harness.search.known_bugs.corpus_entry.plan_before_shrinking", lambda _: None)
    project.build("keeps eight")
    (newer / "plan.json").write_text((newer / "smallest/plan.json").read_text())
    assert project.sweep() == EXIT_INVALID
    assert (newer / "settled.json").exists() and not (older / "settled.json").exists()


@pytest.mark.parametrize("renamed", ["file", "both"])
@pytest.mark.usefixtures("without_shrinking")
def test_a_stored_failure_stays_with_its_renamed_subject(project, renamed):
    run = project.fail("kill", "forgets")
    if renamed != "file":
        Path("subject.toml").write_text(Path("subject.toml").read_text().replace('"sets"', '"shop"'))
    if renamed != "name":
        Path("subject.toml").rename("shop.toml")
        Path("pyproject.toml").write_text('[tool.knhk]\nsubject = "shop.toml"\n')
    assert project.sweep() == EXIT_INVALID and "failed again" in project.output
    assert project.knhk("replay", run) == EXIT_INVALID


@pytest.mark.usefixtures("without_shrinking")
def test_a_damaged_file_of_the_corpus_is_refused_by_name(project):
    file = project.keep("kill", "forgets")
    project.build()
    text = file.read_text()
    for content in (b"", b"{}", b"\0" * 100, text.encode("utf-16"), text[:4].encode(), b"version https://git-lfs\n"):
        file.write_bytes(content)
        assert project.sweep("--store", "empty") == EXIT_INVALID and file.name in project.output
        assert project.pytest("corpus") == pytest.ExitCode.TESTS_FAILED and file.name in project.output
        assert project.knhk("replay", file) == EXIT_BAD_INPUT and file.name in project.output
    file.write_text('{"input": [1, 2]}')
    assert project.sweep("--store", "empty") == EXIT_VALID and file.name in project.output


def test_a_kept_failure_follows_new_roles(project):
    file = project.keep("kill", "forgets")
    roles = "roles.metrics = { load = false, final_reads = false }\nroles.store = {}\n"
    Path("subject.toml").write_text(Path("subject.toml").read_text().replace("nodes = 1\n", roles))
    assert project.pytest(file) == pytest.ExitCode.TESTS_FAILED and "a known bug shows" in project.output
    project.build()
    assert project.pytest(file) == pytest.ExitCode.OK


def test_many_fixed_bugs_share_their_nearby_schedules(project, monkeypatch):
    file = project.keep("kill", "forgets")
    project.build(delay_s=0.01)
    monkeypatch.setattr(nearby, "SHARED_SHORT", 4)
    monkeypatch.setattr(nearby, "SHORT_MIN", 1)
    file.with_name("second.json").write_text(file.read_text())
    assert project.pytest("corpus") == pytest.ExitCode.OK
    assert project.output.count("3 nearby schedules were tried") == 2
    project.build("forgets", delay_s=0.2)
    assert project.pytest("corpus") == pytest.ExitCode.TESTS_FAILED and "2 failed" in project.output


def test_a_bug_that_needs_no_write_can_be_accepted(project):
    Path("kill.toml").write_text(Path("kill.toml").read_text().replace("rate = 80", "rate = 10"))
    file = project.keep("kill", "always invents", options=["--accept", "Later."])
    assert not read_entry(file).plan.operations
    assert project.pytest(file) == pytest.ExitCode.OK


def test_an_accepted_crash_does_not_keep_a_fixed_bug_from_passing(project):
    fixed = project.keep("power", "no sync")
    project.keep("kill", "task fails", options=["--accept", "Later."])
    assert project.pytest(fixed) == pytest.ExitCode.OK
