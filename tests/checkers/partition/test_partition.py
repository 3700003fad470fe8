"""partition: detection and recovery against their bounds, false alarms, and the three states."""

from functools import partial

import msgspec
import pytest

from checkers.history import FaultEntry, NetworkEntry
from tests.checkers.histories import the_anomaly
from tests.checkers.signed_histories import Mesh, between, fault

ALL = [(a, b) for a in range(4) for b in range(4) if a != b]
CUT = fault("cut", "cut", links=between([0], [1, 2, 3]))
ONE_WAY = fault("cut", "cut", links=[(0, 1), (0, 2), (0, 3)])
STARTED = {node: [(100.0, "healthy")] for node in range(4)}
SEEN = [(1700.0, "partitioned"), (5100.0, "recovering"), (5400.0, "healthy")]
"""How node 0 takes a cut from 1000 to 5000 ms, with the bounds at 800 and 2000 ms."""


def run(
    entry=CUT,
    *,
    states=None,
    stages=None,
    others=(),
    end_ms=20_000,
    byzantine=(),
    clocks=(),
    before=(),
    starved=(),
    **options,
):
    """A run with one fault, and `states` of nodes by number beside the start of all; `others` are more faults;
    `starved` are (node, up to when, for how long) in ms."""
    mesh = Mesh(faults=[entry, *(one for one, _ in others)], byzantine=byzantine)
    told = dict(STARTED)
    for node, steps in (states if states is not None else {0: SEEN}).items():
        told[node] = [*STARTED[node], *steps]
    for node, offset_ms in clocks:
        mesh.tell(node, "clock", at_ms=0, monotonic_ms=offset_ms)
    for node, name in before:
        mesh.tell(node, name, at_ms=0)
    timeline = [(at, "cut", stage) for stage, at in (stages or [("injected", 1000), ("lifted", 5000)])]
    timeline += [(at, one.id, stage) for one, pairs in others for stage, at in pairs]
    happenings = [(at, lambda f=f, s=stage, at=at: mesh.stage(f, s, at)) for at, f, stage in timeline]
    for node, steps in told.items():
        first = "recovering"
        for at, to in steps:
            happenings.append((at, lambda n=node, a=at, t=to, f=first: _tell(mesh, n, a, f, t, dict(clocks))))
            first = to
    for node, at, for_ms in starved:
        own = {"at_ms": at + 190, "monotonic_ms": at + dict(clocks)[node]} if node in dict(clocks) else {"at_ms": at}
        happenings.append((at, partial(mesh.tell, node, "starved", **own, for_ns=int(for_ms * 1e6))))
    for _, happen in sorted(happenings, key=lambda one: one[0]):
        happen()
    mesh.at_ms(end_ms - 1)
    mesh.phase("done")
    return mesh.judge("partition", **options)


def _tell(mesh, node, at_ms, first, to, clocks):
    if node in clocks:  # it is asked only now and then, and what it tells is placed by its own clock
        mesh.tell(node, "state", at_ms=at_ms + 190, monotonic_ms=at_ms + clocks[node], **{"from": first, "to": to})
    else:
        mesh.tell(node, "state", at_ms=at_ms, **{"from": first, "to": to})


def names(result):
    return {one.name for one in result.anomalies}


def seen(*, begin=1700, back=5100, well=5400):
    return {0: [(begin, "partitioned"), (back, "recovering"), (well, "healthy")]}


def back(at_ms):
    return [(at_ms + 100, "recovering"), (at_ms + 200, "healthy")]


