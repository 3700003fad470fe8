"""Node 0 writes, then node 1 writes, and all nodes agree on a final read."""

import pytest

from tests.checkers.histories import Book, header

UPDATE = ("update", ["a", "gset", "add", 1])


def verdict(type, first, second, final, *, overlap=False):
    book = Book(header(s=type, checks=["last_writes"]))
    earlier = book.begin(first[0], 0, "s", first[1])
    if not overlap:
        book.end(earlier)
    book.do(second[0], 1, "s", second[1])
    if overlap:
        book.end(earlier)
    book.phase("heal")
    for node in range(3):
        book.read(node, final, final=True)
    return book.judge("last_writes").validity


@pytest.mark.parametrize(
    ("type", "first", "second", "final"),
    [
        ("mvregister", ("write", 1), ("write", 2), [1]),
        ("ewflag", ("disable", None), ("enable", None), False),
        ("ormap", ("remove", "a"), UPDATE, {}),
    ],
)
def test_a_write_that_had_ended_cannot_have_replaced_a_later_one(type, first, second, final):
    assert verdict(type, first, second, final) == "invalid"
    assert verdict(type, first, second, final, overlap=True) == "valid"


@pytest.mark.parametrize(
    ("type", "first", "second", "final"),
    [
        ("mvregister", ("write", 1), ("write", 2), [2]),
        ("mvregister", ("write", 1), ("write", 2), [1, 2]),
        ("ewflag", ("enable", None), ("disable", None), True),
        ("ewflag", ("enable", None), ("disable", None), False),
        ("ormap", UPDATE, ("remove", "a"), {"a:gset": [1]}),
        ("ormap", UPDATE, ("remove", "a"), {}),
    ],
)
def test_a_later_write_need_not_have_seen_an_earlier_one(type, first, second, final):
    assert verdict(type, first, second, final) == "valid"
