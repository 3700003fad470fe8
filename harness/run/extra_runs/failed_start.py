"""Decides whether a node that did not start in the simulator is a failure of the subject, or bad input.

A subject that starts with no seed cannot be tested: its adapter is wrong, or it does not support this cluster.  A
subject that starts with some seeds and not with others has a bug.  So the start of the same plan is tried with a few
other seeds.  Their number is fixed, and does not depend on real time, so a replay decides in the same way.

Two failed starts prove nothing against the subject, and stay bad input:

    a slow start on a poor network   A first election may outlast `start_s` there by chance.
    a call that the simulator lacks  The node has made such a call, and the nodes of the seed that started have not.

Cannot see: a start that fails so often that none of the tried seeds starts.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from checkers.history import NodeEvent
from checkers.service.crashes import START_FAILED
from harness.backends.backend import Backend
from harness.backends.simulator.forked.proxy import ForkedBackend
from harness.plan.network import poor_links
from harness.plan.plan import Plan
from harness.run.records.recorder import Recorder
from harness.subjects.subject import Subject
from harness.support.errors import FailedStart, HostError, RunBroken

SEEDS_IN_PYTHON, SEEDS_OF_PROGRAMS = 16, 6
"""So many other seeds are tried after a crash.  A wait for `start_s` costs more, so only half as many follow that."""


def seed_that_starts(failure: FailedStart, plan: Plan, subject: Subject, make: Callable[[Plan], Backend]) -> int | None:
    """Return a seed which shows that `failure` is the subject's own; None if there is no such proof."""
    if failure.timed_out and poor_links(plan.cluster):
        return None
    count = SEEDS_IN_PYTHON if subject.kind.in_python else SEEDS_OF_PROGRAMS
    if failure.timed_out:
        count //= 2
    other_seeds = [seed for seed in range(count + 1) if seed != plan.seed][:count]
    for seed in other_seeds:
        cluster = make(replace(plan, seed=seed))
        assert isinstance(cluster, ForkedBackend)  # no other backend raises FailedStart
        try:
            absent_calls = cluster.try_start()
        except (HostError, RunBroken):
            continue
        if absent_calls is not None:
            return seed if set(failure.absent_calls) <= set(absent_calls) else None
    return None


def record_failed_start(recorder: Recorder, failure: FailedStart, starting_seed: int) -> None:
    """If a node has crashed, the history has that cause already.  Other nodes may only have waited for that node."""
    has_crash = any(isinstance(event, NodeEvent) and event.name == "crashed" for event in recorder.history.events)
    if not has_crash:
        recorder.node(failure.node, "crashed", 0, 0, 0, {"error": failure.problem, "at_start": True})
    recorder.node(failure.node, START_FAILED, 0, 0, 0, {"starting_seed": starting_seed})