CORRECT = {
    "a cut that is seen": run(),
    "seen at the bound": run(states=seen(begin=1800)),
    "healthy again at the bound": run(states=seen(well=7000)),
    "one way": run(ONE_WAY),
    "the other way": run(fault("cut", "cut", links=[(b, a) for a, b in ONE_WAY.links])),
    "without a network": run(fault("cut", "disconnect", 0)),
    "the others are dead": run(fault("cut", "kill", 2, 3), states={0: SEEN, 1: SEEN}, end_ms=6900, detections_min=2),
    "the others stand still": run(
        fault("cut", "pause", 2, 3), states={0: SEEN, 1: SEEN, 2: [(5010.0, "partitioned")], 3: []}, end_ms=6900
    ),
    "too short to be seen": run(states={}, stages=[("injected", 1000), ("lifted", 1800)], detections_min=0),
    "short, and seen all the same": run(
        states=seen(begin=1790, back=2000, well=2500), stages=[("injected", 1000), ("lifted", 1795)]
    ),
    "confirmed late": run(states=seen(begin=1900), stages=[("injected", 1000), ("observed", 1100), ("lifted", 5000)]),
    "lifted while it was told of": run(
        states={}, stages=[("injected", 1000), ("observed", 1200), ("lifted", 2100)], detections_min=0
    ),
    "never in force": run(states={}, stages=[("injected", 1000), ("skipped", 1100)], detections_min=0),
    "one link of three": run(fault("cut", "cut", links=between([0], [1])), states={}, detections_min=0),
    "the run ends first": run(states={}, stages=[("injected", 19_300)], detections_min=0),
    "the run ends before it is healthy": run(states={0: SEEN[:2]}, end_ms=6900),
    "placed by its own clock": run(clocks=[(0, 777_000)]),
    "nobody listened any more": run(
        states={}, stages=[("injected", 18_300), ("observed", 18_300), ("lifted", 19_999)], clocks=[(0, 0)]
    ),
    "a node that lies": run(states={}, byzantine=[0], detections_min=0),
    "some of what it told is lost": run(states={}, before=[(0, "events-lost")]),  # and so is unknown, see below
    "nothing to detect": run(FaultEntry("none", "cut", True), states={}, stages=[("skipped", 5)]),
}


@pytest.mark.parametrize("name", CORRECT)
def test_what_is_correct_passes(name):
    assert names(CORRECT[name]) == set(), CORRECT[name].anomalies


WRONG = {
    "never seen": ("undetected", run(states={})),
    "seen too late": ("undetected", run(states=seen(begin=1801))),
    "one way is a cut, too": ("undetected", run(ONE_WAY, states={})),
    "without a network": ("undetected", run(fault("cut", "disconnect", 0), states={})),
    "back too early": ("undetected", run(states=seen(begin=1100, back=1400, well=1500))),
    "confirmed late, and seen too late": (
        "undetected",
        run(states=seen(begin=1901), stages=[("injected", 1000), ("observed", 1100), ("lifted", 5000)]),
    ),
    "too late by its own clock": ("undetected", run(states=seen(begin=1801), clocks=[(0, -777_000)])),
    "never healthy again": ("not-recovered", run(states={0: SEEN[:2]})),
    "healthy too late": ("not-recovered", run(states=seen(well=7001))),
    "an alarm in the first moments": (
        "false-alarm",
        run(states={0: SEEN, 1: [(150.0, "partitioned"), *back(1500)]}),
    ),
    "without any reason": ("false-alarm", run(states={0: SEEN, 1: [(3000.0, "partitioned"), *back(3000)]})),
    "long after the cut": (
        "false-alarm",
        run(states={0: [*SEEN, (6000.0, "partitioned"), *back(6000)]}),
    ),
    "one node less is a quorum still": (
        "false-alarm",
        run(fault("cut", "cut", links=between([0], [1])), states=seen(back=1900, well=2000), detections_min=0),
    ),
    "latency that is merely bad": (
        "false-alarm",
        run(fault("cut", "link", links=ALL, latency_ms=299), states=seen(), detections_min=0),
    ),
    "healthy before it was recovering": (
        "bad-transition",
        run(states={0: [SEEN[0], (5100.0, "healthy")]}),
    ),
    "healthy to recovering": ("bad-transition", run(states={0: [*SEEN, (6000.0, "recovering"), (6100.0, "healthy")]})),
    "a state that there is not": ("bad-transition", run(states={0: [*SEEN, (6000.0, "asleep"), (6100.0, "healthy")]})),
}


@pytest.mark.parametrize(("anomaly", "found"), WRONG.values(), ids=WRONG)
def test_what_is_wrong_is_found_by_its_name(anomaly, found):
    the_anomaly(found, anomaly)


