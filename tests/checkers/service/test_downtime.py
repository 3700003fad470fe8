"""Availability is judged by when real nodes were down, and a node's start has its own limit."""

import pytest
from msgspec.structs import replace

from checkers.history import FaultEntry, NodeEvent, QuorumEntry
from checkers.service.downtime import RESTART_TOOK
from checkers.service.requests import LOAD_WAITED
from tests.checkers.histories import MS, Book, header, the_anomaly


def tell(book, node, name, **data):
    book.events.append(NodeEvent(node=node, name=name, monotonic=book.at, wall=0, t=book.at, data=data))


def restart(fails_in, *, node=0, killed=(0,), level="local", start_ms=2000):
    """One write succeeds before a kill, and one to `node` fails in the stage `fails_in`."""
    plain = header(nodes=4, s="gset", faults=[FaultEntry("kill", "kill", True, nodes=killed)])
    book = Book(replace(plain, quorum=QuorumEntry(1, "n", 3, 1000 * MS, 1000 * MS)))

    def stage(name):
        if name == fails_in:
            book.end(book.begin("add", node, "s", 1, level=level), "fail")
        book.pass_ms(1)

    book.end(book.begin("add", node, "s", 0, level=level))
    book.fault("kill", "injected")
    stage("being killed")
    book.fault("kill", "observed")
    stage("dead as planned")
    begun = book.at
    stage("starting")
    book.pass_ms(start_ms)
    for restarted in killed:
        tell(book, restarted, RESTART_TOOK, for_ns=book.at - begun)
    stage("up")
    book.fault("kill", "lifted")
    return book


@pytest.mark.parametrize(
    ("stage", "validity"),
    [("being killed", "valid"), ("dead as planned", "invalid"), ("starting", "valid"), ("up", "invalid")],
)
def test_only_the_downtime_beyond_the_plan_is_left_out(stage, validity):
    result = restart(stage).judge("availability", ok_min=0.9)
    assert (result.validity, result.figures["fail"]) == (validity, 1)


@pytest.mark.parametrize(
    ("level", "killed", "validity"),
    [("local", (0, 1), "invalid"), ("stable", (0,), "invalid"), ("stable", (0, 1), "valid")],
)
def test_a_running_node_may_fail_only_what_needs_the_starting_nodes(level, killed, validity):
    book = restart("starting", node=3, killed=killed, level=level)
    assert book.judge("availability", ok_min=0.9).validity == validity


def test_a_slow_start_is_invalid_unless_the_budget_or_the_limit_has_room_for_it():
    book = restart("starting", start_ms=12_000)
    assert the_anomaly(book.judge("availability", ok_min=0.9), "slow-start").data["node"] == 0
    assert book.judge("availability", ok_min=0.9, start_max_s=13).validity == "valid"
    assert book.judge("availability", ok_min=0.5).validity == "valid"


def test_a_start_of_some_seconds_is_valid_unless_the_campaign_has_a_tighter_limit():
    book = restart("starting", start_ms=8000)
    assert book.judge("availability", ok_min=0.9).validity == "valid"
    assert the_anomaly(book.judge("availability", ok_min=0.9, start_max_s=5), "slow-start")


def test_a_load_that_waits_hides_no_slow_start():
    book = restart("never", start_ms=12_000)
    tell(book, 0, LOAD_WAITED, at_ns=0, for_ns=12_000 * MS)
    assert the_anomaly(book.judge("availability", ok_min=0.5), "slow-start")
    assert book.judge("availability").validity == "valid"


@pytest.mark.parametrize(
    ("killed", "busy_ms", "validity"), [((0,), 12_000, "unknown"), ((0, 1), 12_000, "valid"), ((0, 1), 500, "invalid")]
)
def test_a_slow_start_on_a_busy_machine_is_unknown_unless_other_starts_explain_it(killed, busy_ms, validity):
    book = restart("starting", killed=killed, start_ms=12_000)
    tell(book, 0, "starved", for_ns=busy_ms * MS)
    assert book.judge("availability", ok_min=0.9).validity == validity
