"""visibility: what nodes report about their commits is compared with what clients have sent and read."""

import pytest
from msgspec.structs import replace

from checkers.history import NodeEvent
from tests.checkers.histories import Book, header, the_anomaly

ENABLE, DISABLE = ["k", "ewflag", "enable", None], ["k", "ewflag", "disable", None]


class Run(Book):
    """A history with one map.  Each commit is the first of a chain."""

    def __init__(self):
        super().__init__(replace(header(m="ormap", faults=["f0"]), plan={"seed": 0}))
        self.shows(0)

    def commit(self, id, node, *operations, deps=()):
        """Each operation is an action, a client's value, and the dots that it names."""
        told = [{"object": "m", "type": "ormap", "action": action, "value": value} for action, *value in operations]
        data = {"id": id, "author": f"{node:02x}", "incarnation": id, "seq": 0, "prev": None, "deps": list(deps)}
        data |= {"clock": 0, "operations": told}
        self.events.append(NodeEvent(node=node, name="committed", monotonic=0, wall=0, t=self.at, data=data))

    def request(self, node, action, value, commit=None, outcome="ok"):
        self.do(action, node, "m", value, outcome)
        self.events[-1] = replace(self.events[-1], commit=commit)

    def write(self, id, node, *operations, deps=()):
        for action, value, _ in operations:
            self.request(node, action, value, id)
        self.commit(id, node, *operations, deps=deps)

    def shows(self, node, value=None, *heads):
        self.read(node, value or {}, object="m")
        self.events[-1] = replace(self.events[-1], visible=list(heads))

    def anomalies(self):
        found = self.judge("visibility")
        assert found.validity != "unknown"
        return [anomaly.name for anomaly in found.anomalies]


@pytest.mark.parametrize(
    ("outcome", "committed", "anomalies"),
    [
        ("ok", [ENABLE], []),
        ("info", [ENABLE], []),
        ("info", [], []),
        ("fail", [], []),
        ("fail", [ENABLE], ["unrequested-write"]),
        ("ok", [], ["write-not-in-commit"]),
        ("ok", [DISABLE], ["unrequested-write", "write-not-in-commit"]),
    ],
)
def test_a_commit_has_the_write_that_was_sent(outcome, committed, anomalies):
    run = Run()
    run.commit("a", 0, *(("update", value, []) for value in committed))
    run.request(0, "update", ENABLE, "a" if outcome == "ok" else None, outcome)
    assert run.anomalies() == anomalies


@pytest.mark.parametrize(("sent", "anomalies"), [(2, []), (1, ["unrequested-write"])])
def test_a_write_is_committed_at_most_as_often_as_it_was_sent(sent, anomalies):
    run = Run()
    for node in range(sent):
        run.request(node, "update", ENABLE, outcome="info")
    run.commit("a", 0, ("update", ENABLE, []))
    run.commit("b", 1, ("update", ENABLE, []))
    assert run.anomalies() == anomalies


@pytest.mark.parametrize(("effect", "anomalies"), [({"dots": 1}, []), (None, []), ({"dots": 0}, ["wrong-effect"])])
def test_an_answer_says_how_much_the_commit_takes_away(effect, anomalies):
    run = Run()
    run.write("a", 0, ("update", ENABLE, []))
    run.commit("b", 0, ("remove", "k", [["a", 0]]), deps=["a"])
    run.request(0, "remove", "k", "b")
    run.events[-1] = replace(run.events[-1], value=effect)
    assert run.anomalies() == anomalies


def test_a_remove_that_changes_nothing_may_be_left_out():
    run = Run()
    run.request(0, "remove", "k", "a")
    run.commit("a", 0)
    assert run.anomalies() == []


@pytest.mark.parametrize(
    ("operations", "is_right"),
    [
        ([("update", DISABLE, [["a", 0]])], True),
        ([("update", DISABLE, [])], False),
        ([("update", ["other", "ewflag", "disable", None], [])], True),
        ([("update", ["k", "mvregister", "write", 1], [])], True),
        ([("remove", "k", [["a", 0]]), ("update", DISABLE, [])], True),
        ([("update", DISABLE, [["a", 0]]), ("remove", "k", [["b", 0]])], False),
    ],
)
def test_an_update_inside_a_map_names_what_it_replaces(operations, is_right):
    run = Run()
    run.write("a", 0, ("update", ENABLE, []))
    run.write("b", 1, *operations, deps=["a"])
    assert run.anomalies() == ([] if is_right else ["seen-and-left"])


@pytest.mark.parametrize(("reader", "is_wiped", "is_right"), [(1, False, False), (2, False, True), (1, True, True)])
def test_a_node_has_seen_what_it_has_shown_whatever_its_commit_says(reader, is_wiped, is_right):
    run = Run()
    run.write("a", 0, ("update", ENABLE, []))
    run.shows(reader, {"k:ewflag": True}, "a")
    if is_wiped:
        run.wipe(1)
    run.write("b", 1, ("remove", "k", []))
    if is_right:
        assert run.anomalies() == []
    else:
        the_anomaly(run.judge("visibility"), "seen-and-left")
