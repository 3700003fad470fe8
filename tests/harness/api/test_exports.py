"""What a run finds, `export` and `check` find again, and a correct run stays valid.

test_histories.py has registers and locks.
"""

from pathlib import Path

import pytest
from msgspec.structs import replace

import knhk
from checkers.jepsen.export import edn_lines
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import campaign_from, read_campaign
from harness.run.execution import execute
from harness.subjects.subject import Subject, read_subject
from harness.support.places import ROOT

EXAMPLES, RUN_TESTS = ROOT / "docs/examples", ROOT / "tests/harness/run"


@pytest.fixture
def round_trip(tmp_path):
    """Return a function that gives the anomalies of a run and those of its export; without any, the validity."""

    def both(subject, campaign, model, *, seed=0, **options):
        run = execute(plan_for(campaign, seed, RunTarget("sim", subject), source="test"), subject=subject, repeat=False)
        (tmp_path / "h.edn").write_text("\n".join(edn_lines(run.evidence)) + "\n")
        checked = knhk.check(tmp_path / "h.edn", model, **options)
        in_run = {anomaly.name for result in run.verdict.results for anomaly in result.anomalies}
        return in_run or {run.verdict.validity}, {anomaly.name for anomaly in checked.anomalies} or {checked.validity}

    return both


def calm(type, **workload):
    fields = {"cluster": {"nodes": 3}, "load": {"duration_s": 2}, "workloads": [{"type": type, **workload}]}
    return campaign_from({"name": "calm", "shows": "Nothing.", **fields}, source="test")


def swarm():
    return read_campaign(bundled()["swarm-consensus"])


@pytest.mark.parametrize("objects", [1, 2])
@pytest.mark.parametrize(
    ("variant", "expected"),
    [
        ("Node", "valid"),
        ("FollowersRefuse", "valid"),
        ("LosesOne", "lost"),
        ("NeverRemoves", "duplicated"),
        ("Invents", "unexpected"),
        ("OneHolds", "unknown"),
    ],
)
def test_queues(round_trip, variant, expected, objects):
    subject = Subject(name="lone", python=f"lone_queues:{variant}", file=RUN_TESTS / "s.toml", types=("queue",))
    found = round_trip(subject, calm("queue", rate=30, objects=objects), "total-queue", repeats=False)
    assert found == ({expected}, {expected})


@pytest.mark.parametrize(
    ("variant", "seed", "expected"),
    [
        ("Node", 1, "valid"),
        ("DropsDeletes", 3, "skipped-entry"),
        ("AppliesRetries", 1, "repeated-entry"),
        ("SortsAsStrings", 0, "reordered-entry"),
        ("CountsEntries", 1, "offset-conflict"),
        ("NeverSyncs", 4, "lost-entry"),
        ("RefusesLate", 5, "phantom-entry"),
    ],
)
def test_logs(round_trip, variant, seed, expected):
    subject = replace(read_subject(EXAMPLES / "raft/log.toml").simulated(), python=f"raft_log:{variant}")
    in_run, in_export = round_trip(subject, swarm(), "kafka", seed=seed)
    assert expected in in_export and in_export <= in_run


@pytest.mark.parametrize(
    ("type", "bug", "expected"),
    [
        ("list-append", "", "valid"),
        ("list-append", "write-skew", "G2-item"),
        ("list-append", "dropped-commit", "lost-write"),
        ("rw-register", "", "valid"),
        ("rw-register", "no-conflicts", "lost-update"),
        ("bank", "", "valid"),
        ("bank", "no-conflicts", "wrong-total"),
        ("bank", "dropped-commit", "wrong-balance"),
    ],
)
def test_transactions_and_banks(round_trip, tmp_path, type, bug, expected):
    lines = [
        f'name = "store"\nadapter = "{RUN_TESTS / "txn_store.py"}"\ntypes = ["{type}"]\nnodes = 1',
        f'consistency = "serializable"\noptions = {{ bug = "{bug}", lists = {str(type == "list-append").lower()} }}',
    ]
    (tmp_path / "subject.toml").write_text("\n".join(lines))
    campaign = read_campaign(bundled()[type])
    workloads = [replace(workload, objects=1 if type == "bank" else 2) for workload in campaign.workloads]
    campaign = replace(campaign, load=replace(campaign.load, duration_s=0.5), workloads=workloads)
    options = {"total": 0, "negative_balances": True} if type == "bank" else {"consistency_models": "serializable"}
    in_run, in_export = round_trip(read_subject(tmp_path / "subject.toml"), campaign, type, **options)
    assert expected in in_run and in_export == in_run


@pytest.mark.parametrize(
    ("type", "model", "variant", "expected"),
    [
        ("gset", "g-set", "Node", "valid"),
        ("gset", "g-set", "FirstMissesOne", "lost"),
        ("gcounter", "g-counter", "Node", "valid"),
        ("gcounter", "g-counter", "FirstMissesOne", "out-of-bounds"),
        ("pncounter", "pn-counter", "Node", "valid"),
        ("pncounter", "pn-counter", "FirstMissesOne", "out-of-bounds"),
    ],
)
def test_sets_and_counters(round_trip, type, model, variant, expected):
    subject = Subject(name="flood", python=f"flooding:{variant}", file=Path(__file__), types=(type,))
    in_run, in_export = round_trip(subject, calm(type, rate=30), model)
    assert expected in in_run and in_export == {expected}
