"""A run of real nodes is tried again if chance has decided its verdict, and no other run is."""

import pytest

from checkers.evidence.evidence import NO_PROCESSOR
from checkers.verdict import CheckResult, Verdict
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.compiler import compile_campaign
from harness.run import execution
from harness.run.execution import TRIES, Result, until_decided
from harness.search.seeds import seed
from tests.harness.search.test_timed_sweep import TINY

PLANS = {name: compile_campaign(read_campaign(bundled()[name]), 0, source=name) for name in ("baseline", "beyond-f")}


@pytest.mark.parametrize(
    ("campaign", "validity", "load", "runs"),
    [
        ("baseline", "unknown", "outside", TRIES),
        ("baseline", "unknown", "own", 1),
        ("baseline", "unknown", None, 1),
        ("baseline", "invalid", "outside", 1),
        ("baseline", "valid", None, 1),
        ("beyond-f", "valid", None, TRIES),
        ("beyond-f", "invalid", None, 1),
    ],
)
def test_the_field_decides_about_another_try_and_no_note_does(campaign, validity, load, runs):
    tried = []

    def run():
        tried.append(validity)
        result = CheckResult(checker="partition", validity=validity, notes=[NO_PROCESSOR])
        return Result(PLANS[campaign], None, Verdict(validity, [result], load=load), None, 0.0, 0.0)

    assert until_decided(run).verdict.validity == validity
    assert len(tried) == runs


def test_every_try_is_stored_and_shown(tmp_path, monkeypatch, capsys):
    """The simulator stands in for real nodes whose first try meets outside load."""
    first, check = [Verdict("unknown", [], load="outside")], execution.check
    monkeypatch.setattr(execution, "check", lambda history, custom: first.pop() if first else check(history))
    monkeypatch.setattr(seed, "has_virtual_time", lambda backend: False)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.chdir(tmp_path)
    (tmp_path / "tiny.toml").write_text(TINY)
    options = ["-p", "knhk_pytest", "-p", "no:faulthandler", "--capture=sys", "--knhk-seeds=1", "--junitxml=junit.xml"]
    assert pytest.main([*options, "tiny.toml"]) == 0
    output = capsys.readouterr().out
    assert "retried: 1 run" in output and "was retried, because load from outside" in output
    junit = (tmp_path / "junit.xml").read_text()
    assert '"knhk-tries" value="2"' in junit and '"knhk-retry-reason" value="outside-load"' in junit
    earlier, last = sorted(tmp_path.glob("store/tiny/*-0"))
    assert (earlier / "retried.json").read_text() == '{"number":1,"reason":"outside-load"}\n'
    assert (earlier / "history.jsonl").is_file() and not (last / "retried.json").exists()
