"""A change of the subject's file is proposed only if it lets skipped campaigns run."""

from harness.fit.fit import SIMULATOR, RunTarget
from harness.fit.runnable.improvements import find_improvements
from harness.fit.runnable.obstacles import runnable_campaigns
from harness.plan.bundled import bundled
from harness.subjects.subject import read_subject

PROGRAM = """
async def start(node): ...
"""
SKIPPED = [bundled()[name] for name in ("deposed-leader", "forgers")]


def where_for(tmp_path, lines):
    (tmp_path / "adapter.py").write_text(PROGRAM)
    (tmp_path / "mine.toml").write_text(f'name = "mine"\nadapter = "adapter.py"\n{lines}\n')
    return RunTarget("sim", read_subject(tmp_path / "mine.toml"))


def test_following_the_advice_lets_the_named_campaigns_run(tmp_path):
    before = where_for(tmp_path, 'types = ["register"]')
    assert runnable_campaigns(SKIPPED, before)[0] == []
    (only,) = find_improvements(SKIPPED, before)
    assert '"leader"' in only.advice and "mine.toml" in only.advice
    after = where_for(tmp_path, 'types = ["register"]\noffers = ["leader"]')
    assert [campaign.name for campaign, _ in runnable_campaigns(SKIPPED, after)[0]] == only.campaigns


def test_a_subject_without_consensus_is_not_asked_for_a_leader(tmp_path):
    assert find_improvements(SKIPPED, where_for(tmp_path, 'types = ["gset"]')) == []


def test_the_reference_mesh_has_no_file_to_change():
    assert find_improvements(SKIPPED, SIMULATOR) == []
