"""The search for real nodes needs few tries, and survives those that miss.  The simulator stands in for the servers."""

import multiprocessing
import time

import pytest
from msgspec.structs import replace

from harness.explain.render import failing_anomalies
from harness.explain.schedule import size
from harness.fit.fit import RunTarget, plan_for
from harness.plan.campaign import campaign_from
from harness.run.execution import execute
from harness.shrink import real_shrink
from harness.shrink.cuts import cuts_of
from harness.shrink.real_shrink import RealShrinker
from harness.subjects.subject import read_subject
from harness.workers.pool import worker_pool

STALE, LOST = "linearizable/not-linearizable", "durability/lost-write"
ADAPTER = """
async def start(node):
    return InMemory()


class InMemory:
    # The nodes share nothing, and store nothing.
    def __init__(self):
        self.values = {}

    def read(self, key):
        return self.values.get(key, set() if key.startswith("gset") else None)

    def write(self, key, value):
        self.values[key] = value

    def add(self, key, value):
        self.values.setdefault(key, set()).add(value)
"""
PAUSES = [{"fault": "pause", "nodes": [0], "start_s": at, "duration_s": 0.05, "required": False} for at in (0, 1, 2)]
KILL = {"fault": "kill", "nodes": [0], "start_s": 2.5, "duration_s": 0.1}


@pytest.fixture(scope="module")
def where(tmp_path_factory):
    folder = tmp_path_factory.mktemp("memory")
    (folder / "adapter.py").write_text(ADAPTER)
    (folder / "s.toml").write_text('name = "memory"\nadapter = "adapter.py"\ntypes = ["register", "gset"]')
    return RunTarget("sim", read_subject(folder / "s.toml"))


def failed_run(where, nodes, workload, faults):
    tables = {"cluster": {"nodes": nodes, "deadline_s": 1}, "load": {"duration_s": 3}, "faults": faults}
    campaign = campaign_from({"name": "x", "shows": "x", "workloads": [workload], **tables}, source="x")
    return execute(plan_for(campaign, 1, where, source="x"), subject=where.subject, repeat=False)


@pytest.fixture(scope="module")
def stale(where):
    return failed_run(where, 3, {"type": "register", "objects": 2, "clients": 6, "rate": 100}, PAUSES)


@pytest.fixture(scope="module")
def lost(where):
    return failed_run(where, 1, {"type": "gset", "clients": 3, "rate": 100}, [*PAUSES, KILL])


def shrinker_of(run, target, where, *, jobs=1, budget_s=600):
    return RealShrinker(run.plan, target, where=where, budget_s=budget_s, stored=run, jobs=jobs)


def first_size(run, where):
    return next(shrinker_of(run, STALE, where).steps())


def test_one_try_drops_the_faults_that_a_stale_read_does_not_need(stale, where):
    shrinker = shrinker_of(stale, STALE, where)
    assert next(shrinker.steps()) <= 10 < 200 < size(stale.plan)
    assert not shrinker.plan.faults and len(shrinker.plan.objects) == 1


def test_one_try_finds_a_short_load_that_loses_a_write(lost, where):
    shrinker = shrinker_of(lost, LOST, where)
    assert next(shrinker.steps()) <= 10 and shrinker.plan.load_ns < lost.plan.load_ns / 3


def test_tries_side_by_side_leave_a_lost_write_with_its_kill(lost, where):
    shrinker = shrinker_of(lost, LOST, where, jobs=2)
    sizes = list(shrinker.steps())
    assert sizes == sorted(sizes, reverse=True)
    assert shrinker.finished and size(shrinker.plan) == 2
    assert [fault.what for fault in shrinker.plan.faults] == ["kill node 0"]
    assert shrinker.shown.plan == shrinker.plan and failing_anomalies(shrinker.shown.verdict) == [LOST]
    assert not multiprocessing.active_children()


def test_each_fault_is_tried_alone_and_the_one_that_did_harm_first(lost):
    cuts = cuts_of(lost.plan, lost, LOST, original=lost.plan)
    alone = [cut.plan.faults[0].id for cut in cuts if cut.name.startswith("window") and len(cut.plan.faults) == 1]
    assert sorted(alone) == sorted(fault.id for fault in lost.plan.faults)
    assert alone[0] == lost.plan.faults[-1].id


def test_a_chain_on_slow_links_visits_each_node_with_new_values(stale):
    calm = replace(stale.plan, faults=())
    (chain,) = [cut.plan for cut in cuts_of(calm, stale, STALE, original=calm) if cut.name == "chain, slow links"]
    writes, reads = chain.operations[::2], chain.operations[1::2]
    assert chain.cluster.network.latency_ms > calm.cluster.network.latency_ms
    assert {op.action for op in reads} == {"read"} and {op.node for op in reads} == {0, 1, 2}
    assert [op.node for op in reads[1:]] == [op.node for op in writes[:-1]]
    assert all(write.node != read.node for write, read in zip(writes, reads, strict=True))
    assert len({op.value for op in writes}) == len(writes) == 5
    assert len({(op.client, op.at_ns) for op in chain.operations}) == 1


def test_a_cut_that_misses_gets_another_try(where, monkeypatch, tmp_path):
    def misses_at_first(plan, **options):
        seen = tmp_path / str(hash(repr(plan)))
        is_first_try = not seen.exists()
        seen.touch()
        return execute(replace(plan, faults=()) if is_first_try else plan, **options)

    run = failed_run(where, 1, {"type": "gset", "clients": 1, "rate": 1, "reads": 0.0}, [KILL])
    monkeypatch.setattr(real_shrink, "execute", misses_at_first)
    shrinker = shrinker_of(run, LOST, where)
    assert any(left < size(run.plan) for left in shrinker.steps())
    assert LOST in failing_anomalies(shrinker.shown.verdict)


def test_a_hit_does_not_wait_for_the_slow_try_beside_it(stale, where, monkeypatch):
    def hangs_unless_a_chain(plan, **options):
        if plan.operations[0].client != "chain":
            time.sleep(3600)
        return execute(plan, **options)

    monkeypatch.setattr(real_shrink, "execute", hangs_unless_a_chain)
    steps = shrinker_of(stale, STALE, where, jobs=3).steps()
    assert next(steps) <= 10
    steps.close()
    assert not multiprocessing.active_children()


def test_a_worker_of_a_sweep_can_shrink(stale, where):
    with worker_pool(1) as pool:
        assert pool.submit(first_size, stale, where).result() <= 10


def test_without_time_nothing_is_claimed(lost, where):
    shrinker = shrinker_of(lost, LOST, where, budget_s=0)
    assert not list(shrinker.steps()) and shrinker.shown is None and not shrinker.finished
