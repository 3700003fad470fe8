"""Tests whether a known failure is still there.  pytest, `knhk replay`, timed sweeps and nightly runs all ask here.

The failure comes as a `CorpusEntry`, and its own plan runs first.  If that run no longer shows the failure in the
simulator, two doubts are left:

- A fixed subject often leaves the checker nothing to judge, for example because the plan's only write is no longer
  acknowledged.  A subject that does nothing at all looks the same.  So the subject must also pass a *control run*: a
  short plan without faults, which writes and reads each object.
- If the trace hash differs from that of the failed run, the pass may be only a matter of timing.  So the subject must
  also pass the *nearby schedules*: the same steps with other times, seeds and nodes (see `nearby`).

A run on real nodes cannot be replayed exactly, and has no trace hash.  There, the plan runs several times instead.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal, NamedTuple

from msgspec.structs import replace

from checkers.history import CheckEntry, Complete, Invoke, ObjectEntry
from checkers.words import counted
from harness.backends.registry import has_virtual_time
from harness.fit.checks.unclaimed import unclaimed_obstacles
from harness.fit.fit import RunTarget
from harness.fit.runnable.abilities import skipped_faults
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.bundled import bundled, large
from harness.plan.campaign import Expect
from harness.plan.check import check_plan
from harness.plan.limits import SECOND
from harness.plan.plan import Plan, PlannedOperation
from harness.plan.workloads import BY_TYPE, WORKLOADS
from harness.run.execution import Result, execute, meets
from harness.run.target import with_changed_subject
from harness.search.known_bugs.corpus_entry import CorpusEntry, unexpected_anomalies
from harness.search.known_bugs.nearby import NearbySchedule, TryLimits, nearby_schedules
from harness.shrink.target import checker_of
from harness.support.errors import BadInput
from harness.support.named import is_reference
from harness.support.progress import progress

CONTROL_NS = 2 * SECOND
"""The length of a control run's load."""
CONTROL_STEPS_MAX = 20
"""The maximum number of operations per object that a control run copies from the failure's plan."""

State = Literal["shows", "gone", "fails otherwise", "unknown", "cannot run"]
"""The result of a retest.

    shows            A run has reproduced the failure.
    gone             No run has reproduced it, and enough runs have passed.
    fails otherwise  A run has another anomaly, which is not accepted.  That may hide the known failure.
    unknown          The runs came to no verdict.
    cannot run       The plan does not suit the subject or the backend any more.
"""
IsAccepted = Callable[[Result], bool]
"""Returns whether a failed run shows only bugs that the team has accepted."""


class Retest(NamedTuple):
    """The result of the test of one known failure."""

    state: State
    run: Result | None = None
    """The run that has decided the state, if a single run has."""
    nearby: NearbySchedule | None = None
    """The schedule of `run`, if that is a nearby schedule."""
    tried: int = 0
    """The number of nearby schedules that were tried."""
    judged: int = 0
    """The number of those that came to a verdict."""
    obstacles: tuple[str, ...] = ()
    """The reasons for the state "cannot run"."""

    def describe_nearby(self) -> str:
        """Return a sentence about what the nearby schedules have shown, or "" if none was tried."""
        if self.nearby is not None:
            return f"its own schedule passes now, but it fails with {self.nearby.change}"
        if not self.tried:
            return ""
        tried = counted(self.tried, "nearby schedule")
        if not self.judged:
            return f"its trace has changed, and none of {tried} could be judged"
        if self.judged < self.tried:
            return f"its trace has changed, so {tried} were tried: {self.judged} passed, and the others have no verdict"
        return f"its trace has changed, so {tried} were tried: all passed"


def _accept_nothing(_run: Result) -> bool:
    return False


