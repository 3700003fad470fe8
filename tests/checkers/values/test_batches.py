"""The checkers judge the operations of one request in their order."""

import pytest
from msgspec.structs import replace

from checkers.history import NodeEvent
from tests.checkers.histories import Book, header, the_anomaly

SEEN_FIRST = [["c", 0]]


def ask(book, requests, *, outcome="ok", commit=None):
    """Node 0 gets the (action, value) as one request."""
    begun = [book.begin(action, 0, "o", value, request=100) for action, value in requests]
    for op in begun:
        book.end(op, outcome)
        book.events[-1] = replace(book.events[-1], commit=commit)


def judged_by_reads(kind, checker, requests, final, outcome="ok"):
    book = Book(header(o=kind))
    book.do(*{"orset": ("add", 1, "o", 0), "lwwregister": ("write", 0, "o", 0)}[kind])
    ask(book, requests, outcome=outcome)
    book.finals(final, object="o")
    return book.judge(checker)


@pytest.mark.parametrize(
    ("kind", "checker", "requests", "right", "wrong", "anomaly"),
    [
        ("orset", "durability", [("add", 1), ("remove", 1)], [0], [0, 1], "resurrected"),
        ("orset", "durability", [("remove", 1), ("add", 1)], [0, 1], [0], "lost-write"),
        ("orset", "set_full", [("remove", 1), ("add", 1)], [0, 1], [0], "lost"),
        ("lwwregister", "register", [("write", 1), ("write", 2)], 2, 1, "overwritten"),
    ],
)
def test_the_reads_after_a_batch_show_its_last_operation(kind, checker, requests, right, wrong, anomaly):
    assert judged_by_reads(kind, checker, requests, right).validity == "valid"
    the_anomaly(judged_by_reads(kind, checker, requests, wrong), anomaly)
    assert judged_by_reads(kind, checker, requests, wrong, outcome="info").validity == "valid"


def judged_by_commit(kind, requests, committed):
    book = Book(header(o=kind, other="gset"))
    operations = [{"object": "o", "type": kind, "action": action, "value": value} for action, value in committed]
    data = {"id": "c", "author": "00", "incarnation": "i", "seq": 0, "prev": None, "deps": [], "clock": 1}
    book.events.append(
        NodeEvent(node=0, name="committed", monotonic=0, wall=0, t=0, data=data | {"operations": operations})
    )
    ask(book, requests, commit="c")
    book.read(0, [], object="other")
    book.events[-1] = replace(book.events[-1], visible=["c"])
    return book.judge("visibility")


INNER_ADD, INNER_REMOVE = ["k", "orset", "add", 1], ["k", "orset", "remove", 1]


@pytest.mark.parametrize(
    ("kind", "requests"),
    [
        ("rwset", [("remove", 1), ("add", 1)]),
        ("ewflag", [("enable", None), ("disable", None)]),
        ("mvregister", [("write", 1), ("write", 2)]),
        ("ormap", [("update", INNER_ADD), ("remove", "k")]),
        ("ormap", [("update", INNER_ADD), ("update", INNER_REMOVE)]),
    ],
)
def test_the_second_operation_of_a_commit_must_name_the_first(kind, requests):
    def committed(seen):
        (first, first_value), (second, second_value) = requests
        return [(first, [first_value, []]), (second, [second_value, seen])]

    assert judged_by_commit(kind, requests, committed(SEEN_FIRST)).validity == "valid"
    found = the_anomaly(judged_by_commit(kind, requests, committed([])), "batch-out-of-order")
    assert found.data == {"nodes": [0], "object": "o"}


def test_a_commit_may_reorder_only_operations_that_commute():
    adds, writes = [("add", 2), ("add", 1)], [("write", 2), ("write", 1)]
    assert judged_by_commit("gset", adds, adds[::-1]).validity == "valid"
    the_anomaly(judged_by_commit("lwwregister", writes, writes[::-1]), "batch-out-of-order")


def test_a_commit_may_leave_out_what_a_later_operation_replaces():
    assert judged_by_commit("lwwregister", [("write", 1), ("write", 2)], [("write", 2)]).validity == "valid"
