"""A fault can excuse a node: its exit is no crash, and it need not answer after the heal."""

import pytest

from checkers.checker import Options
from checkers.history import NodeEvent
from checkers.service.crashes import check
from tests.checkers.histories import Book, evidence, header


def event(node, name, fault="f0"):
    return NodeEvent(node=node, name=name, monotonic=0, wall=0, t=0, data={"fault": fault})


@pytest.mark.parametrize(
    ("events", "validity"),
    [
        ([event(2, "excused"), event(2, "crashed")], "valid"),
        ([event(2, "excused"), event(2, "crashed"), event(2, "expected")], "valid"),
        ([event(2, "excused"), event(2, "excused", "f1"), event(2, "expected"), event(2, "crashed")], "valid"),
        ([event(2, "crashed"), event(2, "excused")], "invalid"),
        ([event(2, "excused"), event(2, "expected"), event(2, "crashed")], "invalid"),
        ([event(2, "excused"), event(1, "crashed")], "invalid"),
    ],
    ids=["during", "during a past excuse", "during a second excuse", "before", "after", "another node"],
)
def test_only_an_exit_during_an_excuse_is_no_crash(events, validity):
    assert check(evidence(header(), [event(0, "started"), *events]), Options()).validity == validity


@pytest.mark.parametrize(
    ("events", "core"),
    [
        ([event(2, "excused")], [0, 1]),
        ([event(2, "excused"), event(2, "expected")], [0, 1, 2]),
        ([event(node, "excused") for node in range(3)], [0, 1, 2]),
    ],
    ids=["excused", "expected again", "all excused"],
)
def test_a_node_that_stays_excused_is_no_core_node(events, core):
    assert evidence(header(), events).header.core == core


@pytest.mark.parametrize("checker", ["durability", "set_full"])
def test_an_excuse_spares_the_final_read_but_not_a_write_that_the_node_acknowledged(checker):
    def judged(final):
        book = Book(header(s="gset"))
        book.add(2, 7)
        book.events.append(event(2, "excused"))
        book.phase("heal")
        book.finals(final, nodes=[0, 1])
        return book.judge(checker).validity

    assert (judged([7]), judged([])) == ("valid", "invalid")
