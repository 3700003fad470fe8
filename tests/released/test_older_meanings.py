"""A stored history keeps the meaning that its version gave to it.  A replay is a new run, with today's meaning."""

import json

import pytest

from harness.cli.parser import main
from tests.harness.aio.programs_here import a_program, run_alone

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


def as_of_0_6(run):
    """Remove from a stored run what version 0.7.0 has added."""
    header, *events = (run / "history.jsonl").read_text().splitlines(keepends=True)
    header = json.loads(header)
    plan = header["plan"]
    for key in ("subject_keys", "subject_deadline_ns", "settings"):
        plan.pop(key, None)
    plan["format"] = 1
    header["versions"]["knhk-harness"] = "0.6.0"
    (run / "plan.json").write_text(json.dumps(plan))
    (run / "history.jsonl").write_text("".join([json.dumps(header) + "\n", *events]))


def test_exceptions_for_conflicts_are_unknown_only_in_a_new_plan(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    subject = a_program(tmp_path, MUTEX, type="lock")
    run = run_alone(subject, workloads=[{"type": "lock", "objects": 1, "clients": 4, "rate": 30}]).path
    assert main(["check", str(run)]) == main(["replay", str(run)]) == 2
    as_of_0_6(run)
    assert main(["check", str(run)]) == 0
    assert main(["replay", str(run)]) == 2