def retest(bug: CorpusEntry, where: RunTarget, is_accepted: IsAccepted = _accept_nothing, *, among: int = 1) -> Retest:
    """Run the plan of a known failure, and whatever further runs it takes to call it gone.  Raises BadInput.

    `among` is the number of failures that the command tests in all.  They share one limit of nearby schedules.
    """
    plan, _ = with_changed_subject(bug.plan, where)
    obstacles = stored_plan_obstacles(plan, where)
    is_shrunk = len(plan.checks) == 1  # shrinking leaves one checker
    if not obstacles and is_shrunk:  # such a plan needs each of its faults, so none may be skipped
        obstacles = [reason for _, reason in skipped_faults(plan, where.backend, where.subject)]
    if obstacles:
        return Retest("cannot run", obstacles=tuple(obstacles))
    if all(check.name != "crashes" for check in plan.checks):  # a subject that crashes instead is not fixed
        plan = replace(plan, checks=(*plan.checks, CheckEntry("crashes")))
    if has_virtual_time(where.backend):
        return _retest_in_simulator(bug, plan, where, is_accepted, among)
    return _retest_on_real_nodes(bug, plan, where, is_accepted)


def stored_plan_obstacles(plan: Plan, where: RunTarget) -> list[str]:
    """Return the reasons why a stored plan cannot run today.

    The plan of a bundled campaign may also test a promise that the subject file no longer makes.
    """
    obstacles = plan_obstacles(plan, where.backend, where.subject)
    if plan.campaign in bundled() | large():
        obstacles += unclaimed_obstacles(plan, where.subject)
    return obstacles


def _retest_on_real_nodes(bug: CorpusEntry, plan: Plan, where: RunTarget, is_accepted: IsAccepted) -> Retest:
    """Run the plan until a run reproduces the bug, at most `runs_per_test` times.  Return the worst result."""
    result = Retest("gone")
    for _ in range(bug.runs_per_test):
        run = execute(plan, backend=where.backend, subject=where.subject)
        if bug.is_reproduced_by(run.verdict):
            return Retest("shows", run)
        if result.state != "fails otherwise":
            result = _other_problem(run, is_accepted) or result
    return result


def _retest_in_simulator(bug: CorpusEntry, plan: Plan, where: RunTarget, is_accepted: IsAccepted, among: int) -> Retest:
    """Run the bug's own plan.  If the bug does not show, go on with the control run and the nearby schedules."""
    own_run = execute(plan, backend=where.backend, subject=where.subject)
    if bug.is_reproduced_by(own_run.verdict):
        return Retest("shows", own_run)
    # If the run has ended without an anomaly, require a pass of the control run in its place.  Its own verdict may be
    # unknown merely because the fix has left the checkers nothing to judge.
    must_pass = own_run
    if not unexpected_anomalies(plan, own_run.verdict) and ran_to_completion(own_run):
        must_pass = execute(_control_plan(plan), backend=where.backend, subject=where.subject)
    problem = _other_problem(must_pass, is_accepted)
    if problem is not None and problem.state == "fails otherwise":
        return problem
    nearby_result = try_nearby(bug, own_run, where, is_accepted, among=among)
    if problem is not None and nearby_result.state == "gone":
        return problem
    return nearby_result


def _other_problem(run: Result, is_accepted: IsAccepted) -> Retest | None:
    """Judge a run that does not show the known failure.  Return None if it has passed, or shows only accepted bugs."""
    if meets(run.plan.expect, run.verdict):
        return None
    if not unexpected_anomalies(run.plan, run.verdict):
        return Retest("unknown", run)
    return None if is_accepted(run) else Retest("fails otherwise", run)


