"""The rules of both faults, without any node."""

from pathlib import Path

import pytest

from faults.kinds.dns import Dns, DnsSpec
from faults.kinds.kind import FaultError
from faults.kinds.new_address import NewAddressSpec
from faults.schedule import SECOND, compile_faults
from harness.backends.dns.service import START_NS, Fate, NameService
from harness.backends.dns.settings import SERVER_FAILURE
from harness.backends.dns.zone import zone_of
from harness.subjects.adapter.addresses import MemoryBook, for_clients, for_set_up, with_present_address
from harness.subjects.adapter.cluster import cluster_of
from tests.harness.backends.test_simulator import plan_with


@pytest.fixture
def service():
    """Node 1 has looked up node 0.  Their subnet has room for four more addresses."""
    interfaces = ["10.77.0.1/29", "10.77.0.2/29"]
    service = NameService(plan_with(), zone_of(["n0", "n1"], interfaces), interfaces, lambda *event: None)
    service.expect_faults(MemoryBook())
    service.look_up(1, "n0", 0)
    return service


def hosts_of(service):
    return list(map(service.for_adapter, cluster_of(2, (), Path("run"), None, {})))


def test_faults_overlap_and_hit_only_the_names_of_peers(service):
    service.apply("fails", Dns(nodes=(1,)))
    service.apply("late", Dns(nodes=(1,), answer="late", delay_ms=1000))
    assert service.look_up(1, "n0", 0) == Fate(SERVER_FAILURE, SECOND)
    assert service.look_up(1, "n1", 0) == service.look_up(1, "other", 0) == service.look_up(0, "n1", 0) == Fate()
    assert service.lift("fails")["bites"] == 1
    assert service.look_up(1, "n0", 0) == Fate(0, SECOND)


def test_a_fault_may_hit_only_some_names(service):
    service.apply("fails", Dns(nodes=(0, 1), of=(0,)))
    assert service.look_up(1, "n0", 0) == Fate(SERVER_FAILURE)
    assert service.look_up(0, "n1", 0) == Fate()


def test_a_restarted_node_is_spared_for_a_limited_time(service):
    service.note_start(1, 0)
    service.note_start(1, SECOND)
    service.apply("fails", Dns(nodes=(1,)))
    assert service.look_up(1, "n0", START_NS) == Fate()
    assert service.look_up(1, "n0", SECOND + START_NS) == Fate(SERVER_FAILURE)


def test_no_address_is_used_twice(service):
    moves = [move for _ in range(6) for move in service.move([0, 1])]
    assert [(move.node, move.new) for move in moves] == [(0, f"10.77.0.{last}") for last in (6, 5, 4, 3)]


@pytest.mark.parametrize(
    ("read", "may_move"),
    [
        (lambda hosts: hosts[0].ip, True),
        (lambda hosts: for_clients(hosts[1]).peers[0].ip, True),
        (lambda hosts: repr(hosts[1].peers), True),
        (lambda hosts: hosts[1].peers[0].ip, False),
        (lambda hosts: for_set_up(hosts[0]).ip, False),
    ],
    ids=["own", "client", "printed", "peer", "set-up"],
)
def test_which_readings_pin_an_address(service, read, may_move):
    assert "10.77.0.1" in read(hosts_of(service))
    assert bool(service.move([0])) == may_move


def test_only_the_whole_address_is_renewed_in_a_file(service):
    host = hosts_of(service)[0]
    service.move([0])
    assert with_present_address(b"10.77.0.1:80 10.77.0.12 110.77.0.1", host) == b"10.77.0.6:80 10.77.0.12 110.77.0.1"


def planned(spec):
    return compile_faults([spec], nodes=3, regions=("",) * 3, seed=0, load_ns=9 * SECOND)


def test_nodes_move_in_turn():
    faults = planned(NewAddressSpec(nodes=(0, 2), in_turn="descending", duration_s=2))
    assert [(fault.start.at_ns, fault.fault.nodes) for fault in faults] == [(0, (2,)), (SECOND, (0,))]


@pytest.mark.parametrize(
    ("spec", "field"),
    [
        (DnsSpec(pick=1, delay_ms=5), "delay_ms"),
        (DnsSpec(pick=1, answer="late", delay_ms=0), "delay_ms"),
        (NewAddressSpec(pick=3, in_turn="ascending"), "duration_s"),
        (NewAddressSpec(pick=2, in_turn="ascending", duration_s=1), "in_turn"),
    ],
)
def test_a_wrong_table_is_refused(spec, field):
    with pytest.raises(FaultError) as refusal:
        planned(spec)
    assert refusal.value.place == f"faults[0].{field}"
