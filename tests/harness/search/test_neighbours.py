"""Neighbours may explain lateness, and nothing else.  A run in doubt is tried again alone, and both tries stay."""

import time
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from checkers.compose import check
from checkers.history import NodeEvent
from checkers.verdict import Anomaly, CheckResult, Verdict
from harness.fit.fit import RunTarget
from harness.plan.campaign import Expect, parse_campaign
from harness.run.execution import TRIES, Result, until_decided
from harness.run.records.store import RETRIED, RunDirectory
from harness.search.loops import loop
from harness.search.search import search
from harness.search.seeds import neighbours, seed
from harness.search.seeds.neighbours import needs_retry_alone
from harness.search.seeds.seed import SeedResult
from harness.search.work import CampaignProgress, Until, Work
from harness.support.errors import EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID, BadInput
from tests.checkers.test_load import served
from tests.harness.search.test_timed_sweep import TINY

PLAN = SimpleNamespace(may_fill_machine=False, expect=Expect(), cluster=SimpleNamespace(nodes=3), campaign="tiny")


def outcome(book, share=0.0, *, own=False, verdict=None):
    book.phase("done")
    data = {"for_ns": int(share * book.at), "own": own}
    book.events.append(NodeEvent(node=0, name="starved", monotonic=0, wall=0, t=book.at, data=data))
    return Result(PLAN, book.history, verdict or check(book.history), None, 0, 0)


@pytest.mark.parametrize(
    ("answer", "share", "own", "validity", "again"),
    [
        (("ok", None), 0.2, False, "valid", False),
        (("ok", None), 0.9, False, "valid", True),
        (("ok", None), 1.0, True, "unknown", False),
        (("info", "time-out"), 0.0, False, "invalid", True),
        (("info", "time-out"), 1.0, False, "unknown", True),
        (("info", "time-out"), 1.0, True, "unknown", False),
        (("fail", "no"), 1.0, False, "invalid", False),
    ],
)
def test_only_lateness_is_in_doubt(answer, share, own, validity, again):
    result = outcome(served(*answer), share, own=own)
    assert (result.verdict.validity, needs_retry_alone(result)) == (validity, again)


@pytest.mark.parametrize(
    ("checkers", "share", "again"),
    [
        (["linearizable"], 1, False),
        (["latency", "durability"], 1, False),
        (["recovery"], 0, False),
        (["recovery"], 1, True),
    ],
)
def test_a_safety_anomaly_stands_and_so_does_a_deadline_on_an_idle_machine(checkers, share, again, monkeypatch):
    monkeypatch.setattr(neighbours, "_overload_could_explain", lambda *_: True)
    verdict = Verdict("invalid", [CheckResult(name, "invalid", [Anomaly("some", "-", [])]) for name in checkers])
    assert needs_retry_alone(outcome(served("ok", None), share, verdict=verdict)) == again


def test_tries_go_on_from_their_number():
    late, told = Result(PLAN, None, Verdict("unknown", [], load="outside"), None, 0, 0), []
    until_decided(lambda: late, told.append, range(2, TRIES + 2))
    assert [one.number for one in told] == [2, 3]


def stand_in(campaign, number, _where, store, *, shared=False, earlier=(), **_):
    """Seed 0 behaves as the campaign's `shows` says.  Each try notes when it ran."""
    begun, run = time.monotonic(), RunDirectory.in_store(store, campaign.name, number).path
    time.sleep(60 if earlier and campaign.shows == "slow" else 0.2)
    (run / "verdict.json").write_text(f"{begun} {time.monotonic()}")
    passed = SeedResult(number, "valid", True, [], 1, 1, [], str(run), retried=list(earlier))
    if number or not (shared or campaign.shows == "always"):
        return passed
    if campaign.shows == "no start":
        raise BadInput("tiny", "", "n0 does not answer")
    failed = {"validity": "invalid", "as_expected": False, "anomalies": ["latency/slow-answers"]}
    return msgspec.structs.replace(passed, **failed, in_doubt=shared and campaign.shows != "unsafe")


@pytest.fixture
def swept(tmp_path, monkeypatch):
    monkeypatch.setattr(seed, "run_seed", stand_in)

    def swept(shows, seeds=5, until=Until()):  # noqa: B008
        campaign = parse_campaign(TINY.replace("Nothing.", shows), source="tiny")
        work = Work([CampaignProgress(campaign, RunTarget("local"), iter(range(seeds)), seeds)], 2, tmp_path)
        list(search(work, until))
        return work.totals

    return swept


def test_a_late_run_is_tried_again_alone_and_counted(swept, tmp_path):
    result = swept("late")
    assert (result.exit_code, result.seeds, result.max_clusters) == (EXIT_VALID, 5, 2)
    assert result.coverage.lines()[-1].startswith("retries: 1, because other runs")
    first, second = sorted(tmp_path.glob("tiny/*Z-0"))
    assert "neighbours" in (first / RETRIED).read_text() and not (second / RETRIED).exists()
    times = {run: [*map(float, Path(run, "verdict.json").read_text().split())] for run in tmp_path.glob("tiny/*Z-*")}
    begun, ended = times.pop(second)
    assert len(times) == 5 and all(end <= begun or ended <= begin for begin, end in times.values())


@pytest.mark.parametrize(
    ("shows", "seeds", "code", "retries"),
    [
        ("always", 2, EXIT_INVALID, 1),
        ("unsafe", 2, EXIT_INVALID, 0),
        ("late", 1, EXIT_INVALID, 0),
        ("no start", 2, 0, 1),
    ],
)
def test_what_stands(swept, shows, seeds, code, retries):
    result = swept(shows, seeds)
    assert (result.exit_code, len(result.coverage.retries), result.seeds) == (code, retries, seeds)


def test_an_anomaly_whose_try_alone_does_not_end_is_not_green(swept, monkeypatch):
    monkeypatch.setattr(loop, "REAL_GRACE_S", 1.5)
    monkeypatch.setattr(loop, "FINISH_S", 0)
    result = swept("slow", 2, Until(0.1))
    assert result.exit_code == EXIT_UNKNOWN and "no time was left to retry it alone" in result.lost[-1]
