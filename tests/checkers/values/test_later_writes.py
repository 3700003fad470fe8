"""With right clocks the later write wins, and a wrong clock excuses only what it can explain."""

import pytest
from msgspec.structs import replace

from checkers.history import FaultEntry, NodeEvent
from harness.fit.fit import RunTarget, plan_for
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.subjects.subject import read_subject
from tests.checkers.histories import Book, header, the_anomaly
from tests.harness.aio.programs_here import a_program

CHECKER, WINS = "later_writes", "earlier-write-wins"
TYPES = ("lwwregister", "ormap", "nested")


class Register(Book):
    """A history of one register: an object, the key "k" of a map, or that key in a map under the key "outer"."""

    def __init__(self, type="lwwregister", *, skew=None, faults=(), byzantine=()):
        self.type = type
        made = header(s="lwwregister" if type == "lwwregister" else "ormap", faults=faults)
        nodes = [replace(node, byzantine=node.index in byzantine) for node in made.nodes]
        super().__init__(replace(made, nodes=nodes))
        if skew is not None:
            node, planned = skew
            plan = {"faults": [{"id": "skew", "fault": planned}] if planned else []}
            self.header = replace(self.header, faults=[FaultEntry("skew", "skew", True, nodes=(node,))], plan=plan)

    def write(self, node, value, outcome="ok"):
        if self.type == "lwwregister":
            self.do("write", node, "s", value, outcome)
            return
        update = ["k", "lwwregister", "write", value]
        self.do("update", node, "s", ["outer", "ormap", "update", update] if self.type == "nested" else update, outcome)

    def byzantine_write(self, node, value, *, ahead_ms):
        operation = {"object": "s", "type": self.type, "action": "write", "value": value}
        if self.type == "ormap":
            operation |= {"action": "update", "value": [["k", "lwwregister", "write", value], []]}
        wall_us = 1_900_000_000_000_000
        data = {"id": "c", "author": "02", "clock": 0, "time": [wall_us + 1000 * ahead_ms], "operations": [operation]}
        self.events.append(NodeEvent(node=node, name="committed", monotonic=0, wall=wall_us * 1000, t=0, data=data))

    def shows(self, node, value):
        if self.type != "lwwregister":
            value = {"k:lwwregister": value}
        self.read(node, {"outer:ormap": value} if self.type == "nested" else value)

    def write_apart(self, gap_ms=1000):
        self.write(0, "early")
        self.pass_ms(gap_ms)
        self.write(1, "late")
        return self

    def validity(self):
        return self.judge(CHECKER).validity


@pytest.mark.parametrize("type", TYPES)
def test_the_earlier_write_must_not_replace_the_later_one(type):
    book = Register(type).write_apart()
    book.shows(0, "early")  # it does not have the later write yet
    book.shows(1, "late")
    book.shows(0, "late")
    assert book.validity() == "valid"
    for node in (0, 1):  # one has shown the later write, and one has made it
        book.shows(node, "early")
    found = book.judge(CHECKER)
    the_anomaly(found, WINS)
    assert [anomaly.data["nodes"] for anomaly in found.anomalies] == [[0], [1]]


@pytest.mark.parametrize(("gap_ms", "validity"), [(40, "valid"), (60, "invalid")])
def test_either_of_two_close_writes_may_win(gap_ms, validity):
    book = Register().write_apart(gap_ms)
    book.shows(1, "early")
    assert book.validity() == validity


@pytest.mark.parametrize(("is_shown", "validity"), [(False, "valid"), (True, "invalid")])
def test_a_write_without_an_answer_has_ended_only_when_a_read_has_shown_it(is_shown, validity):
    book = Register()
    book.write(0, "early", "info")
    if is_shown:
        book.shows(1, "early")
    book.pass_ms(1000)
    book.write(1, "late")
    book.shows(1, "early")
    assert book.validity() == validity


def test_a_value_that_is_written_again_may_win():
    book = Register().write_apart()
    book.write(2, "early")
    book.shows(1, "early")
    assert book.validity() == "valid"


@pytest.mark.parametrize(
    ("node", "planned", "is_lifted", "validity"),
    [
        (0, {"offset_ms": 2000}, True, "valid"),
        (2, {"offset_ms": 2000}, True, "valid"),  # node 0 may have seen its time
        (0, {"offset_ms": 500}, True, "invalid"),
        (0, {"offset_ms": -2000}, False, "invalid"),
        (1, {"offset_ms": -2000}, False, "valid"),
        (1, {"offset_ms": -500}, False, "invalid"),
        (1, {"offset_ms": -2000}, True, "invalid"),
        (1, {"offset_ms": -2000, "mode": "step"}, True, "valid"),
        (1, None, True, "valid"),
    ],
)
def test_a_skew_excuses_only_what_it_can_explain(node, planned, is_lifted, validity):
    book = Register(skew=(node, planned))
    book.fault("skew", "injected")
    if is_lifted:
        book.fault("skew", "lifted")
    book.write_apart().shows(1, "early")
    assert book.validity() == validity


