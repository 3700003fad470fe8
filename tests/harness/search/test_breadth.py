"""A time limit of `campaigns` leaves out no checker and no kind of fault."""

import re
from pathlib import Path

from checkers.compose import CHECKERS
from harness.plan.bundled import bundled
from harness.run.target import where_to
from harness.search import all_campaigns
from harness.search.all_campaigns import broadest_first, coverage_of
from harness.search.work import CampaignProgress

ROOT = Path(__file__).parents[3]


def on(backend, names):
    return [CampaignProgress.of(bundled()[name], where_to(backend, None), [0]) for name in names]


def covered(campaigns):
    return set().union(*(coverage_of(progress, 0) for progress in campaigns))


def test_a_few_campaigns_have_all_that_the_bundled_ones_test():
    runnable = [progress for progress in on("sim", bundled()) if progress.seeds_left]
    ordered = broadest_first(runnable, 0)
    assert set(ordered) == set(runnable) and len(ordered) == len(runnable)
    assert covered(ordered[:20]) == covered(runnable) != covered(runnable[:20])
    assert covered(ordered[:20]) >= {"fault byzantine", "fault power loss", "checker quorum", "checker membership"}


def test_make_campaign_runs_on_real_nodes_the_checkers_that_the_simulator_lacks():
    names = re.search(r"--real ([\w,-]+)", (ROOT / "Makefile").read_text())[1].split(",")
    only_real = {f"checker {name}" for name, checker in CHECKERS.items() if checker.not_simulated}
    in_bundled = only_real & covered(on("local", bundled()))
    assert "checker ticks" in in_bundled and in_bundled <= covered(on("local", names))


def test_a_users_own_campaign_stays_first(tmp_path):
    (tmp_path / "mine.toml").write_text(bundled()["baseline"].read_text())
    own = CampaignProgress.of(tmp_path / "mine.toml", where_to("sim", None), [0])
    assert broadest_first([own, *on("sim", ["forgers"])], 0)[0] is own


def test_only_a_time_limit_changes_the_order(tmp_path, monkeypatch):
    begun = []

    def note(rows, *_):
        begun.append([row.name for row in rows])
        return []

    monkeypatch.setattr(all_campaigns, "simulated_then_real", note)
    paths = [bundled()[name] for name in ("baseline", "halves", "forgers")]
    for seconds in (None, 60):
        all_campaigns.run_all(paths, [], seed=0, store=tmp_path, seconds=seconds)
    assert begun == [["baseline", "halves", "forgers"], ["forgers", "baseline", "halves"]]
