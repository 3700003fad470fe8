"""A value that came where faults left it no way: unknown, and nothing that a mesh may do without a bypass is.

Nodes 0, 1 and 2 have a link each way; the faults stand in the header of each history.
"""

import msgspec
import pytest

from checkers.compose import check
from checkers.evidence.reach import FOREVER, Barrier
from checkers.exposure.crossing import Ways
from checkers.exposure.exposure import BYPASSED
from checkers.history import CheckEntry, FaultEntry, NodeEvent, QuorumEntry
from tests.checkers.histories import MS, Book, header


def between(some, others, *, back=True):
    there = [(a, b) for a in some for b in others]
    return tuple(there + [(b, a) for a, b in there] if back else there)


APART = FaultEntry("cut", "cut", True, "cut", links=between([0], [1, 2]))


def book_with(*faults, byzantine=()):
    made = header(s="gset", faults=faults or [APART])
    seats = [msgspec.structs.replace(entry, byzantine=entry.index in byzantine) for entry in made.nodes]
    book = Book(msgspec.structs.replace(made, nodes=seats))
    book.phase("load")
    return book


def begin(book, *faults):
    for fault in faults or ("cut",):
        book.fault(fault, "injected")
        book.fault(fault, "observed", links=1)


def lift(book, *faults):
    book.pass_ms(10)
    for fault in faults or ("cut",):
        book.fault(fault, "lifted", bites=1)


def crossed(book):
    """Whether it is found, and then only as unknown, in one line that says why."""
    found = book.judge("exposure", writes_min=0)
    if "bypassed" not in found.figures:
        assert found.validity == "valid", found
        return False
    assert found.validity == "unknown" and len(found.notes) == 2 and found.notes[0] == BYPASSED
    return True


def test_a_value_of_one_side_alone_on_the_other_side():
    book = book_with()
    begin(book)
    book.add(0, 7)
    book.read(1, [7])
    lift(book)
    assert crossed(book)
    assert "s: 7 reached node 1 (event 8) although faults blocked every way, one of 1 such values" in str(
        book.judge("exposure").notes
    )


@pytest.mark.parametrize(("services", "validity"), [(False, "unknown"), (True, "valid")])
def test_nodes_with_services_need_no_links(services, validity):
    book = book_with()
    begin(book)
    book.add(0, 7)
    book.read(1, [7])
    book.fault("cut", "lifted", bites=0)
    assert book.judge("exposure", services=services).validity == validity


def test_services_excuse_no_fault_that_was_never_in_force():
    book = book_with()
    book.add(0, 7)
    book.read(1, [7])
    assert "never put in force" in book.judge("exposure", services=True).notes[0]


def test_the_same_value_on_its_own_side_and_after_the_cut():
    book = book_with()
    begin(book)
    book.add(1, 7)
    book.read(2, [7])
    lift(book)
    book.read(0, [7])
    assert not crossed(book)


@pytest.mark.parametrize("when", ["before", "while it is put in force"])
def test_a_write_may_have_left_before_the_cut_held(when):
    book = book_with()
    if when == "before":
        book.add(0, 7)
        begin(book)
    else:
        book.fault("cut", "injected")
        book.add(0, 7)
        book.fault("cut", "observed")
    book.read(1, [7])
    lift(book)
    assert not crossed(book)


@pytest.mark.parametrize(("begun_ms", "found"), [(0, False), (5, True)], ids=["lifting by then", "not yet"])
def test_a_read_is_held_against_the_cut_until_undoing_it_begins(begun_ms, found):
    book = book_with()
    begin(book)
    book.add(0, 7)
    begun = book.at + begun_ms * MS
    book.read(1, [7])
    lift(book)
    book.events[-1] = msgspec.structs.replace(book.events[-1], begun=begun)
    assert crossed(book) == found


def test_what_both_sides_write_proves_nothing():
    book = book_with()
    begin(book)
    book.add(0, 7)
    book.add(1, 7, outcome="info")
    book.read(2, [7])
    lift(book)
    assert not crossed(book)


@pytest.mark.parametrize(("writer", "reader", "found"), [(0, 1, True), (1, 0, False)])
def test_a_one_way_cut_holds_one_way(writer, reader, found):
    book = book_with(FaultEntry("cut", "cut", True, "cut", links=between([0], [1, 2], back=False)))
    begin(book)
    book.add(writer, 7)
    book.read(reader, [7])
    lift(book)
    assert crossed(book) == found


def test_a_node_that_sees_both_sides_is_a_way_unless_it_stands_still():
    bridged = FaultEntry("cut", "cut", True, "cut", links=between([0], [2]))
    pause = FaultEntry("pause", "pause", True, "pause", nodes=(1,))
    for faults in ([bridged], [bridged, pause]):
        book = book_with(*faults)
        begin(book, *(one.id for one in faults))
        book.add(0, 7)
        book.read(2, [7])
        lift(book, *(one.id for one in faults))
        assert crossed(book) == (pause in faults)


