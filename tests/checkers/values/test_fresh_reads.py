"""A linearizable set or counter is read fresh on each node.  Of any other, only a read that goes back is reported."""

import pytest

from tests.checkers.histories import Book, header


def judged(script, checker, **options):
    book = Book(header(s="orset", c="pncounter", faults=["f0"]))
    book.phase("load")
    script(book)
    return book.judge(checker, stale_reads=True, **options)


def pending(book, action, object, value):
    book.begin(action, 0, object, value)


def overlapping(book, write, object, value):
    read = book.begin("read", 1, object)
    write()
    book.end(read, value=value)


SETS = {
    "lacks an acknowledged add": (lambda b: (b.add(0, 1), b.read(1, [])), True),
    "lacks what another node showed": (lambda b: (pending(b, "add", "s", 1), b.read(0, [1]), b.read(1, [])), True),
    "shows a removed element": (lambda b: (b.add(0, 1), b.read(1, [1]), b.remove(0, 1), b.read(1, [1])), True),
    "lacks an add after a remove": (lambda b: (b.add(0, 1), b.remove(0, 1), b.add(0, 1), b.read(1, [])), True),
    "shows each write": (lambda b: (b.add(0, 1), b.read(1, [1]), b.remove(0, 1), b.read(2, [])), False),
    "overlaps the add": (lambda b: overlapping(b, lambda: b.add(0, 1), "s", []), False),
    "an add without an answer": (lambda b: (b.add(0, 1, "info"), b.read(1, [])), False),
    "a remove without an answer": (lambda b: (b.add(0, 1), b.remove(0, 1, "info"), b.read(1, [])), False),
    "a lost disk": (lambda b: (b.add(0, 1), b.wipe(0), b.wiped(0), b.read(1, [])), False),
}
COUNTERS = {
    "lacks an increment": (lambda b: (b.count(0, 5), b.read(1, 0, object="c")), True),
    "lacks a decrement": (lambda b: (b.count(0, 5), b.count(0, -2), b.read(1, 5, object="c")), True),
    "lacks what another node showed": (
        lambda b: (b.count(0, 5, "info"), b.read(0, 5, object="c"), b.read(1, 0, object="c")),
        True,
    ),
    "shows each write": (lambda b: (b.count(0, 5), b.count(0, -2), b.read(1, 3, object="c")), False),
    "overlaps the increment": (lambda b: overlapping(b, lambda: b.count(0, 5), "c", 0), False),
    "a decrement without an answer": (
        lambda b: (b.count(0, 5), b.count(0, -2, "info"), b.read(0, 5, object="c"), b.read(1, 3, object="c")),
        False,
    ),
}


@pytest.mark.parametrize(
    ("checker", "script", "is_stale"),
    [
        *(pytest.param("set_full", *case, id=f"set: {name}") for name, case in SETS.items()),
        *(pytest.param("counter", *case, id=f"counter: {name}") for name, case in COUNTERS.items()),
    ],
)
def test_a_stale_read_is_invalid_only_if_reads_must_be_fresh(checker, script, is_stale):
    fresh = judged(script, checker, fresh_reads=True)
    assert [anomaly.name for anomaly in fresh.anomalies] == ["stale-read"] * is_stale
    eventual = judged(script, checker)
    assert not eventual.anomalies and "went_back" not in eventual.figures


@pytest.mark.parametrize(
    ("checker", "script"),
    [
        ("set_full", lambda b: (b.add(0, 1), b.read(1, [1]), b.read(1, []))),
        ("counter", lambda b: (b.count(0, 5), b.read(1, 5, object="c"), b.read(1, 0, object="c"))),
    ],
)
def test_a_read_that_goes_back_is_reported_with_the_key_that_forbids_it(checker, script):
    found = judged(script, checker)
    assert not found.anomalies and "node 1" in found.figures["went_back"]
    assert any('consistency = "linearizable"' in note for note in found.notes)