@pytest.mark.parametrize("node", [0, 1])
def test_the_node_is_named(node):
    found = run(fault("cut", "cut", links=between([node], {0, 1, 2, 3} - {node})), states={})
    anomaly = the_anomaly(found, "undetected")
    assert anomaly.data == {"node": node, "begin_ns": 1_000_000_000}
    assert "was still healthy after 800 ms" in anomaly.message


# Whose turn it is: nodes that were dead or paused


def held(kind, states, *, held_ms=(2000, 3000), **more):
    """Node 0 is cut off from 1000 to 5000 ms, and dead or paused meanwhile."""
    pairs = [("injected", held_ms[0]), ("lifted", held_ms[1])]
    return run(states=states, others=[(fault("held", kind, 0), pairs)], **more)


AFTER = {"kill": "recovering", "pause": "healthy"}


@pytest.mark.parametrize("kind", AFTER)
@pytest.mark.parametrize(("at_ms", "found"), [(3700, set()), (3800, set()), (3801, {"undetected"})])
def test_a_node_that_was_held_is_judged_from_when_it_is_back(kind, at_ms, found):
    mesh = Mesh(faults=[CUT, fault("held", kind, 0)])
    for node in range(4):
        mesh.state(node, (100, "healthy"))
    mesh.stage("cut", "injected", 1000)
    mesh.stage("held", "injected", 1500)
    mesh.stage("held", "lifted", 3000)
    mesh.state(0, (at_ms, "partitioned"), (5100, "recovering"), (5200, "healthy"), first=AFTER[kind])
    mesh.stage("cut", "lifted", 5000)
    mesh.at_ms(9000)
    mesh.phase("done")
    assert names(mesh.judge("partition")) == found


@pytest.mark.parametrize("kind", AFTER)
def test_a_node_that_was_held_before_it_had_to_see_anything(kind):
    found = held(kind, {}, held_ms=(1500, 4500), detections_min=0)
    assert names(found) <= {"not-recovered"} and (kind == "kill") == bool(found.anomalies)


@pytest.mark.parametrize(("at_ms", "found"), [(3799, set()), (4601, {"false-alarm"})])
def test_after_a_pause_a_node_may_be_mistaken_for_a_while(at_ms, found):
    """It runs again at 3000 ms, has 700 ms to reconnect in this header's reckoning, none here, and then 800 ms."""
    entry = fault("cut", "pause", 0)
    states = {0: [(at_ms, "partitioned"), (at_ms + 100, "recovering"), (at_ms + 200, "healthy")]}
    result = run(entry, states=states, stages=[("injected", 2000), ("lifted", 3000)], detections_min=0)
    assert names(result) == found


@pytest.mark.parametrize(
    ("told", "found"),
    [
        ([("recovering", "healthy")], set()),
        ([("recovering", "partitioned"), ("partitioned", "recovering"), ("recovering", "healthy")], set()),
        ([("healthy", "partitioned"), ("partitioned", "recovering"), ("recovering", "healthy")], {"bad-transition"}),
        ([("partitioned", "recovering"), ("recovering", "healthy")], {"bad-transition"}),
    ],
)
def test_a_node_begins_anew_after_a_restart(told, found):
    mesh = Mesh(faults=[fault("kill", "kill", 0)])
    for node in range(4):
        mesh.state(node, (100, "healthy"))
    mesh.stage("kill", "injected", 1000)
    mesh.stage("kill", "lifted", 2000)
    for number, (first, to) in enumerate(told):
        mesh.tell(0, "state", at_ms=2100 + 100 * number, **{"from": first, "to": to})
    mesh.at_ms(9000)
    mesh.phase("done")
    assert names(mesh.judge("partition", detections_min=0)) == found


