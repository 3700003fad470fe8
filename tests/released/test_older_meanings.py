"""A stored run keeps the meaning that its version gave to the user's files.  A new run has today's meaning."""

import json

import pytest

import knhk
from harness.cli.parser import main
from harness.support.errors import BadInput
from tests.harness.aio.programs_here import ACTIONS, a_program, run_alone

pytestmark = pytest.mark.usefixtures("without_shrinking")

MUTEX = """
async def start(node):
    return Mutex()

class Mutex(dict):
    def acquire(self, key, owner):
        if self.setdefault(key, owner) != owner:
            raise KeyError("taken")

    def release(self, key, owner):
        if self.get(key) != owner:
            raise KeyError("not yours")
        del self[key]
"""


def expecting(value):
    return (
        f"async def start(node):\n    assert node.options['rules']['mode'] == {value}\n    return Actions()\n{ACTIONS}"
    )


def as_of_0_6(run):
    """Remove from a stored run what version 0.7.0 has added."""
    header, *events = (run / "history.jsonl").read_text().splitlines(keepends=True)
    header = json.loads(header)
    plan = header["plan"]
    for key in ("subject_keys", "subject_deadline_ns", "settings"):
        plan.pop(key, None)
    del plan["recovery"]["repeats_load"]
    header["versions"]["knhk-harness"] = "0.6.0"
    (run / "plan.json").write_text(json.dumps(plan))
    (run / "history.jsonl").write_text("".join([json.dumps(header) + "\n", *events]))


def test_exceptions_for_conflicts_are_unknown_only_in_a_new_plan(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    subject = a_program(tmp_path, MUTEX, type="lock")
    run = run_alone(subject, workloads=[{"type": "lock", "objects": 1, "clients": 4, "rate": 30}]).path
    assert main(["check", str(run)]) == main(["replay", str(run)]) == 2
    as_of_0_6(run)
    assert main(["check", str(run)]) == main(["replay", str(run)]) == 0


def test_one_of_is_a_choice_only_since_0_7(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    options = "options.rules.mode = { one_of = ['strict'] }"
    run = run_alone(a_program(tmp_path, expecting("'strict'"), toml=options)).path
    assert knhk.replay(run).verdict.validity == "valid"
    subject = a_program(tmp_path, expecting("{'one_of': ['strict']}"), toml=options)
    with pytest.raises(BadInput, match="AssertionError"):
        run_alone(subject)
    as_of_0_6(run)
    replayed = knhk.replay(run, store=tmp_path)
    assert replayed.verdict.validity == knhk.replay(replayed.path).verdict.validity == "valid"
