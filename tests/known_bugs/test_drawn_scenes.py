"""A sweep may need a day for etcd-20418.  So this test plays only those of a sweep's scenes that can show it.

It needs etcd 3.4.23, which `make examples ARGS=etcd` fetches on Debian 12.
"""

import shutil
import subprocess
from itertools import count, islice

import pytest

from faults.kinds.scene_script import Means, draw_scenes
from faults.streams import stream
from harness.explain.render import failing_anomalies
from harness.fit.faults.scenes import SCENE_CAPABILITIES
from harness.run.execution import execute
from harness.subjects.subject import read_subject
from harness.support.places import ROOT
from tests.harness.lockstep.test_server_runs import pytestmark  # noqa: F401
from tests.harness.scenes.plans import drawn_plan, script_of, with_script
from tests.known_bugs.bugs import BUGS

BUG = BUGS["etcd-20418"]
SCENES_A_RUN, RUNS_MAX = 5, 20


def has_faulty_etcd():
    etcd = shutil.which("etcd")
    return etcd is not None and f"Version: {BUG.faulty}" in subprocess.check_output([etcd, "--version"], text=True)


def pauses_the_leader_within_a_read(scene):
    """The leader has asked its followers to confirm a follower's read.  It wakes to their answers, link by link."""
    return (
        (scene.event, scene.victim, scene.fault, scene.end) == ("read", "leader", "pause", "inward-first")
        and scene.node > 0
        and (scene.awaited, scene.steps) in (("message", 1), ("message", 2))
        and scene.length > 1.1
        and scene.writes_meanwhile
        and not (scene.absence or scene.rate)
    )


@pytest.mark.skipif(not has_faulty_etcd(), reason=f"etcd {BUG.faulty} is not on PATH")
def test_scenes_that_a_sweep_draws_show_the_stale_read():
    subject = read_subject(ROOT / BUG.subject)
    plan = drawn_plan(subject, 0)
    means = Means(frozenset(SCENE_CAPABILITIES), subject.operator_actions)

    def script_for(seed):
        return draw_scenes(stream(seed, "scenes", "scenes-0"), len(script_of(plan)), means)

    assert script_for(0) == script_of(plan)
    drawn = (scene for seed in count() for scene in script_for(seed))
    chosen = filter(pauses_the_leader_within_a_read, drawn)
    plans = (with_script(plan, islice(chosen, SCENES_A_RUN)) for _ in range(RUNS_MAX))
    runs = (execute(plan, subject=subject, repeat=False) for plan in plans)
    assert any(failing_anomalies(run.verdict) == BUG.signs.anomalies for run in runs)
