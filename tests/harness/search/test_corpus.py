"""Known bugs are found again by `pytest harness/`, before any campaign."""

import subprocess
import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.cli.parser import main
from harness.fit.fit import plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.plan import encode_plan
from harness.run.execution import execute
from harness.run.target import where_to
from harness.search.known_bugs import corpus, retest
from knhk_mesh.crdt.lwwregister import LWWRegister

ROOT = Path(__file__).resolve().parents[3]
LAUNCHER = ROOT / "tests" / "planted_bugs" / "launch.py"


def run_pytest(bug, *arguments):
    command = [sys.executable, str(LAUNCHER), bug, "pytest", "-p", "no:cacheprovider", *arguments]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=300, check=False)


@pytest.mark.parametrize(
    ("bug", "code", "said"), [("nothing", 0, "1 passed"), ("never_dialled_again", 1, "a known bug shows")]
)
def test_an_entry_fails_only_if_its_bug_is_back(bug, code, said):
    done = run_pytest(bug, "harness/corpus/halves-lost-write.json")
    assert done.returncode == code and said in done.stdout, done.stdout


def test_the_entry_of_the_stalled_catch_up_shows_its_bug():
    done = run_pytest("ancestors_fill_the_answer", "harness/corpus/split-heads-lost-write.json")
    assert done.returncode == 1 and "a known bug shows" in done.stdout, done.stdout


def retested(path):
    entry = corpus.read_entry(path)
    return corpus.retest_lines(entry, corpus.retest(entry, corpus.SIMULATOR))


def test_the_mesh_has_none_of_the_known_bugs():
    paths = sorted(corpus.CORPUS.glob("*.json"))
    assert paths and [retested(path) for path in paths] == [[]] * len(paths)


def test_known_bugs_run_before_the_campaigns():
    collected = run_pytest("nothing", "harness/", "--collect-only", "-q").stdout.splitlines()
    known = len(list(corpus.CORPUS.glob("*.json")))
    assert [("harness/corpus/" in line) for line in collected[: known + 1]] == [True] * known + [False]


def test_the_smallest_schedule_of_a_run_is_kept_once(registers, monkeypatch, tmp_path, capsys):
    monkeypatch.setattr(corpus, "CORPUS", tmp_path / "corpus")
    with monkeypatch.context() as planted:
        planted.setattr(LWWRegister, "_take", lambda self, write: setattr(self, "_last", write))
        assert main(["run", registers, "--store", str(tmp_path)]) == 1
        run = str(tmp_path / "registers" / "latest")
        assert main(["keep", run, "The last write to arrive won."]) == 0
        (path,) = corpus.CORPUS.glob("*.json")
        assert "a known bug shows: The last write to arrive won." in retested(path)
    assert retested(path) == []
    assert main(["keep", run, "Again."]) == 64 and "is there already" in capsys.readouterr().err
    assert main(["keep", str(tmp_path / "corpus"), "Nothing."]) == 64 and "is no failed run" in capsys.readouterr().err


@pytest.mark.parametrize("only_cas", [True, False])
def test_a_correct_register_passes_the_control_run_whatever_the_schedule_has(only_cas):
    where = where_to("sim", ROOT / "docs/examples/raft/subject.toml")
    plan = plan_for(read_campaign(bundled()["register"]), 0, where, source="register")
    cas = next(op for op in plan.operations if op.action == "cas" and op.seen is not None)
    operations = (replace(cas, seen=None, value=[1, 2]),) if only_cas else plan.operations
    control = retest._control_plan(replace(plan, operations=operations))
    assert execute(control, subject=where.subject).verdict.validity == "valid"


def test_a_copy_of_a_plan_is_not_taken_for_a_known_bug(tmp_path):
    entry = corpus.CORPUS / "halves-lost-write.json"
    copy = tmp_path / "edited.json"
    copy.write_bytes(encode_plan(corpus.read_entry(entry).plan))
    assert corpus.is_entry_file(entry) and not corpus.is_entry_file(copy)
    assert main(["replay", str(copy), "--store", str(tmp_path)]) == 0
