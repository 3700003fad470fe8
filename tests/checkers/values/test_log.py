"""Each anomaly of a log on a small history, and the histories that only look like one."""

import pytest
from msgspec.structs import replace

from harness.plan.custom import object_of
from tests.checkers.histories import Book, header

A, B, C = [1, "a"], [3, "b"], [7, "c"]
SENT = [("send", "a", 1), ("send", "b", 3), ("send", "c", 7)]


def judged(steps, *finals):
    """A step is (action, value, result).  "info" and "fail" are outcomes.  One final read serves both nodes."""
    book = Book(replace(header(core=[0, 1]), objects=[object_of("k", "log")]))
    for action, value, result in steps:
        op = book.begin(action, 0, "k", value)
        book.end(op, *([result] if result in ("info", "fail") else ["ok", result]))
    book.phase("heal")
    for node, final in enumerate(finals * 2 if len(finals) == 1 else finals):
        book.end(book.begin("read", node, "k", final=True), "ok", final)
    return book.judge("log")


def compacted(offset, *entries):
    return {"compacted": offset, "entries": list(entries)}


@pytest.mark.parametrize(
    ("steps", "final", "verdict"),
    [
        ([*SENT, ("poll", 0, [A, B]), ("poll", 4, []), ("poll", 4, [C])], [A, B, C], "valid"),
        ([*SENT, ("poll", 0, {"compacted": 3}), ("poll", 0, compacted(3, B))], compacted(7, C), "valid"),
        ([("send", "a", "info"), ("send", "b", "info"), ("delete", None, "info")], [B, [4, None]], "valid"),
        ([("send", "a", "info"), ("send", "b", 3)], [B, [4, "a"]], "valid"),
        ([("delete", None, 1), ("delete", None, 2)], [[1, None], [2, None]], "valid"),
        (SENT, [A, B], "lost-entry"),
        (SENT, [A, C], "lost-entry"),
        (SENT, compacted(3, C), "lost-entry"),
        ([("send", "a", "info"), ("poll", 0, [A])], [], "lost-entry"),
        ([*SENT, ("poll", 0, [A, C])], [A, B, C], "skipped-entry"),
        ([*SENT, ("poll", 2, [C])], compacted(7, C), "skipped-entry"),
        ([*SENT, ("poll", 0, compacted(3, C))], compacted(7, C), "skipped-entry"),
        ([("send", "a", "info"), ("send", "b", 3), ("poll", 0, [B])], [A, B], "skipped-entry"),
        ([("delete", None, 1), ("send", "b", 3), ("poll", 1, [B])], compacted(3, B), "skipped-entry"),
        ([("send", "a", 1)], [A, [2, "a"]], "repeated-entry"),
        ([*SENT, ("poll", 0, [A, A])], [A, B, C], "repeated-entry"),
        ([*SENT, ("poll", 2, [A, B])], [A, B, C], "repeated-entry"),
        ([*SENT, ("poll", 0, [B, A])], [A, B, C], "reordered-entry"),
        ([("send", "b", 3), ("send", "a", 1)], [A, B], "reordered-entry"),
        ([("send", "a", 1), ("send", "b", 1), ("compact", 2, None)], compacted(2), "offset-conflict"),
        (SENT, compacted(8), "lost-entry"),
        ([*SENT, ("compact", 8, "fail")], compacted(8), "lost-entry"),
        ([*SENT, ("compact", 8, "info")], compacted(8), "valid"),
        ([("send", "a", 1), ("send", "b", 1)], [A], "lost-entry offset-conflict"),
        ([("delete", None, 1), ("delete", None, 1)], [[1, None]], "offset-conflict"),
        ([("send", "a", "fail")], [A], "phantom-entry"),
        ([("poll", 0, [A]), ("send", "a", 1)], [A], "phantom-entry"),
        ([("delete", None, "info")], [[1, None], [2, None]], "phantom-entry"),
        ([*SENT, *[("poll", 0, [])] * 20], [A, B, C], "unknown"),
        ([("send", "a", "1")], [A], "unknown"),
        ([*SENT, ("poll", 0, ["a"])], [A, B, C], "unknown"),
    ],
)
def test_the_answers_decide(steps, final, verdict):
    result = judged(steps, final)
    assert (" ".join(anomaly.name for anomaly in result.anomalies) or result.validity) == verdict


def test_a_missing_final_read_is_unknown():
    assert judged(SENT).notes == ["k: no final read of nodes [0, 1]"]


def test_a_hole_on_one_node_is_a_skip_and_no_loss():
    [anomaly] = judged(SENT, [A, B, C], [A, C]).anomalies
    assert (anomaly.name, anomaly.data["offset"], len(anomaly.events)) == ("skipped-entry", 3, 2)


def test_a_refused_compaction_is_named_as_not_tested():
    result = judged([*SENT, ("compact", 3, "fail")], [A, B, C])
    assert (result.validity, [remark.actions for remark in result.remarks]) == ("valid", [("compact",)])


def test_a_lost_entry_says_where_its_value_is_now():
    moved, gone = (judged([("send", "a", 1)], final).anomalies[0] for final in ([[2, "a"]], []))
    assert moved.message == f"{gone.message}, which have that value at offset 2"
