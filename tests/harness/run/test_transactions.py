"""The workloads for transactions find the planted isolation bugs of a simulated store, and pass the correct one."""

from collections import Counter
from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.cli.parser import main
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.workloads.transactions import WRITES_PER_KEY
from harness.report.cycle import finding
from harness.run.execution import execute
from harness.shrink import clues
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from tests.further_cases import nightly

STORE = Path(__file__).with_name("txn_store.py")


@pytest.fixture
def store(tmp_path):
    def where(type, bug="", consistency="serializable"):
        lines = [
            f'name = "store"\nadapter = "{STORE}"\ntypes = ["{type}"]\nconsistency = "{consistency}"\nnodes = 1',
            f'options = {{ bug = "{bug}", lists = {str(type == "list-append").lower()} }}',
        ]
        (tmp_path / "subject.toml").write_text("\n".join(lines))
        return RunTarget("sim", read_subject(tmp_path / "subject.toml"))

    return where


def planned(name, where, seconds=None):
    campaign = read_campaign(bundled()[name])
    if seconds:
        campaign = replace(campaign, load=replace(campaign.load, duration_s=seconds))
    plan = plan_for(campaign, 0, where, source=name)
    assert plan_obstacles(plan, "sim", where.subject) == []
    return plan


def run(plan, where):
    return execute(plan, subject=where.subject, repeat=False)


def found(result):
    return {anomaly.name for check in result.verdict.results for anomaly in check.anomalies}


@pytest.mark.parametrize(
    ("type", "bug", "consistency", "anomaly"),
    [
        ("list-append", "write-skew", "serializable", "G2-item"),
        ("list-append", "read-committed", "snapshot-isolation", "G-single"),
        ("list-append", "dirty-write", "read-committed", "G1a"),
        ("list-append", "dropped-commit", "serializable", "lost-write"),
        ("rw-register", "write-skew", "serializable", "G2-item"),
        ("rw-register", "no-conflicts", "snapshot-isolation", "lost-update"),
        ("bank", "no-conflicts", "serializable", "wrong-total"),
        ("bank", "dropped-commit", "serializable", "wrong-balance"),
    ],
)
def test_a_planted_bug_is_found_without_faults(store, type, bug, consistency, anomaly):
    where = store(type, bug, consistency)
    assert anomaly in found(run(planned(type, where, 0.5), where))


@pytest.mark.parametrize(
    ("type", "campaign"),
    [
        *((type, campaign) for type in ("list-append", "rw-register", "bank") for campaign in ("", "swarm-consensus")),
        *nightly(("list-append", "outages"), ("rw-register", "disk-errors")),
    ],
)
def test_the_correct_store_is_valid(store, type, campaign):
    where = store(type, consistency="strict-serializable")
    assert run(planned(campaign or type, where, None if campaign else 0.5), where).verdict.validity == "valid"


def test_write_skew_is_valid_as_snapshot_isolation(store):
    where = store("list-append", "write-skew", "snapshot-isolation")
    assert run(planned("list-append", where, 0.5), where).verdict.validity == "valid"


def test_keys_rotate_for_all_clients_and_final_reads_cover_them(store):
    where = store("list-append")
    plan = planned("list-append", where, 1)
    appends = [(op.client, key) for op in plan.operations for function, key, _ in op.value if function == "append"]
    counts = Counter(key for _, key in appends)
    assert max(counts.values()) == WRITES_PER_KEY and len(counts) > 25
    assert all(len({client for client, key in appends if key == full}) > 2 for full, _ in counts.most_common(20))
    operations = run(plan, where).evidence.operations
    written = {key for op in operations for function, key, _ in op.value if function == "append"}
    assert written <= {key for op in operations if op.final and op.ok for _, key, _ in op.value}


def test_a_cycle_is_drawn_and_shrinking_starts_from_it(store):
    where, target = store("list-append", "write-skew"), "transactions/G2-item"
    plan = planned("list-append", where, 1)
    result = run(plan, where)
    anomaly = next(clues.anomalies_named(result.verdict, target))
    edges = anomaly.data["cycle"]["edges"]
    edges[0]["sentence"] = "a <b> key"
    picture = finding(anomaly)
    assert picture.count("<rect") == picture.count('class="tip"') == len(edges) and "A &lt;b&gt; key." in picture
    candidates = clues.only_its_transactions(plan, result, target)
    smaller = next(candidate for candidate in candidates if "G2-item" in found(run(candidate, where)))
    assert len(smaller.operations) <= 6


def test_an_unknown_model_is_refused_with_its_place(store):
    with pytest.raises(BadInput, match=r'subject.toml: line 4: consistency: no consistency model "serial"; one of '):
        store("list-append", consistency="serial")


def test_check_subject_accepts_the_store(store, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    assert main(["check-subject", str(store("list-append").subject.file)]) == 0
    assert "place of the data" in capsys.readouterr().out
