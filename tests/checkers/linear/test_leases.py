"""Histories of leases, written line by line.  Each node has one client."""

import pytest

import knhk
from checkers.checker import Options
from checkers.jepsen import edn
from checkers.jepsen.export import edn_lines
from checkers.linear import leases
from tests.checkers.histories import Book, evidence, header


def judged(steps):
    """A step is a node with "a" and its token, "w" for an accepted write, "f" or "i" for another outcome, or "r".

    The export of the run must get the same verdict.
    """
    book, tokens = Book(header(lock="lease")), {}
    for node, step, *token in steps.split():
        node = int(node)
        if step == "a":
            tokens[node] = int(token[0]) if token else None
            book.end(book.begin("acquire", node, "lock", node), value=tokens[node])
        elif step == "r":
            book.do("release", node, "lock", node)
        else:
            sent = int(token[0]) if token else tokens[node]
            book.do("fenced-write", node, "lock", [sent, 1], {"w": "ok", "f": "fail", "i": "info"}[step])
    run = evidence(book.header, book.events)
    found = leases.check(run, Options())
    exported = knhk.check([event for _, event in edn.items("\n".join(edn_lines(run)))], "lease")
    assert (exported.validity, exported.figures.get("anomalies")) == (found.validity, found.figures.get("anomalies"))
    return [anomaly.name for anomaly in found.anomalies] or found.validity


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ("0a1 0w 1a2 1w", "valid"),  # a dead holder
        ("0a1 0w 1a2 0w 1w", "valid"),  # the store has not seen the new token yet
        ("0a1 0w 1a2 1w 0f 0i", "valid"),
        ("0a1 0w 0a1 0w 0r 1a2 1w", "valid"),
        ("0a1 0w 1a2 1w 0w2", "valid"),  # shrinking has deleted an acquire
        ("0a1 0w 1a2", "unknown"),
        ("0a1 1a2 1w 1r 0w", ["stale-holder"]),
        ("0a 1a 1w 0w", ["stale-holder"]),
        ("0a2 0w 0r 1a1 1w", ["stale-holder", "stale-token"]),
        ("0a1 0w 0r 1a1 1w", ["stale-token"]),
        ("0a1 0w 1a 1f 0r 1a2 1w", ["stale-token"]),  # a second holder without a token, whose write is refused
        ("0a1 0w 0a 0r 1a2 1w", "valid"),  # the holder acquires again
        ("0a 0w 0r 1a1 1w", "valid"),  # the lock had no tokens yet
        ("0a 0w 0r 1a 1w", "valid"),
    ],
)
def test_only_mixed_writes_and_old_tokens_are_anomalies(steps, expected):
    assert judged(steps) == expected


def test_mixed_writes_are_found_if_the_acquires_overlap_and_have_no_tokens():
    book = Book(header(lock="lease"))
    for acquire in [book.begin("acquire", node, "lock", node) for node in (0, 1)]:
        book.end(acquire)
    for node in (1, 0, 1):
        book.do("fenced-write", node, "lock", [None, 1])
    assert leases.check(evidence(book.header, book.events), Options()).validity == "invalid"


@pytest.mark.parametrize(("token", "expected"), [(8, "valid"), (7, "invalid")])
def test_a_file_may_have_several_locks_and_no_owners(token, expected):
    events = []
    for process, key, given in (0, "x", 7), (1, "y", 1), (2, "x", token):
        for f, value, answer in ("acquire", None, given), ("fenced-write", [given, 0], [given, 0]):
            events.append({"process": process, "type": "invoke", "f": f, "value": [key, value]})
            events.append({"process": process, "type": "ok", "f": f, "value": [key, answer]})
    assert knhk.check(events, "lease").validity == expected


@pytest.mark.parametrize(("released", "expected"), [(None, "invalid"), (2, "invalid"), (1, "valid")])
def test_one_process_may_act_for_several_owners(released, expected):
    book = Book(header(lock="lease"))
    for owner in (1, 2):
        book.end(book.begin("acquire", 0, "lock", owner), value=owner)
        book.do("fenced-write", 0, "lock", [owner, 1])
    if released:
        book.do("release", 0, "lock", released)
    book.do("fenced-write", 0, "lock", [1, 2])
    assert leases.check(evidence(book.header, book.events), Options()).validity == expected
