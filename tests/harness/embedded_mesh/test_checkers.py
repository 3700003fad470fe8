"""The checkers of the public `Mesh`, on histories by hand.  Each wrong history stands beside a right one."""

import pytest

from checkers.history import NodeEvent
from checkers.verdict import Unknown
from harness.embedded_mesh.batches import batches_are_whole
from harness.embedded_mesh.stable import stable_writes_stay
from harness.embedded_mesh.steps import NEWS_S
from harness.embedded_mesh.voters import abstentions_are_shown, changes_of_voters_work
from harness.embedded_mesh.waits import waits_end, waits_keep_their_word
from tests.checkers.histories import Book, evidence, header


def book_of(type, nodes=2):
    return Book(header(nodes=nodes, faults=["f0", "f1"], s=type))


def answer(book, node, action, result=None, *, value=None, outcome="ok", object="s", **more):
    book.end(book.begin(action, node, object, value, **more), outcome, result)


def found(checker, book):
    return sorted({anomaly.name for anomaly in checker(evidence(book.header, book.events))})


def warn(book, nodes):
    line = {"level": "WARNING", "text": "node 03 does not vote"}
    book.events += [NodeEvent(node=node, name="log", monotonic=book.at, wall=0, t=book.at, data=line) for node in nodes]


def wait(book, node, action, *, skipped=(), unknown=(), elements=(), **more):
    answer(book, node, action, {"skipped": [*skipped], "unknown": [*unknown], "elements": [*elements]}, **more)


@pytest.mark.parametrize(
    ("wiped", "skipped", "shown", "anomalies"),
    [
        ("never", [], [7], []),
        ("never", [], [], ["not-replicated"]),
        ("never", [1], [], []),
        ("before the wait", [], [], ["not-replicated"]),
        ("after the wait", [], [], []),
    ],
)
def test_a_peer_that_was_not_skipped_has_the_writes(wiped, skipped, shown, anomalies):
    book = book_of("waited-set")
    book.add(0, 7)
    wait(book, 0, "replicate")
    if wiped == "before the wait":
        book.wipe(1)
    book.add(0, 8)
    wait(book, 0, "replicate", skipped=skipped)
    if wiped == "after the wait":
        book.wipe(1)
    book.read(1, [7, 8] if shown else [7])
    assert found(waits_keep_their_word, book) == anomalies


@pytest.mark.parametrize(("is_wiped", "anomalies"), [(False, ["not-replicated"]), (True, [])])
def test_only_a_node_that_has_lost_its_disk_may_forget_a_peer(is_wiped, anomalies):
    book = book_of("waited-set")
    wait(book, 0, "replicate")
    if is_wiped:
        book.wipe(0)
    book.add(0, 7)
    wait(book, 0, "replicate", unknown=[1])
    book.read(1, [])
    assert found(waits_keep_their_word, book) == anomalies


@pytest.mark.parametrize(
    ("is_wiped", "elements", "anomalies"), [(False, [7], []), (False, [], ["not-caught-up"]), (True, [], [])]
)
def test_a_node_that_has_caught_up_has_what_its_peer_has_shown(is_wiped, elements, anomalies):
    book = book_of("waited-set")
    book.read(1, [7])
    if is_wiped:
        book.wipe(1)
    wait(book, 0, "catch_up", elements=elements)
    assert found(waits_keep_their_word, book) == anomalies


def test_waits_that_skip_each_peer_test_nothing():
    book = book_of("waited-set")
    wait(book, 0, "replicate", skipped=[1])
    with pytest.raises(Unknown):
        found(waits_keep_their_word, book)


@pytest.mark.parametrize(
    ("last", "anomalies"),
    [({}, []), ({"outcome": "fail"}, ["endless-wait"]), ({"skipped": [1]}, ["healthy-peer-left-out"])],
)
def test_the_last_wait_returns_and_skips_no_peer(last, anomalies):
    book = book_of("waited-set")
    wait(book, 0, "replicate", outcome="fail")
    wait(book, 0, "replicate", final=True, **last)
    assert found(waits_end, book) == anomalies