def test_a_value_may_come_by_links_that_are_open_one_after_the_other():
    first = FaultEntry("first", "cut", True, "cut", links=between([0], [1, 2]))
    second = FaultEntry("second", "cut", True, "cut", links=between([2], [0, 1]))
    for carried in (True, False):
        book = book_with(first, second)
        begin(book, "first", "second")
        book.add(0, 7)
        if carried:  # 0 to 1 while only 2 is apart, and 1 to 2 while only 0 is
            lift(book, "first")
            begin(book, "first")
            lift(book, "second")
        book.read(2, [7])
        lift(book, "first") if carried else lift(book, "first", "second")
        assert crossed(book) != carried


def test_a_disconnected_node_has_no_way_out():
    book = book_with(FaultEntry("cut", "disconnect", True, "disconnect", nodes=(0,)))
    begin(book)
    book.add(0, 7)
    book.read(1, [7])
    lift(book)
    assert crossed(book)


@pytest.mark.parametrize(("writer", "reader", "found"), [(0, 1, True), (1, 0, False)], ids=["from it", "on it"])
def test_what_a_paused_node_takes_in_does_not_get_out_and_what_it_shows_proves_nothing(writer, reader, found):
    book = book_with(FaultEntry("cut", "pause", True, "pause", nodes=(0,)))
    begin(book)
    book.add(writer, 7, outcome="info")
    book.read(reader, [7])
    lift(book)
    assert crossed(book) == found


@pytest.mark.parametrize("seat", [0, 1, 2])
def test_what_a_byzantine_seat_shows_or_has_written_proves_nothing(seat):
    book = book_with(byzantine=[seat])
    if seat != 1:  # it may have sent long ago what it tells of now
        told = {"operations": [{"object": "s", "type": "gset", "action": "add", "value": 7}]}
        book.events.append(NodeEvent(node=seat, name="committed", monotonic=0, wall=0, t=book.at, data=told))
    begin(book)
    book.add(0, 7)
    book.read(1, [7])
    lift(book)
    assert not crossed(book)


def test_an_answer_that_waits_in_a_paused_nodes_machine_is_taken_in_later():
    everybody = 0b111
    still, apart = Barrier(10, {1}, set()), Barrier(20, {1}, set(between([1], [0])))
    ways = Ways([0, 1, 2], [Barrier(-FOREVER, set(), set()), still, apart, Barrier(30, set(), set(between([0], [1])))])
    assert everybody == sum(ways.lead(0, node, 5, 9) << node for node in range(3))
    assert ways.lead(0, 1, 15, 16) and not ways.lead(1, 0, 15, 29) and ways.lead(1, 2, 15, 30)


def test_no_node_is_held_to_a_cut_that_did_not_hold():
    quorum = QuorumEntry(epoch=1, network="n", size=2, detection_ns=100 * MS, recovery_ns=1000 * MS)
    for bypassed in (True, False):
        book = book_with()
        for node in range(3):
            healthy = {"from": "recovering", "to": "healthy", "reachable": 3, "quorum": 2}
            book.events.append(NodeEvent(node=node, name="state", monotonic=0, wall=0, t=book.at, data=healthy))
        begin(book)
        book.add(0, 7)
        book.pass_ms(500)
        book.read(1, [7] if bypassed else [])
        lift(book)
        checks = [CheckEntry("partition"), CheckEntry("exposure")]
        book.header = msgspec.structs.replace(book.header, checks=checks, quorum=quorum)
        partition = check(book.history).results[0]
        assert partition.validity == ("unknown" if bypassed else "invalid"), partition
        assert ("but the partition did not hold" in str(partition.notes)) == bypassed


def test_a_cut_whose_proof_fails_beside_outside_load_leaves_its_anomalies_to_another_try():
    quorum = QuorumEntry(epoch=1, network="n", size=2, detection_ns=100 * MS, recovery_ns=1000 * MS)
    book = book_with()
    for node in range(3):
        healthy = {"from": "recovering", "to": "healthy", "reachable": 3, "quorum": 2}
        book.events.append(NodeEvent(node=node, name="state", monotonic=0, wall=0, t=book.at, data=healthy))
    begin(book)
    book.pass_ms(2000)
    busy = {"for_ns": 500 * MS, "own": False}
    book.events.append(NodeEvent(node=0, name="starved", monotonic=0, wall=0, t=book.at, data=busy))
    lift(book)
    book.fault("cut", "observed", bit=1, of=2)
    checks = [CheckEntry("partition"), CheckEntry("exposure")]
    book.header = msgspec.structs.replace(book.header, checks=checks, quorum=quorum)
    partition = check(book.history).results[0]
    assert (partition.validity, partition.load) == ("unknown", "outside")
    assert "the partition has no proof" in partition.notes[0]


@pytest.mark.parametrize(
    ("shown", "found"),
    [(8, True), (3, False), (-3, True), (-2, False), (99, False)],
    ids=["up", "own", "down", "mine", "other"],
)
def test_a_counter_can_be_no_more_than_what_had_a_way_there(shown, found):
    """Three before the cut, five and minus one on the other side, minus two on its own; 99 nothing explains."""
    made = header(c="pncounter", faults=[APART])
    book = Book(made)
    book.phase("load")
    book.count(0, 3)
    begin(book)
    book.count(0, 5)
    book.count(0, -1)
    book.count(1, -2)
    book.read(1, shown, object="c")
    lift(book)
    assert crossed(book) == found
