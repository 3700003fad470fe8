"""Proof of a fault on TCP links, from what made-up nodes say of their peers."""

import asyncio

import pytest

from faults.kinds.cut import Cut
from faults.kinds.link import Link
from harness.backends.real import link_proof
from harness.backends.real.answers import NoAnswer
from harness.backends.real.interference import Interference
from harness.backends.real.link_proof import ObservedProof

S = 1_000_000_000
LINKS = ((0, 1), (0, 2), (1, 0), (2, 0))


def peer(echo_s=None, *, connected=True, trip_ms=1):
    echo = {} if echo_s is None else {"last_echo_ns": int(echo_s * S)}
    return {"connected": connected, "round_trip_ns": trip_ms * 1_000_000, **echo}


def evidence(monkeypatch, before, now, *, lasted_s=4.0, fault=None, deaf=()):
    """What is said of `fault`, where each link stood as in `before`, and stands as in `now` after `lasted_s`."""
    told, clock = dict(before), [0]
    monkeypatch.setattr(link_proof.time, "monotonic_ns", lambda: clock[0])

    async def status(node):
        if node in deaf:
            raise NoAnswer("paused")
        return {"peers": [{"agent": str(b), **told[a, b]} for a, b in LINKS if a == node]}

    async def run():
        observed = ObservedProof(fault or Cut(links=LINKS), ["0", "1", "2"], status)
        await observed.begin()
        told.update(now)
        clock[0] = int(lasted_s * S)
        found = await observed.evidence()
        return found["bit"], found["of"]

    return asyncio.run(run())


