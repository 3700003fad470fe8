"""Writes to a register that are sent as a chain of compare-and-sets."""

import shutil
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

import knhk
from harness.explain.render import failing_anomalies
from harness.explain.schedule import schedule_lines
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import read_campaign
from harness.plan.plan import Plan, PlannedOperation, encode_plan
from harness.run.execution import execute
from harness.run.load.chain import TRIALS
from harness.shrink.shrink import Shrinker
from harness.subjects.subject import read_subject
from harness.support.places import ROOT

TENTH_S = 10**8


@pytest.fixture(scope="module")
def subject_of(tmp_path_factory):
    folder = tmp_path_factory.mktemp("chain")
    shutil.copy(Path(__file__).with_name("lone_register.py"), folder)

    def subject_of(variant):
        file = folder / f"{variant}.toml"
        file.write_text(f'name = "x"\npython = "lone_register:{variant}"\ntypes = ["register"]')
        return read_subject(file)

    return subject_of


def writes_and_a_read(subject, *, chained):
    """Three clients write 1 to 30 in turn."""
    campaign = knhk.campaign(
        "x", workloads=[{"type": "register", "object": "r", "objects": 1}], cluster={"nodes": 1}, load={"duration_s": 4}
    )
    writes = [
        PlannedOperation(value, value * TENTH_S, f"c{value % 3}", 0, "r", "register", "write", value, chained=chained)
        for value in range(1, 31)
    ]
    read = PlannedOperation(31, 31 * TENTH_S, "c0", 0, "r", "register", "read")
    return replace(plan_for(campaign, 0, RunTarget("sim", subject), source="x"), operations=(*writes, read))


def sent(run):
    return [op for op in run.evidence.operations if op.invoke.by_client and op.action != "read"]


def test_only_a_chain_shows_a_lost_write_that_others_follow(subject_of):
    subject = subject_of("LosesAWrite")
    assert execute(writes_and_a_read(subject, chained=False), subject=subject).verdict.validity == "valid"
    assert execute(writes_and_a_read(subject, chained=True), subject=subject).verdict.validity == "invalid"


def test_each_link_expects_what_another_client_wrote_and_a_stored_plan_replays(subject_of):
    subject = subject_of("Node")
    plan = writes_and_a_read(subject, chained=True)
    run = execute(plan, subject=subject)
    assert run.verdict.validity == "valid"
    assert [op.value for op in sent(run) if op.ok] == [1, *([value - 1, value] for value in range(2, 31))]
    assert execute(msgspec.json.decode(encode_plan(plan), type=Plan), subject=subject).trace_hash == run.trace_hash


def test_a_subject_without_cas_keeps_its_writes(subject_of):
    subject = subject_of("WithoutCas")
    run = execute(writes_and_a_read(subject, chained=True), subject=subject)
    assert run.verdict.validity == "valid"
    assert sum(op.ok and op.action == "write" for op in sent(run)) == 30 - TRIALS


def test_a_chain_shrinks_to_the_lost_write_and_a_read(subject_of):
    subject = subject_of("LosesAWrite")
    plan = writes_and_a_read(subject, chained=True)
    first_step = schedule_lines(replace(plan, operations=plan.operations[:1]))
    assert "as a cas from the value that any client saw last" in "".join(first_step)
    shrinker = Shrinker(
        plan, failing_anomalies(execute(plan, subject=subject).verdict)[0], where=RunTarget("sim", subject)
    )
    list(shrinker.steps())
    assert [(op.action, op.value) for op in shrinker.plan.operations] == [("write", 20), ("read", None)]
    assert b'"chained"' not in encode_plan(shrinker.plan)


def test_half_of_the_runs_of_a_bundled_swarm_have_a_chain(subject_of):
    where = RunTarget("sim", subject_of("Node"))
    swarm = read_campaign(ROOT / "harness/campaigns/swarm/swarm-consensus.toml")

    def chains(campaign):
        plans = [plan_for(campaign, seed, where, source="x") for seed in range(20)]
        return sum(b'"chained"' in encode_plan(plan) for plan in plans)

    assert 6 <= chains(swarm) <= 14
    assert chains(read_campaign(ROOT / "harness/campaigns/swarm/swarm-crashes.toml")) == chains(swarm)
    assert chains(replace(swarm, fit=replace(swarm.fit, enabled=False))) == 0
    assert chains(read_campaign(ROOT / "harness/campaigns/linearizable/register.toml")) == 0