def test_a_skew_after_the_earlier_write_excuses_nothing():
    book = Register(skew=(0, {"offset_ms": 60_000}))
    book.write(0, "early")
    book.fault("skew", "injected")
    book.pass_ms(1000)
    book.write(1, "late")
    book.shows(1, "early")
    the_anomaly(book.judge(CHECKER), WINS)


@pytest.mark.parametrize(
    ("fault", "ahead_ms", "validity"), [("byzantine", 0, "invalid"), ("byzantine", 5000, "valid"), ("lie", 0, "valid")]
)
def test_a_byzantine_node_excuses_as_much_as_it_has_signed(fault, ahead_ms, validity):
    book = Register(faults=[FaultEntry("f", fault, True, nodes=(2,))], byzantine=[2])
    book.byzantine_write(2, "false", ahead_ms=ahead_ms)
    book.write_apart().shows(1, "early")
    assert book.validity() == validity


def test_the_time_that_a_byzantine_node_has_signed_for_one_operation_counts():
    book = Register(faults=[FaultEntry("f", "byzantine", True, nodes=(2,))], byzantine=[2])
    book.byzantine_write(2, "false", ahead_ms=0)
    commit = book.events[-1].data
    commit["operations"].append(commit["operations"][0] | {"time": [commit["time"][0] + 5_000_000]})
    book.write_apart().shows(1, "early")
    assert book.validity() == "valid"


@pytest.mark.parametrize(("wiped", "validity"), [(1, "valid"), (2, "invalid")])
def test_a_node_may_lose_the_later_write_with_its_disk(wiped, validity):
    book = Register(faults=["f0"]).write_apart()
    book.wipe(wiped)
    book.shows(1, "early")
    assert book.validity() == validity


@pytest.mark.parametrize(
    ("type", "remove", "validity"),
    [
        ("ormap", ("remove", "k"), "valid"),
        ("ormap", ("remove", "other"), "invalid"),
        ("nested", ("remove", "outer"), "valid"),
        ("nested", ("update", ["outer", "ormap", "remove", "k"]), "valid"),
        ("nested", ("remove", "k"), "invalid"),
    ],
)
def test_a_remove_may_take_away_the_later_write_alone(type, remove, validity):
    book = Register(type).write_apart()
    book.do(remove[0], 1, "s", remove[1])
    book.shows(1, "early")
    assert book.validity() == validity


@pytest.mark.parametrize(("has_shown", "validity"), [(False, "valid"), (True, "invalid")])
def test_no_clock_keeps_a_write_from_replacing_what_its_node_has_shown(has_shown, validity):
    book = Register("ormap", skew=(0, {"offset_ms": 3_600_000}))
    book.fault("skew", "injected")
    book.write(0, "ahead")
    if has_shown:
        book.shows(1, "ahead")
    book.write(1, "right")
    book.shows(1, "ahead")
    assert book.validity() == validity
    if has_shown:
        the_anomaly(book.judge(CHECKER), "blocked-write")


@pytest.mark.parametrize("type", ["lwwregister", "ormap"])
def test_no_byzantine_time_keeps_a_write_from_replacing_what_its_node_has_shown(type):
    book = Register(type, faults=[FaultEntry("f", "byzantine", True, nodes=(2,))], byzantine=[2])
    book.header = replace(book.header, core=[])
    book.byzantine_write(2, "false", ahead_ms=10**9)
    book.shows(1, "false")
    book.write(1, "right")
    checker, anomaly = ("register", "overwritten") if type == "lwwregister" else (CHECKER, "blocked-write")
    assert book.judge(checker).validity == "valid"
    book.shows(1, "false")
    the_anomaly(book.judge(checker), anomaly)


@pytest.mark.parametrize("offers", ["", 'offers = ["timestamps"]'])
def test_only_a_subject_that_offers_timestamps_is_judged(tmp_path, offers):
    subject = a_program(tmp_path, "async def start(node): ...", type="lwwregister", toml=offers)
    campaign = read_campaign(bundled()["later-writes"])
    plan = plan_for(campaign, 0, RunTarget("sim", read_subject(subject)), source="test")
    assert (CHECKER in [check.name for check in plan.checks]) == bool(offers)
