"""The workload owned-keys in whole runs, and how campaigns fit it."""

from pathlib import Path

import pytest

import knhk
from harness.explain.render import failing_anomalies
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.workloads.owned_keys import Keys
from harness.run.execution import execute
from harness.subjects.subject import Subject

OWN = [name for name in bundled() if name.startswith("keys-")]


def subject(variant="Node", **keys):
    fields = {"types": ("owned-keys",), "owned_keys": Keys(**{"value_bytes_max": 2000, **keys})}
    return Subject(name="keys", python=f"key_mesh:{variant}", file=Path(__file__).with_name("keys.toml"), **fields)


def planned(campaign, mesh):
    return plan_for(read_campaign(bundled()[campaign]), 1, RunTarget("sim", mesh), source=campaign)


def verdict(campaign, mesh):
    return execute(planned(campaign, mesh), subject=mesh).verdict


@pytest.mark.parametrize("campaign", [*OWN, "halves", "restarts", "power-cuts", "leaves", "late-join"])
def test_a_correct_mesh_passes(campaign):
    found = verdict(campaign, subject())
    assert found.validity == "valid" and not any("no checker" in note for note in found.notes), found


@pytest.mark.parametrize(
    ("campaign", "mesh", "anomaly"),
    [
        ("keys-absence", subject("IgnoresDeletes"), "undeleted-key"),
        ("halves", subject("IgnoresDeletes"), "undeleted-key"),
        ("keys-restarts", subject("CountsAnew"), "stale-key"),
        ("keys-large", subject("CutsValues"), "phantom-value"),
        ("restarts", subject(durable=True), "missing-key"),
    ],
)
def test_a_planted_bug_is_found(campaign, mesh, anomaly):
    assert f"owned_keys/{anomaly}" in failing_anomalies(verdict(campaign, mesh))


def test_only_the_owner_writes_and_others_read():
    operations = planned("keys-calm", subject()).operations
    assert {op.action for op in operations if not op.object.startswith(f"n{op.node}.")} == {"read"}


def test_a_subject_gets_only_what_it_takes():
    plan = planned("keys-absence", subject(deletes=False))
    assert {op.action for op in plan.operations} == {"set", "read"} and "no deletes: keys has none" in plan.fitted
    assert {len(op.value) for op in planned("keys-large", subject()).operations if op.value} == {2000}


def test_a_script_sets_and_deletes_keys(tmp_path):
    with knhk.Cluster(nodes=2, subject=subject().file, store=tmp_path) as cluster:
        cluster[0].invoke("set", "a", object="n0.k")
        cluster.sleep(1)
        assert cluster[1].invoke("read", object="n0.k") == "a"
        cluster[0].invoke("delete", object="n0.k")
    assert cluster.result.verdict.validity == "valid"
