"""Situations: what a run reached.  Each has a history that reaches it, and one that just does not."""

import msgspec
import pytest

from checkers.evidence.evidence import Evidence
from checkers.exposure.situations import SITUATIONS, reached
from harness.plan.bundled import bundled
from harness.plan.campaign import Campaign, Requires, read_campaign
from harness.search.seeds.seed import SeedResult
from harness.search.summary.results import SEEDS_TO_REACH, SweepResult, count_situations
from tests.checkers.signed_histories import AGENTS, Mesh, between, fault

CUT = fault("cut", "cut", links=between([0], [1, 2, 3]))
WIPE, KILL, PAUSE = fault("wipe", "kill", 0), fault("kill", "kill", 0), fault("pause", "pause", 0)
LIE = fault("lie", "byzantine", 3, strategy="silent")


def run(*happenings, faults=()):
    mesh = Mesh(faults=faults, byzantine=[3])
    for happen in happenings:
        happen(mesh)
    return reached(Evidence(mesh.history))


def begins(name, at_ms):
    return lambda mesh: mesh.stage(name, "injected", at_ms)


def ends(name, at_ms, **evidence):
    return lambda mesh: mesh.stage(name, "lifted", at_ms, **evidence)


def tells(node, name, at_ms=50, **data):
    return lambda mesh: mesh.tell(node, name, at_ms=at_ms, **data)


def uses(count):
    return tells(0, "resources", used={"pending": count}, limits={"pending": 8})


def recovers(at_ms):
    return tells(0, "state", at_ms, **{"from": "partitioned", "to": "recovering"})


WIPED = (begins("wipe", 10), ends("wipe", 20, disk="wipe", nodes="0", records_lost=3))
CASES = [
    ("crash-between-writes", (begins("kill", 10), ends("kill", 20, disk="torn", records_lost=1)), [KILL]),
    (None, (begins("kill", 10), ends("kill", 20, disk="torn", records_lost=0)), [KILL]),
    ("fork-seen-by-two", (tells(0, "proven", agent=AGENTS[3]), tells(1, "proven", agent=AGENTS[3])), []),
    (None, (tells(0, "proven", agent=AGENTS[3]), tells(0, "proven", agent=AGENTS[3])), []),
    ("limit-reached", (uses(8),), []),
    (None, (uses(7),), []),
    ("killed-after-wipe", (*WIPED, begins("kill", 30)), [WIPE, KILL]),
    (None, (begins("kill", 5), *WIPED), [WIPE, KILL]),
    ("lies-in-recovery", (begins("lie", 10), recovers(20)), [LIE]),
    (None, (begins("lie", 30), recovers(20)), [LIE]),
    (None, (begins("lie", 10), ends("lie", 15), recovers(20)), [LIE]),
    ("one-victim", (begins("kill", 10), begins("pause", 20)), [KILL, PAUSE]),
    (None, (begins("kill", 10), begins("wipe", 20)), [KILL, WIPE]),
]


@pytest.mark.parametrize(("situation", "happenings", "faults"), CASES)
def test_a_run_reaches_a_situation_or_not(situation, happenings, faults):
    assert run(*happenings, faults=faults) == ([situation] if situation else [])


@pytest.mark.parametrize(("level", "found"), [("stable", ["cut-during-votes"]), ("local", [])])
def test_a_cut_counts_while_a_stable_write_waits(level, found):
    mesh = Mesh(faults=[CUT], byzantine=[3])
    op = mesh.begin("add", 0, "s", "a", level=level)
    mesh.stage("cut", "injected", 15)
    mesh.complete(op)
    assert reached(Evidence(mesh.history)) == found


def results(count, *situations):
    plain = SeedResult(0, "valid", True, [], 1.0, 1.0, [], situations=list(situations))
    return [plain, *(msgspec.structs.replace(plain, situations=[]) for _ in range(count - 1))]


def test_a_sweep_fails_if_it_never_reaches_what_its_campaign_requires():
    campaign = Campaign(name="c", shows="s", requires=Requires(situations=("one-victim", "limit-reached")))
    for seeds, said in [(SEEDS_TO_REACH, ["c: 100 seeds never reached limit-reached"]), (SEEDS_TO_REACH - 1, [])]:
        counted = count_situations(campaign, results(seeds, "one-victim", "killed-after-wipe"))
        swept = SweepResult("c", "s", seeds, 1.0, 1.0, [], situations=counted)
        assert counted == {"one-victim": 1, "limit-reached": 0} and swept.unreached == said


def test_the_campaign_that_draws_anything_requires_them_all():
    assert set(read_campaign(bundled()["anything"]).requires.situations) == set(SITUATIONS)