@pytest.mark.parametrize(
    ("action", "result", "anomalies"),
    [
        ("read_both", [[1], [1, 2], [1, 2, 3]], []),
        ("read_both", [[1, 2], [1], [1, 2]], ["partial-batch"]),
        ("read_both", [[1], [1, 2], [1]], ["partial-batch"]),
        ("read_both", [[], [], []], ["lost-batch"]),
        ("watch", [1], []),
        ("watch", [1, "draft 1"], ["partial-batch"]),
        ("watch", [], ["stale-watch"]),
    ],
)
def test_a_node_shows_whole_batches(action, result, anomalies):
    book = book_of("batched-set")
    answer(book, 0, "add_batch", value=1)
    answer(book, 0, action, result)
    assert found(batches_are_whole, book) == anomalies


@pytest.mark.parametrize(
    ("by_quorum", "final", "anomalies"),
    [
        ([1], [1, 3, 4], []),
        ([], [1, 4], ["stale-quorum-read"]),
        ([1], [1], ["lost-stable-write"]),
        ([1], [1, 2, 4], ["refused-and-written"]),
    ],
)
def test_stable_writes_stay(by_quorum, final, anomalies):
    book = book_of("stable-set")
    for element, outcome in enumerate(("ok", "fail", "info"), 1):
        answer(book, 0, "add_stable", value=element, outcome=outcome)
    read = book.begin("read_quorum", 1, "s")
    answer(book, 0, "add_stable", value=4)
    book.end(read, value=by_quorum)
    book.finals(final)
    assert found(stable_writes_stay, book) == anomalies


@pytest.mark.parametrize(
    ("voting", "voting_peers", "warning_nodes", "anomalies"),
    [
        ("abstains", [0, 1, 2], [0, 1, 2, 3], []),
        ("enrolling", [0, 1, 2], [0, 1, 2, 3], ["hidden-abstention"]),
        ("abstains", [0, 1, 2, 3], [0, 1, 2, 3], ["hidden-abstention"]),
        ("abstains", [0, 1, 2], [3], ["no-warning"]),
    ],
)
def test_a_voter_without_its_journal_is_shown(voting, voting_peers, warning_nodes, anomalies):
    book = book_of("stable-set", nodes=4)
    book.wipe(3)
    warn(book, warning_nodes)
    for node in range(4):
        peers = [peer for peer in voting_peers if peer != node]
        answer(book, node, "status", {"voting": voting if node == 3 else "votes", "voting_peers": peers}, object="")
    let_the_news_spread(book)
    repair(book)
    warn(book, range(4))  # too late
    assert found(abstentions_are_shown, book) == anomalies


def let_the_news_spread(book):
    book.pass_ms(NEWS_S * 1000)


def repair(book):
    answer(book, 0, "restart_with", value={"voters": [0, 1, 2, 3], "epoch": 2}, object="")


def book_with_two_abstentions():
    book = book_of("stable-set", nodes=4)
    book.wipe(2)
    book.wipe(3, fault="f1")
    for node in range(4):
        status = {"voting": "abstains" if node >= 2 else "votes", "voting_peers": list({0, 1} - {node})}
        answer(book, node, "status", status, object="")
    return book


def test_no_warning_is_due_before_a_voter_can_have_heard():
    book = book_with_two_abstentions()
    warn(book, [2, 3])
    repair(book)
    with pytest.raises(Unknown, match="could have heard"):
        found(abstentions_are_shown, book)


@pytest.mark.parametrize(("has_heard", "anomalies"), [(False, []), (True, ["not-refused"])])
def test_a_voter_that_has_heard_of_too_many_abstentions_refuses_stable_writes(has_heard, anomalies):
    book = book_with_two_abstentions()
    if has_heard:
        let_the_news_spread(book)
    answer(book, 0, "add_stable", value=1, outcome="info")
    let_the_news_spread(book)
    warn(book, range(4))
    repair(book)
    assert found(abstentions_are_shown, book) == anomalies


@pytest.mark.parametrize(
    ("restart", "write", "anomalies"),
    [("ok", "ok", []), ("fail", "ok", ["change-refused"]), ("ok", "info", ["no-stable-writes"])],
)
def test_the_voters_of_the_next_epoch_serve(restart, write, anomalies):
    book = book_of("stable-set", nodes=5)
    answer(book, 3, "restart_with", value={"voters": [3], "epoch": 2}, outcome="fail", object="")  # too few stay
    voters = [0, 1, 2, 4]
    for node in voters:
        answer(book, node, "restart_with", value={"voters": voters, "epoch": 2}, outcome=restart, object="")
    for node in voters:
        answer(book, node, "read_quorum", [])
        answer(book, node, "add_stable", value=node, outcome=write)
    assert found(changes_of_voters_work, book) == anomalies
