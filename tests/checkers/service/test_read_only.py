"""read_only: what four nodes with a quorum of three may answer, by the side on which they are."""

import msgspec
import pytest

from checkers.compose import check
from checkers.history import CheckEntry, History
from tests.checkers.histories import MS, the_anomaly
from tests.checkers.signed_histories import Mesh, between, fault

ONE_APART = fault("cut", "cut", links=between([0], [1, 2, 3]))
HALVES = fault("cut", "cut", links=between([0, 1], [2, 3]))
CUT_MS, HEAL_MS, END_MS = 7000, 11_000, 19_000
REFUSAL = {"outcome": "fail", "error": "409: no quorum"}
NO_ANSWER = {"outcome": "info", "error": "time-out"}


def run(*failing, entry=ONE_APART, reads=(), byzantine=()):
    """Each node gets a write and a read in each 250 ms.

    `failing` has the node, the begin and the end (ms) of each time in which writes fail, and may have their answer.
    `reads` has the same for reads.
    """
    mesh = Mesh(faults=[entry], roster=False, byzantine=byzantine)
    mesh.phase("load")
    for now in range(250, END_MS, 250):
        if now in (CUT_MS, HEAL_MS):
            mesh.stage("cut", "injected" if now == CUT_MS else "lifted", now, bites=1)
        mesh.at_ms(now)
        for node in range(4):
            mesh.write(node, f"{node} {now}", level="local", **answer(failing, node, now))
            shown = answer(reads, node, now) or {"value": {"base": None, "add": []}}
            mesh.complete(mesh.begin("read", node, "s"), **shown)
    mesh.phase("done")
    return mesh


def answer(failing, node, now):
    for one, begin, end, *how in failing:
        if one == node and begin <= now < end:
            return how[0] if how else REFUSAL
    return {}


def read_only(*nodes, after_ms=1000, for_ms=1000):
    return [(node, CUT_MS + after_ms, HEAL_MS + for_ms) for node in nodes]


CORRECT = {
    "the side of one stops": lambda: run(*read_only(0)),
    "both halves stop": lambda: run(*read_only(0, 1, 2, 3), entry=HALVES),
    "it stops at once": lambda: run(*read_only(0, after_ms=0)),
    "it needs all its time to recover": lambda: run(*read_only(0, for_ms=5000)),
    "writes wait in place of a refusal": lambda: run((0, CUT_MS, HEAL_MS, NO_ANSWER)),
    "no node writes before it has met its peers": lambda: run(*read_only(0), *((node, 0, 4000) for node in range(4))),
    "one answer is lost": lambda: run(*read_only(0), (1, 9000, 9250, NO_ANSWER)),
    "a node hears its peers, and they do not hear it": lambda: run(
        entry=fault("cut", "cut", links=[(0, 1), (0, 2), (0, 3)])
    ),
    "a node hears of the others by way of one peer": lambda: run(entry=fault("cut", "cut", links=between([0], [2, 3]))),
    "a Byzantine node takes what it likes": lambda: run(byzantine=[0]),
    "a quorum needs a Byzantine node": lambda: run(*read_only(0, 1, 2, 3), byzantine=[3]),
}


@pytest.mark.parametrize("name", CORRECT)
def test_what_is_correct_is_valid(name):
    found = CORRECT[name]().judge("read_only")
    assert found.validity == "valid", found


WRONG = {
    "the side of one goes on": ("write-without-quorum", lambda: run()),
    "it stops too late": ("write-without-quorum", lambda: run(*read_only(0, after_ms=1750))),
    "one half goes on": ("write-without-quorum", lambda: run(*read_only(0, 1), entry=HALVES)),
    "its peers are dead": ("write-without-quorum", lambda: run(entry=fault("cut", "kill", 2, 3))),
    "a side of exactly the quorum stops": ("refused-with-quorum", lambda: run(*read_only(0, 1, 2, 3))),
    "it hangs with exactly the quorum": (
        "refused-with-quorum",
        lambda: run(*read_only(0), (1, CUT_MS, HEAL_MS, NO_ANSWER)),
    ),
    "read-only mode never ends": ("refused-with-quorum", lambda: run(*read_only(0, for_ms=END_MS))),
    "it recovers too late": ("refused-with-quorum", lambda: run(*read_only(0, for_ms=5750))),
    "one false alarm": ("refused-with-quorum", lambda: run(*read_only(0), (2, 6000, 6250))),
    "it refuses reads, too": ("read-needs-quorum", lambda: run(*read_only(0), reads=read_only(0))),
    "reads hang": ("read-needs-quorum", lambda: run(*read_only(0), reads=[(0, CUT_MS, HEAL_MS, NO_ANSWER)])),
}


@pytest.mark.parametrize("name", WRONG)
def test_what_is_wrong_is_found_by_its_name(name):
    anomaly, history = WRONG[name]
    the_anomaly(history().judge("read_only"), anomaly)


def test_the_subjects_own_times_count():
    slow = run(*read_only(0, after_ms=2000, for_ms=6000))
    assert slow.judge("read_only").validity == "invalid"
    assert slow.judge("read_only", detect_s=2, recover_s=6).validity == "valid"


def test_a_subject_with_a_leader_needs_one_node_that_writes_and_no_reads_without_a_quorum():
    mesh = run(*read_only(0), (1, 0, END_MS), (2, 0, END_MS), reads=read_only(0))
    assert mesh.judge("read_only", elects=True, recover_s=1).validity == "valid"
    nobody = run(*read_only(0, 1, 2, 3, for_ms=0))
    the_anomaly(nobody.judge("read_only", elects=True, recover_s=1), "refused-with-quorum")


def test_a_campaign_for_the_sides_is_unknown_unless_clients_have_met_both():
    found = run(*read_only(0, 1, 2, 3), entry=HALVES).judge("read_only", both_sides=True)
    assert (found.validity, found.notes) == (
        "unknown",
        ["no write met a side with a quorum while a fault was in force"],
    )
    assert run(*read_only(0)).judge("read_only", both_sides=True).validity == "valid"


def test_the_figures_say_when_the_writes_stopped_and_came_back():
    figures = run(*read_only(0, after_ms=750, for_ms=2000)).judge("read_only").figures
    assert figures["quorum"] == 3
    assert figures["stopped_after_ms"] == pytest.approx(500, abs=5)
    assert figures["wrote_again_after_ms"] == pytest.approx(2000, abs=5)


def test_a_machine_without_an_idle_processor_makes_a_late_node_unknown():
    mesh = run(*read_only(0, after_ms=1750))
    mesh.tell(0, "starved", at_ms=9000, for_ns=2000 * MS)
    assert mesh.judge("read_only").validity == "unknown"


def test_the_budget_of_availability_leaves_out_what_a_node_must_refuse():
    mesh = run(*read_only(0, 1, 2, 3, for_ms=4000), entry=HALVES)
    budget = CheckEntry("availability", {"ok_min": 0.95})
    without, claimed = (judged(mesh, *checks) for checks in ([budget], [budget, CheckEntry("read_only")]))
    assert (without, claimed) == ("invalid", "valid")


def judged(mesh, *checks):
    history = History(header=msgspec.structs.replace(mesh.header, checks=list(checks)), events=mesh.events)
    return check(history).validity


def test_a_node_with_a_wrong_key_is_no_member_and_the_message_says_so():
    impostors = run(entry=fault("cut", "wrong-key", 2, 3), byzantine=[2, 3])
    anomaly = the_anomaly(impostors.judge("read_only"), "write-without-quorum")
    assert anomaly.message.endswith("; nodes 2, 3 must not count while signing with a wrong key")
