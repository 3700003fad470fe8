"""Decides whether a node that did not start in the simulator shows a bug of the subject, or bad input.

A subject that starts with no seed cannot be tested: its adapter is wrong, or it does not support this cluster.  That is
bad input.  A subject that starts with some seeds and not with others has a bug, and the run is invalid.  So when a
start fails, `execute` asks this module to try the start of the same plan with a few other seeds.  Their number is fixed
and does not depend on real time, so a replay reaches the same decision.

Two kinds of failed start prove nothing against the subject, and always count as bad input:

- The start timed out on a slow or lossy network.  A first election may take longer than `start_s` there by chance.
- The node made a system call that the simulator lacks, and the nodes did not make it with the seed that started.

If a bug makes the start fail so often that none of the tried seeds starts, it is mistaken for bad input.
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
"""How many other seeds are tried after a crash: for a subject in Python, and for any other program.  After a timeout,
only half as many are tried, because each may wait for the whole `start_s`.
"""


def seed_that_starts(failure: FailedStart, plan: Plan, subject: Subject, make: Callable[[Plan], Backend]) -> int | None:
    """Return a seed with which the nodes start, as proof that `failure` is a bug.

    Return None if there is no such proof.

    `make` creates a backend for a plan.
    """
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
        if absent_calls is not None:  # the nodes have started, and these are the unsupported calls that they made
            has_other_absent_call = not set(failure.absent_calls) <= set(absent_calls)
            return None if has_other_absent_call else seed
    return None


def record_failed_start(recorder: Recorder, failure: FailedStart, starting_seed: int) -> None:
    """Record the failed start as a crash of its node, together with the seed that started.

    If the history already has a crash, no second one is added: the node of `failure` may only have waited for the
    crashed one.
    """
    has_crash = any(isinstance(event, NodeEvent) and event.name == "crashed" for event in recorder.history.events)
    if not has_crash:
        recorder.node(failure.node, "crashed", 0, 0, 0, {"error": failure.problem, "at_start": True})
    recorder.node(failure.node, START_FAILED, 0, 0, 0, {"starting_seed": starting_seed})