@pytest.mark.parametrize("told", [("healthy", "partitioned"), ("recovering", "healthy")])
def test_what_is_told_between_a_kill_and_its_end_may_come_from_before_or_after(told):
    mesh = Mesh(faults=[fault("kill", "kill", 0)])
    mesh.tell(0, "clock", at_ms=0)
    mesh.state(0, (100, "healthy"))
    mesh.stage("kill", "injected", 1000)
    mesh.tell(0, "state", at_ms=1100, monotonic_ms=990, **dict(zip(("from", "to"), told, strict=True)))
    mesh.stage("kill", "lifted", 2000)
    assert "bad-transition" not in names(mesh.judge("partition", detections_min=0))


# Merely bad is not cut off


@pytest.mark.parametrize(
    "entry",
    [
        fault("cut", "link", links=ALL, latency_ms=300),
        fault("cut", "link", links=ALL, latency_ms=50, loss=0.1),
        fault("cut", "link", links=ALL),
        fault("cut", "cut", links=between([0], [1, 2])),
        fault("cut", "kill", 1, 2),
    ],
    ids=["3/4 of the bound", "lossy", "of unknown effect", "cut", "dead"],
)
def test_who_may_be_cut_off_raises_no_false_alarm(entry):
    found = run(entry, states={0: SEEN, 1: [], 2: []}, detections_min=0)
    assert "false-alarm" not in names(found)


ALARM = {0: SEEN, 1: [(3000.0, "partitioned"), *back(3000)]}


@pytest.mark.parametrize(
    ("wrong", "found"),
    [
        ({"states": ALARM, "starved": [(1, 3000, 400)]}, "false-alarm"),
        ({"states": ALARM, "starved": [(1, 2500, 200), (1, 3200, 400)]}, "false-alarm"),
        ({"states": ALARM, "starved": [(1, 3000, 400)], "clocks": [(1, -100_000)]}, "false-alarm"),
        ({"states": {}, "starved": [(0, 1900, 500)]}, "undetected"),
        ({"states": seen(well=7001), "starved": [(0, 7000, 1000)]}, "not-recovered"),
    ],
    ids=["half of the time", "in pieces", "by its own clock", "nothing seen", "recovered late"],
)
def test_nobody_is_blamed_for_the_time_in_which_no_processor_was_idle(wrong, found):
    excused = run(**wrong)
    assert excused.validity == "unknown", excused
    assert "no idle CPU" in excused.notes[0]
    spared = {**wrong, "starved": [(node, at, for_ms * 0.99) for node, at, for_ms in wrong["starved"]]}
    the_anomaly(run(**spared), found)


@pytest.mark.parametrize(
    "starved", [(2, 3000, 800), (1, 2200, 2000), (1, 5000, 1500)], ids=["another", "before", "after"]
)
def test_a_machine_that_was_busy_at_another_time_excuses_nothing(starved):
    the_anomaly(run(states=ALARM, starved=[starved]), "false-alarm")


def test_slow_one_way_counts_half():
    entry = fault("cut", "link", links=[(0, 1), (0, 2), (0, 3)], latency_ms=599)
    the_anomaly(run(entry, states=seen(), detections_min=0), "false-alarm")


def test_slow_links_add_up():
    slow = [fault(f"slow{one}", "link", links=ALL, latency_ms=150) for one in (0, 1)]
    pairs = [("injected", 1000), ("lifted", 5000)]
    stages = [("skipped", 0)]
    assert run(others=[(slow[0], pairs), (slow[1], pairs)], stages=stages, detections_min=0).validity == "valid"
    the_anomaly(run(others=[(slow[0], pairs)], stages=stages, detections_min=0), "false-alarm")


def test_liars_need_not_answer():
    """With one liar, a node that loses one correct member has no quorum that must answer."""
    entry = fault("cut", "cut", links=between([0], [1]))
    assert run(entry, states=seen(), byzantine=[3], detections_min=0).validity == "valid"
    assert run(entry, states={}, byzantine=[3], detections_min=0).validity == "valid"


# Evidence


def test_the_figures():
    found = run()
    assert found.validity == "valid", found
    wanted = {"detections": 1, "detection_max_ms": 700, "recoveries": 1, "recovery_max_ms": 400}
    assert {key: found.figures[key] for key in wanted} == wanted
    assert (found.figures["detection_bound_ms"], found.figures["recovery_bound_ms"]) == (800, 2000)


