"""Bundled campaigns demand of a server only what it claims."""

import zlib

import pytest
from msgspec.structs import replace

import knhk
from checkers.history import CheckEntry
from faults.kinds.disk import Disk
from harness.fit.checks.claims import with_min_answers
from harness.fit.fit import RunTarget, plan_for, transports_for
from harness.fit.runnable.obstacles import campaign_obstacles
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.plan.claim import wiped_by
from harness.subjects.roles import RoleTable
from harness.subjects.subject import subject_obstacles
from harness.support.errors import BadInput
from tests.checkers.histories import Book, header
from tests.harness.namespaces.servers_here import a_server, needs_namespaces
from tests.harness.run.led_runs import for_server, planned, result_of, run, subject
from tests.harness.search.test_swarms import campaign, example


def test_a_server_without_data_is_judged_by_its_members_and_its_own_bound():
    plan = for_server("leaves", types=(), members_s=2.0)
    assert not plan.objects and run(plan).verdict.validity == "valid"
    assert result_of(run(plan, "ListsTheDead"), "membership").anomalies[0].name == "dead-member"
    assert run(for_server("kills", types=(), members_s=0.1)).verdict.validity == "invalid"


def test_a_minority_may_refuse_but_nearly_no_answers_do_not_pass():
    plan = for_server("halves")
    assert any("no budget for availability" in note for note in plan.fitted) and "both accept" not in plan.shows
    result = run(plan, "NeedsMajority")
    assert result.verdict.validity == "valid" and result_of(result, "membership").figures["views"] > 100
    result = run(plan, "SoonFull")
    assert "writes were answered" in result_of(result, "exposure").notes[0]
    assert result.verdict.validity == "invalid" and result_of(result, "recovery").anomalies[0].name == "not-recovered"


def test_disks_are_wiped_only_if_the_server_tolerates_it():
    assert not wiped_by(for_server("kills").faults) and for_server("restores").tolerates == ("lost-disks",)
    assert wiped_by(for_server("kills", tolerates=("lost-disks",)).faults) == {3}


def test_the_loss_of_a_bundled_campaign_ends_at_the_heal():
    plan = for_server("lossy")
    assert plan.cluster.network.loss == 0 and max(planned.fault.loss for planned in plan.faults) == 0.3
    assert plan_for(read_campaign(bundled()["lossy"]), 0, RunTarget(), source="lossy").cluster.network.loss == 0.3


def test_a_disk_error_may_miss_a_store_that_is_partitioned_from_its_client():
    plan = for_server("disk-errors", roles={"store": RoleTable(load=False), "api": RoleTable()})
    (exposure,) = (check for check in plan.checks if check.name == "exposure")
    disk_errors = {planned.id for planned in plan.faults if isinstance(planned.fault, Disk)}
    assert disk_errors and disk_errors <= set(exposure.options["drawn"])


def test_a_slow_server_sets_the_time_out():
    assert for_server("halves", timeout_s=4.0).operation_timeout_ns == 4e9


def test_a_server_has_one_run_and_its_own_reasons(tmp_path):
    where = RunTarget("local", a_server(tmp_path))
    assert len(transports_for(read_campaign(bundled()["halves"]), where)) == 1
    reasons = " ".join(campaign_obstacles(read_campaign(bundled()["forgers"]), where, source=""))
    assert "set is an unmodified program" in reasons and "Python class" not in reasons


@pytest.mark.parametrize(("type", "pieces"), [("gset", 3), ("register", 2)])
def test_the_state_is_large_before_the_first_fault_even_if_compressed(type, pieces):
    plan = for_server("snapshots", types=(type,))
    writes = [op for op in plan.operations if isinstance(op.value, str) and op.at_ns < plan.faults[0].start.at_ns]
    state = {op.object if type == "register" else op.value: op.value for op in writes}
    assert len(zlib.compress("".join(state.values()).encode())) > pieces * 65536
    assert subject_obstacles(plan, subject(types=(type,))) == ['led does not have "long-strings" in takes']
    assert subject_obstacles(plan, subject(types=(type,), takes=("long-strings",))) == []


@pytest.mark.parametrize(("type", "size"), [("gset", 1025), ("gcounter", 100), ("register", 3)])
def test_impossible_sizes_are_refused(type, size):
    with pytest.raises(BadInput, match=r"workloads\[0\].value_bytes"):
        planned(workloads=[{"type": type, "value_bytes": size}])


@pytest.mark.parametrize("kept", [True, False])
@pytest.mark.parametrize(
    ("type", "checker", "action", "old", "new"),
    [("gset", "set_full", "add", [], [1]), ("gcounter", "counter", "increment", 0, 1)],
)
def test_a_read_may_go_back_unless_it_is_final(type, checker, action, old, new, kept):
    book = Book(header(s=type))
    book.do(action, 0, "s", 1)
    book.read(0, new)
    book.read(0, old)
    book.finals(new if kept else old)
    (options,) = [check.options for check in for_server("halves", types=(type,)).checks if check.name == checker]
    assert book.judge(checker).validity == "invalid"
    assert book.judge(checker, **options).validity == ("valid" if kept else "invalid")


@needs_namespaces
def test_a_script_takes_a_server_without_data(tmp_path):
    code = "Client.members = lambda self: ['n0', 'n1']\nClient.leader = lambda self: 'n1'"
    file = a_server(tmp_path, toml='offers = ["members", "leader"]', code=code).file
    file.write_text(file.read_text().replace('["gset"]', "[]"))
    with knhk.Cluster(nodes=2, subject=file, backend="local", store=tmp_path) as cluster:
        cluster.fault("kill", leader=True)
    assert result_of(cluster.result, "membership").validity == "valid"
    assert cluster.result.evidence.header.faults[0].nodes == (1,)


def test_a_slow_network_gets_enough_patient_clients_for_requests_that_cross_it():
    plan = for_server("distant-pair")
    assert len({op.client for op in plan.operations if op.object}) == 28 and plan.operation_timeout_ns == 2.4e9
    assert for_server("halves").operation_timeout_ns == 1e9


@pytest.mark.parametrize(("reads", "reads_min"), [(7, 0), (40, 2)])
def test_a_handful_of_reads_may_all_fall_into_a_fault(reads, reads_min):
    plan = for_server("halves")
    kept = [op for op in plan.operations if op.action == "read"][:reads]
    kept += [op for op in plan.operations if op.action == "add"][:3]
    plan = with_min_answers(replace(plan, operations=tuple(kept), checks=(CheckEntry("exposure"),)))
    assert (plan.checks[0].options["reads_min"], plan.checks[0].options["writes_min"]) == (reads_min, 1)


def test_the_disk_of_a_shard_may_be_idle_while_it_fails():
    plan = plan_for(campaign("disk-errors"), 0, example("async-set"), source="-", outline=True)
    (exposure,) = [check for check in plan.checks if check.name == "exposure"]
    assert exposure.options["drawn"] == ["disk-0", "disk-1", "disk-3"]