def try_nearby(
    bug: CorpusEntry, own_run: Result, where: RunTarget, is_accepted: IsAccepted = _accept_nothing, *, among: int = 1
) -> Retest:
    """Run the bug's nearby schedules until one fails.  `own_run` is a simulated run of its plan that did not show it.

    No schedule runs if the trace is unchanged, because the timing then cannot be the reason for the pass.
    """
    if bug.trace_hash is not None and own_run.trace_hash == bug.trace_hash:
        return Retest("gone")
    before_shrinking = bug.before_shrinking
    if before_shrinking is not None:
        before_shrinking, _ = with_changed_subject(before_shrinking, where)
    schedules = nearby_schedules(own_run, before_shrinking, TryLimits.for_one_of(among))
    tried = judged = 0
    for nearby in progress(schedules, total=len(schedules), what=f"{own_run.plan.campaign}: nearby schedules"):
        tried += 1
        run = run_if_possible(nearby.plan, where)
        if run is None:
            continue
        if not unexpected_anomalies(run.plan, run.verdict):
            if run.verdict.validity != "unknown":
                judged += 1
        elif not is_accepted(run):
            state: State = "shows" if bug.is_reproduced_by(run.verdict) else "fails otherwise"
            return Retest(state, run, nearby, tried, judged + 1)
        elif _has_passed_its_checkers(bug, run):  # the run shows an accepted bug, but is still evidence about this one
            judged += 1
    return Retest("gone" if judged else "unknown", tried=tried, judged=judged)


def _has_passed_its_checkers(bug: CorpusEntry, run: Result) -> bool:
    """Return whether the checkers that once found the bug came to a verdict on this run, and did not find the bug."""
    decided = {result.checker for result in run.verdict.results if result.validity != "unknown"}
    return not bug.is_reproduced_by(run.verdict) and decided.issuperset(map(checker_of, bug.anomalies))


def run_if_possible(plan: Plan, where: RunTarget, *, repeat: bool = True) -> Result | None:
    """Run a plan that the harness has derived from another one.  Return None if it cannot run.

    With `repeat`, a simulated program that fails runs a second time, to check that it is deterministic.
    """
    try:
        check_plan(plan, "")
        if plan_obstacles(plan, where.backend, where.subject):
            return None
        return execute(plan, backend=where.backend, subject=where.subject, sampled=False, repeat=repeat)
    except BadInput:  # for example, a longer load has too many events
        return None


def ran_to_completion(run: Result) -> bool:
    """Return whether the nodes answered all final reads, and each of the user's own checkers came to a verdict."""
    user_results = [result for result in run.verdict.results if is_reference(result.checker)]  # named "module:name"
    if any(result.validity == "unknown" for result in user_results):
        return False
    events = run.history.events
    final_reads = {event.op for event in events if isinstance(event, Invoke) and event.final and event.object}
    succeeded = {event.op for event in events if isinstance(event, Complete) and event.outcome == "ok"}
    return final_reads <= succeeded


def _control_plan(plan: Plan) -> Plan:
    """Return a plan without faults for the same cluster, in which one node writes and reads each object."""
    steps = [step for entry in plan.objects for step in _control_steps(entry, plan)]
    operations = [replace(step, id=number) for number, step in enumerate(steps)]
    checks = [CheckEntry("crashes")]
    if any(entry.compared for entry in plan.objects):
        checks.append(CheckEntry("convergence"))
    if operations:
        checks.append(CheckEntry("exposure"))  # it makes the run unknown if the operations do not succeed
    return replace(
        plan, operations=tuple(operations), faults=(), load_ns=CONTROL_NS, checks=tuple(checks), expect=Expect()
    )


def _control_steps(entry: ObjectEntry, plan: Plan) -> list[PlannedOperation]:
    """Return the control run's operations on one object.  One client sends them, one after the other.

    A type in WORKLOADS gets a standard write and a read.  Any other type gets the first operations of `plan`, after
    a standard write if it has one.
    """
    read = PlannedOperation(0, CONTROL_NS // 2, entry.name, plan.core[0], entry.name, entry.type, "read")
    steps = []
    if entry.type in WORKLOADS or (entry.type in BY_TYPE and entry.workload == entry.type):
        action, value = BY_TYPE[entry.type].a_write  # the plan's own writes may rightly be refused, as a cas is
        steps.append(replace(read, action=action, value=value))
    if entry.type in WORKLOADS:
        return [*steps, read]
    planned = [op for op in plan.operations if op.object == entry.name][:CONTROL_STEPS_MAX]
    return [*steps, *(replace(read, action=op.action, value=op.value, seen=op.seen) for op in planned)]