def links(*peers):
    return dict(zip(LINKS, peers * (4 // len(peers)), strict=True))


def test_echoes_once_a_second_are_no_proof(monkeypatch):
    probed = links(peer(0.9), peer(0.6), peer(0.7), peer(0.1))
    assert evidence(monkeypatch, probed, links(peer(0.6), peer(0.9), peer(0.8), peer(0.7))) == (0, 4)


@pytest.mark.parametrize("now", [peer(4.6), peer(3.9), peer(connected=False)], ids=["silent", "late echo", "down"])
def test_silence_since_the_fault_began_is(monkeypatch, now):
    assert evidence(monkeypatch, links(peer(0.9)), links(now)) == (4, 4)


def test_one_link_of_four_is_not_enough(monkeypatch):
    assert evidence(monkeypatch, links(peer(0.1)), links(peer(4.1), peer(0.1), peer(0.1), peer(0.1))) == (1, 4)


def test_links_that_carried_nothing_before_are_left_out(monkeypatch):
    before = links(peer(0.1), peer(5.0), peer(0.1, connected=False), peer() | {"last_echo_ns": None})
    monkeypatch.setattr(link_proof, "CONNECT_WAIT_S", -1.0)
    assert evidence(monkeypatch, before, links(peer(4.1), peer(9.0), peer(connected=False), peer(4.1))) == (1, 1)


def test_a_node_that_does_not_answer_proves_nothing(monkeypatch):
    assert evidence(monkeypatch, links(peer(0.1)), links(peer(4.1)), deaf=[1])[1] == 2


def test_a_subject_without_echoes_tells_by_its_connections(monkeypatch):
    assert evidence(monkeypatch, links(peer()), links(peer())) == (0, 4)
    assert evidence(monkeypatch, links(peer()), links(peer(connected=False))) == (4, 4)


@pytest.mark.parametrize(("jitter_ms", "found"), [(0.0, (1, 4)), (50.0, (1, 1))])
def test_latency_shows_on_each_link_and_jitter_on_one(monkeypatch, jitter_ms, found):
    slow = Link(links=LINKS, latency_ms=100.0, jitter_ms=jitter_ms)
    now = links(peer(0.1, trip_ms=120), peer(0.1), peer(0.1), peer(0.1))
    assert evidence(monkeypatch, links(peer(0.1)), now, fault=slow) == found


@pytest.mark.parametrize(("trip_ms", "found"), [(31, (4, 4)), (2, (0, 4))], ids=["slowed", "bypassed"])
def test_a_node_that_is_busy_when_latency_begins_does_not_hide_it(monkeypatch, trip_ms, found):
    monkeypatch.setattr(link_proof, "BASELINE_POLL_INTERVAL_S", 0.0)
    slow, others, report = Link(links=LINKS, latency_ms=30.0), Interference(lambda node: False), peer()

    async def status(node):
        return {"peers": [{"agent": str(b), **report} for a, b in LINKS if a == node]}

    async def run():
        await ObservedProof(slow, ["0", "1", "2"], status, others).learn_round_trips()
        report.update(peer(trip_ms=98))
        observed = ObservedProof(slow, ["0", "1", "2"], status, others)
        await observed.begin()
        report.update(peer(trip_ms=trip_ms))
        return await observed.evidence()

    result = asyncio.run(run())
    assert (result["bit"], result["of"]) == found


CUT, SLOW = Cut(links=LINKS), Link(links=LINKS, latency_ms=100.0)
OTHERS = {"cut": Cut(links=LINKS), "slower": Link(links=LINKS, latency_ms=400.0)}
FAST, SLOWED, DOWN = peer(0.1), peer(0.1, trip_ms=101), peer(connected=False)


@pytest.mark.parametrize(
    ("fault", "steps", "found"),
    [
        (SLOW, [("", FAST), ("", SLOWED), ("cut", DOWN)], (4, 4)),
        (SLOW, [("", FAST), ("", FAST), ("cut", DOWN)], (0, 4)),
        (SLOW, [("cut", DOWN), ("", SLOWED)], (4, 4)),
        (SLOW, [("cut", DOWN), ("", FAST)], (0, 4)),
        (SLOW, [("cut", DOWN), ("cut", DOWN)], (0, 0)),
        (SLOW, [("", FAST), ("", SLOWED), ("dead", DOWN)], (4, 4)),
        (SLOW, [("", FAST), ("", SLOWED), ("", FAST)], (0, 4)),
        (SLOW, [("", FAST), ("slower", peer(0.1, trip_ms=501))], (4, 4)),
        (SLOW, [("", FAST), ("slower", peer(0.1, trip_ms=401))], (0, 4)),
        (CUT, [("", FAST), ("", DOWN), ("dead", DOWN)], (4, 4)),
        (CUT, [("", FAST), ("", FAST), ("dead", DOWN)], (0, 4)),
        (CUT, [("dead", DOWN), ("", DOWN)], (4, 4)),
        (CUT, [("dead", DOWN), ("", FAST)], (0, 4)),
        (CUT, [("cut", DOWN), ("", DOWN)], (4, 4)),
    ],
)
def test_a_fault_is_judged_by_the_times_when_no_other_hides_it(monkeypatch, fault, steps, found):
    """Each step lasts two seconds, and has the other fault in force and the report about each link."""
    step = 0
    monkeypatch.setattr(link_proof.time, "monotonic_ns", lambda: step * 2 * S)
    others = Interference(lambda node: node == 0 and steps[step][0] == "dead")

    async def status(node):
        return {"peers": [{"agent": str(b), **steps[step][1]} for a, b in LINKS if a == node]}

    observed = ObservedProof(fault, ["0", "1", "2"], status, others)
    for step, (other, _) in enumerate(steps):
        others.in_force = {other: OTHERS[other]} if other in OTHERS else {}
        result = asyncio.run(observed.evidence() if step else observed.begin())
    assert (result["bit"], result["of"]) == found


def watched(monkeypatch, fault, before, looks, *, confirmed_s=0.0):
    """The proof of `fault`, which the relay confirms after `confirmed_s`.  `looks` has what all links say, by time."""
    clock, told = [0], [before]
    monkeypatch.setattr(link_proof.time, "monotonic_ns", lambda: clock[0])

    async def status(node):
        return {"peers": [{"agent": str(b), **told[0]} for a, b in LINKS if a == node]}

    async def run():
        observed = ObservedProof(fault, ["0", "1", "2"], status)
        await observed.begin()
        clock[0] = int(confirmed_s * S)
        observed.note_in_force()
        for at_s, told[0] in looks.items():
            clock[0] = int(at_s * S)
            found = await observed.evidence()
        return found["bit"], found.get("unaffected", 0)

    return asyncio.run(run())


def test_echoes_pass_until_a_busy_relay_has_confirmed_the_cut(monkeypatch):
    assert watched(monkeypatch, Cut(links=LINKS), peer(0.1), {4: peer(2.6)}, confirmed_s=1.5) == (4, 0)


CUT, SLOW = Cut(links=LINKS), Link(links=LINKS, latency_ms=30)
NOT_PROVEN = {
    "a late node read an old echo": (CUT, peer(0.1), {2: peer(0.1), 4: peer(2.1)}, 0),
    "echoes pass the cut": (CUT, peer(0.1), {2: peer(0.1), 4: peer(0.1)}, 4),
    "slow before": (SLOW, peer(0.1, trip_ms=90), {1: peer(0.1, trip_ms=35), 4: peer(0.1, trip_ms=40)}, 0),
    "no new round trip": (SLOW, peer(0.1), {1: peer(0.1), 4: peer(0.1)}, 0),
    "faster than the latency": (SLOW, peer(0.1), {1: peer(0.1), 4: peer(0.1, trip_ms=2)}, 4),
}


@pytest.mark.parametrize(("fault", "before", "looks", "unaffected"), NOT_PROVEN.values(), ids=NOT_PROVEN)
def test_a_link_is_unaffected_only_if_no_load_could_explain_its_echoes(monkeypatch, fault, before, looks, unaffected):
    assert watched(monkeypatch, fault, before, looks) == (0, unaffected)
