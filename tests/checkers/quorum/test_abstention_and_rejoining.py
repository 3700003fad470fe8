"""Who lost its disk votes no more; who was cut off is healthy only when it knows what was certified."""

import pytest

from checkers.history import Complete, FaultEntry, FaultEvent, Invoke, NodeEvent, Phase
from checkers.partition.rejoining import rejoining
from checkers.quorum.abstention import abstention
from tests.checkers.histories import MS, evidence, header

WIPED = FaultEntry("kill-0", "kill", True, nodes=(2,))
HEADER = header(nodes=4, s="gset", faults=[WIPED])


def made(commit: str, t: int) -> NodeEvent:
    data = {"id": commit, "author": "00", "incarnation": "00", "seq": 0, "prev": None, "deps": [], "operations": []}
    return NodeEvent(node=0, name="committed", monotonic=t * MS, wall=0, t=t * MS, data=data)


def wipe(begin: int, end: int, disk: str = "wipe"):
    evidence = {"bites": 1, "disk": disk, "nodes": "2"}
    return [
        FaultEvent(fault="kill-0", stage="injected", t=begin * MS),
        FaultEvent(fault="kill-0", stage="lifted", t=end * MS, evidence=evidence),
    ]


@pytest.mark.parametrize(
    ("signed", "disk", "found"),
    [
        ([("before", {0, 1, 2}), ("after", {0, 1, 2})], "wipe", True),
        ([("before", {0, 1, 2}), ("after", {0, 1, 3})], "wipe", False),  # it abstains
        ([("before", {0, 1, 2}), ("after", {0, 1, 2})], "keep", False),  # it lost nothing
        (
            [("before", {0, 1, 3}), ("after", {0, 1, 2})],
            "wipe",
            False,
        ),  # it had never voted: a first start, for all we know
        ([("before", {0, 1, 2}), ("meanwhile", {0, 1, 2})], "wipe", False),  # the vote may be from before
        ([("before", {0, 1, 2}), ("untold", {0, 1, 2})], "wipe", False),
    ],
)
def test_a_member_that_lost_its_disk_votes_for_nothing_that_came_after(signed, disk, found):
    events = [made("before", 10), *wipe(20, 40, disk), made("meanwhile", 30), made("after", 50)]
    anomalies = abstention(evidence(HEADER, events), ((commit, frozenset(by), 7) for commit, by in signed))
    assert [one.name for one in anomalies] == (["wiped-member-voted"] if found else [])
    assert not found or anomalies[0].data == {"node": 2, "ids": ["after"]}


def test_a_second_wipe_excuses_no_vote_after_the_first():
    events = [made("before", 10), *wipe(20, 40), made("between", 50), *wipe(60, 80)]
    signed = [(commit, frozenset({0, 1, 2}), 7) for commit in ("before", "between")]
    assert [one.name for one in abstention(evidence(HEADER, events), signed)] == ["wiped-member-voted"]


def state(t: int, before: str, after: str) -> NodeEvent:
    data = {"from": before, "to": after, "reachable": 3, "quorum": 3}
    return NodeEvent(node=2, name="state", monotonic=t * MS, wall=0, t=t * MS, data=data)


def accepted(t: int, *ids: str) -> NodeEvent:
    return NodeEvent(node=2, name="accepted", monotonic=t * MS, wall=0, t=t * MS, data={"ids": list(ids)})


def started(t: int, held: int) -> NodeEvent:
    return NodeEvent(node=2, name="started", monotonic=t * MS, wall=0, t=t * MS, data={"held": held})


def stable(op: int, t: int, commit: str, node: int = 0, outcome: str = "ok", level: str = "stable"):
    return [
        Invoke(op=op, process=f"p{op}", node=node, t=(t - 1) * MS, intended=(t - 1) * MS, object="s", action="add",
               value=op, level=level),
        Complete(op=op, t=t * MS, outcome=outcome, commit=commit),
    ]  # fmt: skip


RECOVERY = [state(10, "healthy", "partitioned"), state(50, "partitioned", "recovering")]
HEALTHY = state(60, "recovering", "healthy")
HEALTHY_BEFORE = state(45, "recovering", "healthy")  # a real node may tell this only after it was killed
KILLED = FaultEvent(fault="kill-0", stage="injected", t=50 * MS)
DONE = Phase(phase="done", t=1000 * MS)


