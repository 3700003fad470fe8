"""work and footprint: what the mesh did and what it cost, for each commit, against the campaign's budgets."""

import msgspec
import pytest

from checkers.compose import read_options
from checkers.history import NodeEvent
from tests.checkers.histories import Book, header, the_anomaly

MB = 1_000_000


def tell(book, node, name, **data):
    book.events.append(NodeEvent(node=node, name=name, monotonic=0, wall=0, t=book.at, data=data))


def worked(*told, commits=10, faults=()):
    """`told` are (node, counts) or (node, counts, True) for what a process told last."""
    book = Book(header(s="gset", faults=faults))
    for element in range(commits):
        book.add(0, element)
    book.add(0, "refused", "fail")
    for node, counts, *last in told:
        tell(book, node, "work", counts=counts, last=bool(last))
    return book


SENT = {"bytes_sent": 100, "frames_sent": 10}
ALL = [(node, SENT) for node in range(3)]


def test_what_is_within_the_budget_passes_and_is_reported():
    found = worked(*ALL).judge("work", a_commit={"bytes_sent": 30}, a_message={"bytes_sent": 10})
    assert found.validity == "valid", found
    assert found.figures["bytes_sent_a_commit"] == 30 and found.figures["a_message"]["bytes_sent"] == 10


@pytest.mark.parametrize(("option", "budget"), [("a_commit", 29.9), ("a_message", 9.9)])
def test_what_is_over_it_is_named(option, budget):
    anomaly = the_anomaly(worked(*ALL).judge("work", **{option: {"bytes_sent": budget}}), "too-much-work")
    assert anomaly.data["name"] == "bytes_sent" and len(anomaly.events) == 3


@pytest.mark.parametrize(("share", "validity"), [(0.4, "invalid"), (0.6, "unknown")])
def test_a_machine_without_an_idle_processor_may_be_why_there_was_more_work(share, validity):
    book = worked(*ALL)
    tell(book, 1, "starved", for_ns=int(share * book.at))
    assert book.judge("work", a_commit={"bytes_sent": 29}).validity == validity


def test_a_write_that_may_have_been_carried_out_is_a_commit():
    book = worked(*ALL)
    book.add(0, "nobody knows", "info")
    book.begin("add", 0, "s", "never answered")
    assert book.judge("work", a_commit={"bytes_sent": 25}).validity == "valid"


def test_the_work_of_every_process_of_a_node_counts():
    book = worked((0, SENT, True), (0, SENT, True), *ALL)
    assert book.judge("work").figures["counts"]["bytes_sent"] == 500
    the_anomaly(book.judge("work", a_commit={"bytes_sent": 49}), "too-much-work")


@pytest.mark.parametrize(
    "told",
    [
        ALL[:2],
        [*ALL, (2, {}, True), (2, SENT)],
        [*ALL[:2], (2, {"frames_sent": 1})],
        [*ALL[:2], (2, {"bytes_sent": "many"})],
    ],
    ids=["silent", "died untold", "another count", "no number"],
)
def test_a_count_that_was_not_told_makes_its_budget_unknown(told):
    book = worked(*told)
    found = book.judge("work", a_commit={"bytes_sent": 100})
    assert found.validity == "unknown" and "nodes [2]" in found.notes[0]
    assert book.judge("work").validity == "valid", "without a budget nothing is asked"
    the_anomaly(book.judge("work", a_commit={"bytes_sent": 1}), "too-much-work")


def test_without_a_commit_a_budget_is_unknown():
    assert worked(*ALL, commits=0).judge("work", a_commit={"bytes_sent": 1}).validity == "unknown"


@pytest.mark.parametrize("budget", [-1, float("nan"), float("inf"), "much"])
def test_a_budget_is_a_number_from_0_on(budget):
    with pytest.raises(ValueError, match="checker work: a_commit"):
        read_options("work", {"a_commit": {"bytes_sent": budget}}, ())


def loaded(*megabytes, backend="local", faults=(), restart_at=None):
    """Three nodes under load, a commit a sample; node 0 holds so much memory, the others always the same."""
    book = Book(msgspec.structs.replace(header(s="gset", faults=faults), backend=backend))
    book.phase("load")
    for at, held in enumerate(megabytes):
        if at == restart_at:
            book.fault("f0", "injected")
        book.add(0, at)
        for node in range(3):
            tell(book, node, "memory", rss_bytes=int(held * MB) if node == 0 else 50 * MB)
    book.phase("heal")
    for node in range(3):
        tell(book, node, "traffic", bytes=1000)
    return book


LEAK = [50 + at for at in range(16)]


def test_memory_that_grows_all_through_the_load_is_found():
    anomaly = the_anomaly(loaded(*LEAK).judge("footprint", memory_a_commit=0.7 * MB), "memory-grows")
    assert anomaly.data["node"] == 0 and "50 MB became 65 MB" in anomaly.message


CORRECT = {
    "as much as the budget": loaded(*LEAK),
    "loaded once": loaded(*[50] * 6, *[90] * 10),
    "loaded twice": loaded(*[50] * 3, *[90] * 7, *[130] * 6),
    "a process that comes and goes": loaded(*[50, 90] * 8),
    "less and less": loaded(*reversed(LEAK)),
}


@pytest.mark.parametrize("name", CORRECT)
def test_memory_that_the_load_explains_passes(name):
    assert CORRECT[name].judge("footprint", memory_a_commit=1.2 * MB).validity == "valid"


def test_a_restarted_node_is_judged_by_its_longest_life():
    book = loaded(*range(50, 54), *[20] * 12, faults=["f0"], restart_at=4)
    assert book.judge("footprint", memory_a_commit=1000).validity == "valid"


def test_memory_that_was_not_seen_for_long_is_unknown_and_in_the_simulator_none_is_judged():
    assert loaded(*LEAK[:7]).judge("footprint", memory_a_commit=MB).validity == "unknown"
    assert loaded(backend="sim").judge("footprint", memory_a_commit=MB).validity == "valid"


def test_traffic_is_judged_whatever_the_nodes_tell():
    book = loaded(*[50] * 10)
    assert book.judge("footprint", traffic_a_commit=300).validity == "valid"
    the_anomaly(book.judge("footprint", traffic_a_commit=299), "too-much-traffic")


def test_traffic_that_was_not_counted_is_unknown():
    book = loaded(*[50] * 10)
    book.events.pop()
    found = book.judge("footprint", traffic_a_commit=300)
    assert found.validity == "unknown" and "[2]" in found.notes[0]


def test_a_write_after_the_final_reads_is_a_commit_too():
    book = worked(*ALL, commits=9)
    assert book.judge("work", a_commit={"bytes_sent": 30}).validity == "invalid"
    book.add(0, "last")
    book.events[-2] = msgspec.structs.replace(book.events[-2], process="observer0.recovery")
    assert book.judge("work", a_commit={"bytes_sent": 30}).validity == "valid"


@pytest.mark.parametrize(("backend", "validity"), [("sim", "invalid"), ("local", "valid")])
def test_the_simulator_counts_the_bytes_that_a_node_leaves_out(backend, validity):
    book = worked(*ALL)
    book.header = msgspec.structs.replace(book.header, backend=backend)
    for node in range(3):
        tell(book, node, "traffic", bytes=200)
    assert book.judge("work", a_commit={"bytes_sent": 30}).validity == validity