def test_a_recovery_that_comes_before_it_was_certain_to_be_possible_took_no_time():
    """And not the time since before the cut."""
    found = run(states=seen(back=4700, well=4900), stages=[("injected", 1000), ("observed", 4500), ("lifted", 5000)])
    assert (found.figures["recoveries"], found.figures["recovery_max_ms"]) == (1, 0)


def test_overlapping_cuts_are_one_for_whoever_they_cut_off():
    """The second begins before the first ends, so node 0 is cut off from 1000 to 7000 ms."""
    entry = fault("more", "cut", links=between([0], [1, 2]))
    pairs = [("injected", 4000), ("lifted", 7000)]
    states = {0: [(1700, "partitioned"), (7100, "recovering"), (7400, "healthy")]}
    found = run(states=states, others=[(entry, pairs)])
    assert found.validity == "valid" and found.figures["recovery_max_ms"] == 400


def test_a_cut_from_other_members_begins_anew():
    """Node 0 reaches only 1, then only 2: an echo of 1 counts for some time, and with it there is a quorum."""
    first, second = fault("cut", "cut", links=between([0], [2, 3])), fault("more", "cut", links=between([0], [1, 3]))
    stages, pairs = [("injected", 1000), ("lifted", 1600)], [("injected", 1500), ("lifted", 5000)]
    late = {0: [(2350.0, "partitioned"), *back(5100)]}
    assert run(first, states=late, stages=stages, others=[(second, pairs)]).validity == "valid"
    later = {0: [(2450.0, "partitioned"), *back(5100)]}
    the_anomaly(run(first, states=later, stages=stages, others=[(second, pairs)]), "undetected")


@pytest.mark.parametrize(
    ("found", "said"),
    [
        (run(detections_min=2), "1 partitions were detected, at least 2 are needed"),
        (
            run(states={}, stages=[("skipped", 5)], detections_min=1),
            "0 partitions were detected, at least 1 are needed",
        ),
    ],
)
def test_too_few_detections_are_unknown(found, said):
    assert found.validity == "unknown" and found.notes == [said]


def test_without_a_roster_or_states_it_is_unknown():
    assert Mesh(roster=False).judge("partition").validity == "unknown"
    silent = Mesh()
    silent.at_ms(20_000)
    silent.phase("done")
    assert silent.judge("partition").notes == ["no correct node reported its state"]


# Between the moment at which it must know and the end of the cut.


def test_who_is_cut_off_and_knows_it_stays_so():
    early = {0: [(1700, "partitioned"), (2500, "recovering"), (2600, "healthy"), (4000, "partitioned"), *back(5100)]}
    found = the_anomaly(run(states=early), "healthy-while-cut-off")
    assert found.data["node"] == 0
    hopeful = {0: [(1700, "partitioned"), (2500, "recovering"), (2600, "partitioned"), *back(5100)]}
    assert run(states=hopeful).validity == "valid", "it may hope"


@pytest.mark.parametrize(("end_ms", "validity"), [(6900, "unknown"), (7200, "invalid")])
def test_a_run_that_ends_before_a_node_is_healthy_again_shows_no_recovery(end_ms, validity):
    never = {0: [(1700, "partitioned"), (5100, "recovering")]}
    result = run(states=never, end_ms=end_ms)
    assert result.validity == validity and ("before nodes [0] were healthy" in str(result.notes)) == (end_ms < 7000)


def on_network(plan=None, **network):
    mesh = Mesh(faults=[CUT])
    mesh.header = msgspec.structs.replace(mesh.header, network=NetworkEntry(**network), plan=plan or {})
    for node in range(4):
        mesh.tell(node, "state", at_ms=100, **{"from": "recovering", "to": "healthy"})
    mesh.tell(1, "state", at_ms=5000, **{"from": "healthy", "to": "partitioned"})
    for at_ms, first, to in ((5100, "partitioned", "recovering"), (5200, "recovering", "healthy")):
        mesh.tell(1, "state", at_ms=at_ms, **{"from": first, "to": to})
    mesh.at_ms(20_000)
    mesh.phase("done")
    return mesh.judge("partition", detections_min=0)


