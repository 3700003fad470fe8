"""Long runs, standing faults, and the workload's own requests in scenes and in the ambush."""

from collections import Counter

import pytest
from msgspec.structs import replace

from faults.kinds import kind_of
from harness.fit.fit import SIMULATOR
from harness.plan.limits import SECOND
from harness.plan.workloads.transactions import written_keys
from harness.run.execution import execute
from harness.search.seeds.seed import run_seed
from harness.shrink.frozen import frozen
from tests.further_cases import nightly
from tests.harness.draws.subjects import box, plans
from tests.harness.scenes.plans import notes_of
from tests.harness.search.test_swarms import campaign, example


def test_a_few_long_runs_in_a_row_have_each_shape():
    drawn = plans("swarm-long", example("zab"), 4, outline=False)
    repeats = [Counter(kind_of(planned.fault) for planned in plan.faults) for plan in drawn]
    assert repeats[0]["reset"] >= 150 and not repeats[0]["kill"]
    assert all(planned.start.at_ns > 120 * SECOND for planned in drawn[1].faults)
    assert max(repeats[2].values()) > 100
    assert len(drawn[3].operations) > 1500


@pytest.mark.parametrize(("bug", "seed"), [("{ lives_s = 100 }", 0), *nightly(("{ limits = { writes = 1000 } }", 2))])
def test_only_a_long_run_shows_a_late_loss(tmp_path, bug, seed):
    assert run_seed(campaign("swarm-long"), seed, box(tmp_path), None).validity == "valid"
    assert run_seed(campaign("pauses"), seed, box(tmp_path, bug), None).validity == "valid"
    assert "durability/stuck" in run_seed(campaign("swarm-long"), seed, box(tmp_path, bug), None).anomalies


def test_scenes_go_on_inside_a_partition():
    drawn = plans("swarm-scenes", SIMULATOR, 12, outline=False)
    plan = next(plan for plan in drawn if [kind_of(planned.fault) for planned in plan.faults] == ["scenes", "cut"])
    notes = notes_of(execute(replace(plan, load_ns=6 * SECOND)))
    assert len(notes) >= 3 and not any("the load ends" in note for note in notes)


def test_failed_syncs_are_common_in_clusters():
    drawn = [plan for name in ("swarm-consensus", "swarm-crashes") for plan in plans(name, example("zab"), 50)]
    assert sum(any("disk-sync" in planned.fault.needs() for planned in plan.faults) for plan in drawn) >= 8


def test_scenes_send_transactions_that_write_several_keys(tmp_path):
    where = box(tmp_path, type="list-append")
    (plan,) = plans("swarm-scenes", where, 1, outline=False)

    def most_keys(plan):
        run = execute(replace(plan, load_ns=6 * SECOND), subject=where.subject, repeat=False)
        assert run.verdict.validity == "valid"
        return max(len(set(written_keys(op.value))) for op in run.evidence.operations if "scene" in op.process)

    assert most_keys(plan) > 1


@pytest.mark.parametrize("name", ["swarm-scenes", "swarm-ambush"])
def test_a_queue_gets_its_planned_requests_early_and_each_client_keeps_their_order(name):
    where = example("queue")
    plan = plans(name, where, 2, outline=False)[1]
    run = execute(plan, subject=where.subject)
    planned = {op.id: op for op in plan.operations if op.object}
    sent = sorted((op for op in run.evidence.operations if op.invoke.op in planned), key=lambda op: op.invoked_at)
    assert run.verdict.validity == "valid"
    assert sum(op.start_ns < planned[op.invoke.op].at_ns for op in sent) >= 5
    for client in {op.client for op in planned.values()}:
        ids = [op.invoke.op for op in sent if planned[op.invoke.op].client == client]
        assert ids == sorted(set(ids))
    assert execute(frozen(plan, run.history), subject=where.subject).trace_hash == run.trace_hash


@pytest.mark.parametrize(
    ("name", "seed", "bug"),
    [("swarm-single-node", 19, "disk-error-survived"), *nightly(("swarm-scenes", 1, "epoch-before-history"))],
)
def test_an_interrupted_catch_up_and_a_single_failed_sync_show_bugs_of_zab(name, seed, bug):
    assert run_seed(campaign(name), seed, example("zab", options={"bug": bug}), None).validity == "invalid"
    assert run_seed(campaign(name), seed, example("zab"), None).validity == "valid"
