"""A probe of `check-subject` is invalid on purpose, so no command takes it for a failure of the subject."""

import json
import re
import shutil
from pathlib import Path

import pytest

from checkers.verdict import Anomaly, Verdict, result
from harness.cli.parser import main
from harness.explain.probes import NOTE, fails_on_purpose
from harness.plan.stored_plan import read_plan
from harness.run.records.store import read_verdict

SUBJECT = 'name = "one"\nadapter = "{module}.py"\ntypes = ["register"]\nnodes = 1\nnetworked = false\n'
REGISTER = """
import asyncio, os

async def start(node):
    return Register(node.data)

class Register:
    def __init__(self, folder):
        self.folder = folder

    def write(self, key, value):
        with open(self.folder / "new", "w") as file:
            file.write(str(value))
            file.flush()
            os.fsync(file.fileno())
        os.replace(self.folder / "new", self.folder / key)
        folder = os.open(self.folder, os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)

    def read(self, key):
        READS
        path = self.folder / key
        return int(path.read_text()) if path.exists() else None
"""
PROBES = Path("store/check-subject/probes")
"""Stores of earlier releases have their probes here, too, so this path must not change."""


def write_project(folder: Path, *, reads: str = "pass") -> None:
    module = f"register_{folder.name}"
    (folder / "pyproject.toml").write_text('[tool.knhk]\nsubject = "subject.toml"\n')
    (folder / "subject.toml").write_text(SUBJECT.format(module=module))
    (folder / f"{module}.py").write_text(REGISTER.replace("READS", reads))


@pytest.fixture
def knhk(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)

    def run(*arguments, code=0):
        exit_code = main([str(argument) for argument in arguments])
        printed = "".join(capsys.readouterr())
        assert exit_code == code, printed
        return printed

    return run


@pytest.fixture(scope="module")
def checked_project(tmp_path_factory):
    folder = tmp_path_factory.mktemp("checked")
    write_project(folder)
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        assert main(["check-subject"]) == 0
    return folder


@pytest.fixture
def probe(checked_project, knhk, tmp_path, capsys):
    """The invalid probe of a correct register, in a copy of its project."""
    shutil.copytree(checked_project, tmp_path, symlinks=True, dirs_exist_ok=True)
    capsys.readouterr()
    (run,) = PROBES.glob("*Z-0")
    assert read_verdict(run).validity == "invalid"
    return run


@pytest.mark.parametrize("store", [(), ("store/check-subject",), (PROBES,)])
def test_a_correct_subject_has_no_failure_to_show_or_keep(knhk, probe, store):
    assert "has no failed run" in knhk("show", *store, code=64)
    assert "is no failed run" in knhk("keep", *store, code=64)
    assert not Path("corpus").exists()


def test_the_store_of_a_correct_subject_passes_a_new_check(knhk, probe):
    assert knhk("check").splitlines()[-1] == "2 histories, 2 as expected"
    records = [json.loads(line) for line in knhk("check", "--json").splitlines() if line.startswith("{")]
    assert [record["validity"] for record in records] == ["valid", "valid"]
    assert "has only probes" in knhk("check", PROBES, code=64)


@pytest.mark.parametrize("store", ["store", "store/check-subject"])
def test_a_report_has_no_probe(knhk, probe, store):
    knhk("report", store)
    assert list(Path(store, "report").glob("probes-*.html")) == []


def test_an_older_failure_is_not_hidden_by_a_probe(knhk, probe):
    """The same files are a failure in any other place, even in a campaign of the user that is named `probes`."""
    failure = Path("store/probes/20200101T000000.000000Z-0")
    shutil.copytree(probe, failure)
    shown = knhk("show")
    assert f"the newest failure: {failure}" in shown and NOTE not in shown
    assert "3 histories, 2 as expected, 1 invalid" in knhk("check", code=1)
    knhk("keep")
    assert (failure / "smallest").is_dir() and not (probe / "smallest").exists()


def test_a_named_probe_is_read_with_a_note_and_its_wipe_is_not_kept(knhk, probe):
    for path in (probe, PROBES / "latest", probe / "history.jsonl"):
        assert NOTE in knhk("show", path)
        assert NOTE in knhk("check", path, code=1)
    assert NOTE in knhk("shrink", probe)
    for path in (probe, PROBES / "latest", probe / "smallest"):
        assert "on purpose" in knhk("keep", path, code=64)


def test_the_wipe_does_not_explain_a_crash(probe):
    plan, verdict = read_plan(probe / "plan.json"), read_verdict(probe)
    crash = result("crashes", [Anomaly("node-crashed", "exit 3", [])])
    assert fails_on_purpose(plan, verdict)
    assert not fails_on_purpose(plan, Verdict("invalid", [*verdict.results, crash]))


def test_the_replay_of_a_probe_is_a_probe(knhk, probe):
    assert NOTE in knhk("replay", probe, code=1)
    assert len(list(PROBES.glob("*Z-0"))) == 2
    assert "has no failed run" in knhk("show", code=64)


def test_a_crash_in_a_probe_is_shown_and_kept_by_the_printed_path(knhk, tmp_path):
    """Only the probes use this key.  Its read returns a value that nobody wrote, and then the node ends."""
    ends_soon = "asyncio.get_running_loop().call_later(0.001, os._exit, 3)"
    write_project(tmp_path, reads=f"if key == 'register': {ends_soon}; return 5")
    checked = knhk("check-subject", code=1)
    run = Path(re.search("explain the run: .* show (.*)", checked)[1])
    assert run.parent.resolve() == PROBES.resolve()
    assert "node-crashed" in knhk("show", run)
    assert "kept: " in knhk("keep", run)