@pytest.mark.parametrize(
    ("events", "found"),
    [
        ([*stable(0, 20, "a"), *RECOVERY, HEALTHY, accepted(70, "a")], True),
        ([*stable(0, 20, "a"), *RECOVERY, HEALTHY], True),
        ([*stable(0, 20, "a"), *RECOVERY, accepted(55, "a"), HEALTHY], False),
        ([accepted(5, "a"), *stable(0, 20, "a"), *RECOVERY, HEALTHY], False),
        ([*RECOVERY, *stable(0, 55, "a"), HEALTHY, accepted(90, "a")], False),  # acknowledged after it began to recover
        ([*stable(0, 20, "a", outcome="info"), *RECOVERY, HEALTHY], False),
        ([*stable(0, 20, "a", level="local"), *RECOVERY, HEALTHY], False),
        ([*stable(0, 20, "a"), KILLED, HEALTHY], True),
        ([*stable(0, 20, "a"), KILLED, accepted(55, "a"), HEALTHY], False),
        ([accepted(5, "a"), *stable(0, 20, "a"), KILLED, HEALTHY], False),
        ([*stable(0, 20, "a"), KILLED, started(55, held=2), HEALTHY], False),  # killed before it could report one
        ([*stable(0, 20, "a"), KILLED, started(55, held=1), HEALTHY], True),
        ([*stable(0, 20, "a"), *stable(1, 21, "a"), KILLED, started(55, held=2), HEALTHY], False),  # one batch
        ([*stable(0, 20, "a"), *stable(1, 21, "b"), KILLED, started(55, held=2), HEALTHY], True),
        ([*stable(0, 20, "a"), KILLED, HEALTHY_BEFORE, accepted(55, "a"), HEALTHY], False),
        ([*stable(0, 20, "a"), KILLED, HEALTHY_BEFORE, HEALTHY], True),
        ([KILLED, *stable(0, 55, "a"), HEALTHY], False),
        ([*stable(0, 20, "a"), *RECOVERY], False),  # it never said that it was healthy
    ],
)
def test_a_node_is_healthy_again_only_with_what_was_certified_before(events, found):
    anomalies, unknown = rejoining(evidence(HEADER, [accepted(1, "before"), *events, DONE]))
    assert [one.name for one in anomalies] == (["healthy-before-reconciled"] if found else []) and not unknown


def test_who_alone_writes_has_nothing_of_others_to_accept():
    own = [NodeEvent(node=2, name="committed", monotonic=0, wall=0, t=19, data={"id": "a"})]
    assert rejoining(evidence(HEADER, [*own, *stable(0, 20, "a"), *RECOVERY, HEALTHY, DONE])) == ([], [])


def test_who_never_tells_what_it_accepts_is_unknown_and_not_convicted():
    anomalies, unknown = rejoining(evidence(HEADER, [*stable(0, 20, "a"), *RECOVERY, HEALTHY, DONE]))
    assert not anomalies and "nodes [2] reported no accepted commits" in unknown[0].note


def test_what_nobody_could_hear_is_held_against_nobody():
    lost = NodeEvent(node=2, name="events-lost", monotonic=0, wall=0, t=0, data={"count": 3})
    assert rejoining(evidence(HEADER, [lost, *stable(0, 20, "a"), *RECOVERY, HEALTHY, DONE]))[0] == []


def test_a_report_that_ended_with_a_real_process_is_excused_only_before_the_restart():
    def found(restart_ms: int) -> int:
        first, second = (
            NodeEvent(node=2, name="started", monotonic=t, wall=t, t=t, data={}) for t in (0, restart_ms * 1_000_000)
        )
        other = NodeEvent(node=2, name="accepted", monotonic=0, wall=0, t=0, data={"ids": ["b"]})
        events = sorted([first, other, second, *stable(0, 20, "a"), *RECOVERY, HEALTHY, DONE], key=lambda e: e.t)
        return len(rejoining(evidence(HEADER, events))[0])

    assert (found(1), found(HEALTHY.t // 1_000_000 - 1)) == (1, 0)


@pytest.mark.parametrize("report", [accepted(55, "a"), started(55, held=9)], ids=["accepted", "held"])
@pytest.mark.parametrize(
    ("begun", "visible", "between", "found"),
    [(70, [], [], True), (70, ["a"], [], False), (58, [], [], False), (70, [], wipe(62, 65), False)],
)
def test_the_next_read_has_the_stable_writes_whatever_the_node_reports(report, begun, visible, between, found):
    read = [
        Invoke(op=1, process="p1", node=2, t=begun * MS, intended=0, object="s", action="read"),
        Complete(op=1, t=71 * MS, outcome="ok", visible=visible),
    ]
    events = [made("a", 15), *stable(0, 20, "a"), *RECOVERY, report, HEALTHY, *between, *read, DONE]
    anomalies, _ = rejoining(evidence(HEADER, events))
    assert [anomaly.name for anomaly in anomalies] == ["healthy-before-reconciled"] * found
