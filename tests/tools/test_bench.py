"""The bench for checkers measures what it says: its histories are valid, and a wrong value in them is found."""

import re
from collections import Counter

import pytest
from msgspec.structs import replace

from checkers.compose import check
from checkers.history import Invoke, read_history
from harness.backends.simulator.forked import proxy
from harness.plan.campaign import WorkloadSpec
from knhk_dev.bench import checking, discovery, growth, large, runs, server_costs

pytestmark = pytest.mark.usefixtures("tools_on_path")


def test_a_history_of_the_bench_is_valid_until_one_value_is_wrong(tmp_path, monkeypatch):
    monkeypatch.setattr(checking, "OBJECTS", 20)
    path = str(tmp_path / "history.jsonl")
    checking.build(path, 600)
    found = checking.measure(path, 1)
    assert found["validity"] == "valid"
    assert found["planted"].startswith("invalid, pncounter")


def test_the_imitated_mesh_applies_a_batch_on_one_object_in_order(tmp_path, monkeypatch):
    workloads = tuple(WorkloadSpec(type=kind, objects=1, rate=100) for kind in ("mvregister", "ewflag"))
    campaign = replace(checking._campaign(2000), workloads=workloads, faults=())
    monkeypatch.setattr(checking, "_campaign", lambda operations: campaign)
    path = tmp_path / "history.jsonl"
    checking.build(str(path), 0)

    history = read_history(path)
    batched = Counter((e.request, e.object) for e in history.events if type(e) is Invoke and e.request is not None)
    assert max(batched.values()) > 1
    assert check(history, names=["visibility"]).validity == "valid"


def test_forming_a_mesh_costs_each_node_at_least_one_record_per_peer():
    formed = discovery.form(8, seed=0)
    assert 1 <= formed.rounds <= 6
    assert formed.seed_bytes > formed.bytes_per_node > 7 * 160 > formed.idle_bytes > 0


def test_the_bench_of_growth_starts_a_node_with_its_writes():
    written, caught_up = growth.bench(writes=[3000], starts=1, loads=["map"])
    assert re.match(r"map, 3,000 writes: .* [12] MB of disk", written)  # a checkpoint may come just before the stop
    assert "a new node catches up in" in caught_up


def test_the_bench_of_large_clusters_measures_a_whole_valid_run():
    cost = large.cost_of(12)
    assert cost.command.verdict == "valid"
    assert cost.history_bytes > cost.plan_bytes > 0
    assert cost.frames > 12 * 10 * 25  # ten pushes of each node, in each of 25 rounds


def test_the_bench_of_runs_counts_the_simulator_processes_and_names_each_tool():
    lines = list(runs.bench(runs=2, rounds=1))
    assert {line.split()[0] for line in lines} == {"ours:", "FastAPI", *runs.PEERS}
    counted, told = runs.processor_s(), proxy.processor_time()
    runs.ours(range(1, 13))
    assert runs.processor_s() - counted > 0.5 * (proxy.processor_time() - told)  # the harness alone has a fifth


def test_the_bench_of_server_costs_names_each_part_with_its_held_calls():
    lines = list(server_costs.bench(operations=6, restarts=1))
    if len(lines) == 1:  # it says what this machine lacks
        return
    start, idle_second, operation, restart = lines
    assert "the start" in start and "epoll_pwait" in idle_second and "an operation" in operation and "futex" in restart


def test_a_cost_is_shown_without_the_idle_seconds():
    idle_second = server_costs.Cost(1, 0.5, 0.25, {"read": 10})
    phase = server_costs.Cost(2, 3, 2, {"read": 30, "write": 4})
    assert phase.minus(idle_second.times(2)) == (0, 2, 1.5, {"read": 10, "write": 4})
