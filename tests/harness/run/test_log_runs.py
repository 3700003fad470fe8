"""The workload log in whole runs on the example's Raft, and how campaigns fit it."""

from pathlib import Path

import pytest
from msgspec.structs import replace

import knhk
from harness.backends.adapter_calls import declared
from harness.backends.backend import Op
from harness.explain.render import failing_anomalies
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.custom import object_of, workload_of
from harness.plan.workloads import BUNDLED
from harness.run.execution import execute
from harness.subjects.subject import read_subject

FILE = Path(__file__).parents[3] / "docs/examples/raft/log.toml"
OWN = knhk.Workload(type="log", operations=lambda *_: [("send", [1, 2])], spread=["send"], void=["send"])


def subject(variant="Node", **fields):
    return replace(read_subject(FILE).simulated(), python=f"raft_log:{variant}", **fields)


def planned(campaign, seed, system):
    return plan_for(read_campaign(bundled()[campaign]), seed, RunTarget("sim", system), source=campaign)


def verdict(campaign, seed, system):
    return execute(planned(campaign, seed, system), subject=system).verdict


@pytest.mark.parametrize(("campaign", "seed"), [("swarm-consensus", 1), ("swarm-consensus", 5), ("failover", 0)])
def test_the_correct_log_passes(campaign, seed):
    found = verdict(campaign, seed, subject())
    [figures] = [result.figures for result in found.results if result.checker == "log"]
    assert found.validity == "valid" and figures["entries_polled"] > figures["entries"] > 0, found


@pytest.mark.parametrize(
    ("variant", "seed", "anomaly"),
    [
        ("DropsDeletes", 3, "skipped-entry"),
        ("AppliesRetries", 1, "repeated-entry"),
        ("SortsAsStrings", 0, "reordered-entry"),
        ("CountsEntries", 1, "offset-conflict"),
        ("NeverSyncs", 4, "lost-entry"),
        ("RefusesLate", 5, "phantom-entry"),
    ],
)
def test_a_planted_bug_is_found(variant, seed, anomaly):
    assert f"log/{anomaly}" in failing_anomalies(verdict("swarm-consensus", seed, subject(variant)))


def test_only_a_subject_that_offers_compaction_gets_deletes_and_compactions():
    assert {op.action for op in planned("failover", 0, subject()).operations} == {"send", "poll", "delete", "compact"}
    plan = planned("failover", 0, subject(offers=("leader",)))
    assert {op.action for op in plan.operations} == {"send", "poll"}
    assert "no removes: raft-log does not offer compaction" in plan.fitted


def test_the_cursor_follows_entries_and_compactions():
    log, known, cursors = BUNDLED["log"], None, []
    for cursor, answer in [
        (0, []),
        (0, [[2, "a"], [5, None]]),
        (6, {"compacted": 9}),
        (9, [[9, "b"]]),
        (0, [[2, "a"]]),
    ]:
        known = log.knows(known, "poll", cursor, answer)
        cursors.append(log.chooses(known, "poll", None, 0.0)[1])
    assert cursors == [0, 6, 9, 10, 3]
    assert log.chooses(known, "compact", None, 0.0) == ("compact", 5)


def test_a_users_workload_of_the_type_log_keeps_its_own_rules():
    entry = object_of("k", f"{__name__}:OWN")
    op = declared(Op("k", "log", "send", [1, 2]), workload_of(entry))
    assert op.spread and op.void and not entry.checker
    assert workload_of(replace(entry, imported=False)).chooses is None
