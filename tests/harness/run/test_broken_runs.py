"""A run in which the harness failed stays unknown when it is judged again."""

import pytest

import knhk
from harness.run.runner import Runner
from harness.search.recheck import judge
from harness.support.errors import RunBroken


@pytest.mark.parametrize("known_from", ["history", "verdict"])
def test_a_broken_run_stays_unknown(tmp_path, monkeypatch, known_from):
    def crash_and_break(runner):
        runner.recorder.node(0, "crashed", 0, 0, 0, {"error": "exit 1"})
        raise RunBroken("the disk is full")

    monkeypatch.setattr(Runner, "run", crash_and_break)
    tables = {"cluster": {"nodes": 2}, "load": {"duration_s": 1}, "workloads": [{"type": "gset"}]}
    run = knhk.run(knhk.campaign("x", **tables), store=tmp_path)
    history = run.path / "history.jsonl"
    if known_from == "history":
        (run.path / "verdict.json").unlink()
    else:
        history.write_text("".join(history.read_text().splitlines(keepends=True)[:-1]))
    assert judge(history)[1] == run.verdict
    assert run.verdict.validity == "unknown" and "the disk is full" in str(run.verdict)