@pytest.mark.parametrize(
    ("network", "said"),
    [
        ({"latency_ms": 300.0}, "round trips take up to 600 ms and 0%"),
        ({"loss": 0.4}, "up to 0 ms and 40% of the frames"),
    ],
)
def test_where_the_network_alone_may_hide_a_quorum_nobody_is_blamed_and_nothing_shown(network, said):
    assert names(on_network(latency_ms=50.0)) == {"false-alarm"}
    result = on_network(**network)
    assert not result.anomalies and result.validity == "unknown"
    assert any(said in note for note in result.notes)


@pytest.mark.parametrize(
    ("probes", "latency_ms", "found"),
    [
        ({"probe_interval_ns": 100_000_000, "probe_misses": 3}, 99.0, True),
        ({"probe_interval_ns": 100_000_000, "probe_misses": 3}, 100.0, False),
        ({"probe_interval_ns": 100_000_000, "probe_misses": 100}, 299.0, True),
        ({"probe_interval_ns": 100_000_000, "probe_misses": 100}, 300.0, False),
        ({"probe_interval_ns": "often", "probe_misses": 3}, 299.0, True),
        (None, 299.0, True),
    ],
)
def test_round_trips_have_to_leave_an_interval_of_what_an_echo_counts(probes, latency_ms, found):
    """At most three quarters of the bound, of 800 ms here; without a plan of ours just those."""
    result = on_network({"cluster": probes}, latency_ms=latency_ms)
    assert (names(result) == {"false-alarm"}) == found and (result.validity == "unknown") != found


@pytest.mark.parametrize("rate", [0.0, 2.0])
def test_a_narrow_link_may_be_as_good_as_cut(rate):
    slow = msgspec.structs.replace(fault("cut", "link", links=ALL), latency_ms=10.0, rate_kb_s=rate)
    assert ("false-alarm" in names(run(slow))) == (rate == 0.0)


def test_of_whom_some_is_lost_nothing_is_known():
    found = run(states={}, before=[(0, "events-lost")])
    assert found.validity == "unknown" and any("are lost" in note for note in found.notes)


def test_a_node_that_feels_a_cut_before_it_is_confirmed_has_detected_it():
    stages = [("injected", 1000), ("observed", 2500), ("lifted", 5000)]
    found = run(states=seen(begin=1800), stages=stages)
    assert found.validity == "valid" and (found.figures["detections"], found.figures["detection_max_ms"]) == (1, 0)
    assert run(states=seen(begin=900), stages=stages).figures["detections"] == 0


# The first seconds, in which a node may not be connected to each peer yet


def early_alarm(*, reported, until_ms, cut=()):
    """Node 1 is healthy with `reported` members, and calls itself partitioned from 500 ms on."""
    mesh = Mesh(faults=[fault("cut", "cut", links=cut)])
    mesh.stage("cut", "injected" if cut else "skipped", 1)
    for node in range(4):
        mesh.tell(node, "state", at_ms=100, **{"from": "recovering", "to": "healthy", "reachable": reported})
    mesh.state(1, (500.0, "partitioned"), *back(until_ms), first="healthy")
    mesh.at_ms(20_000)
    mesh.phase("done")
    return names(mesh.judge("partition", detections_min=0))


def test_an_early_alarm_is_false_if_the_node_had_reported_enough_members():
    assert early_alarm(reported=4, until_ms=700, cut=between([1], [0])) == {"false-alarm"}
    assert early_alarm(reported=3, until_ms=700) == {"false-alarm"}


def test_an_early_alarm_may_be_right_if_the_node_has_lost_one_of_the_few_members_that_it_knew():
    assert early_alarm(reported=3, until_ms=700, cut=between([1], [0])) == set()


def test_an_early_alarm_without_end_is_false_and_never_recovered():
    found = run(states={0: SEEN, 1: [(150.0, "partitioned")]})
    assert names(found) == {"false-alarm", "not-recovered"}
