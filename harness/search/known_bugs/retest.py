"""Whether a known failure is still there.  pytest, `replay`, the timed sweep and the nightly run all ask here.

The failure's own schedule runs first.  If it passes, two doubts are left:

- A repaired subject often leaves its checker nothing to judge: the only write of the schedule is no longer
  acknowledged.  A subject that does nothing looks the same.  So it must also pass a short control run without faults.
- If the trace is not that of the failed run, the pass may be only a matter of timing.  So `nearby` schedules run.

A run on real nodes does not repeat exactly, and has no trace.  Its plan runs several times instead.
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
from harness.search.known_bugs.nearby import Nearby, Tries, nearby_schedules
from harness.shrink.target import checker_of
from harness.support.errors import BadInput
from harness.support.named import is_reference
from harness.support.progress import progress

CONTROL_NS = 2 * SECOND
CONTROL_STEPS_MAX = 20

State = Literal["shows", "gone", "fails otherwise", "unknown", "cannot run"]
IsAccepted = Callable[[Result], bool]
"""Whether a failed run shows only bugs that the team has accepted."""


class Retest(NamedTuple):
    """`run` has decided, unless the failure is gone.  `nearby` is its schedule, if that is not the failure's own."""

    state: State
    run: Result | None = None
    nearby: Nearby | None = None
    tried: int = 0
    judged: int = 0
    """The nearby schedules that ran, and those of them that had a verdict."""
    obstacles: tuple[str, ...] = ()

    def describe_nearby(self) -> str:
        """Say what the nearby schedules have shown.  Return "" if none has run."""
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


def nothing_is_accepted(_run: Result) -> bool:
    return False


def retest(
    bug: CorpusEntry, where: RunTarget, is_accepted: IsAccepted = nothing_is_accepted, *, among: int = 1
) -> Retest:
    """Run the schedule of a known failure, and what else it takes to say that it is gone.  Raises BadInput.

    It is one `among` so many failures that the command tests, which share a limit of nearby schedules.
    """
    plan, _ = with_changed_subject(bug.plan, where)
    obstacles = stored_plan_obstacles(plan, where)
    if not obstacles and len(plan.checks) == 1:  # a shrunk plan has one checker, and needs each of its faults
        obstacles = [reason for _, reason in skipped_faults(plan, where.backend, where.subject)]
    if obstacles:
        return Retest("cannot run", obstacles=tuple(obstacles))
    if all(check.name != "crashes" for check in plan.checks):
        plan = replace(plan, checks=(*plan.checks, CheckEntry("crashes")))
    if has_virtual_time(where.backend):
        return _in_simulator(bug, plan, where, is_accepted, among)
    result = Retest("gone")
    for _ in range(bug.runs_per_test):
        run = execute(plan, backend=where.backend, subject=where.subject)
        if bug.is_reproduced_by(run.verdict):
            return Retest("shows", run)
        if result.state != "fails otherwise":
            result = _other_problem(run, is_accepted) or result
    return result


def stored_plan_obstacles(plan: Plan, where: RunTarget) -> list[str]:
    """Return why a stored plan cannot run.  A bundled campaign may need a claim that the subject has given up."""
    obstacles = plan_obstacles(plan, where.backend, where.subject)
    if plan.campaign in bundled() | large():
        obstacles += unclaimed_obstacles(plan, where.subject)
    return obstacles


def _in_simulator(bug: CorpusEntry, plan: Plan, where: RunTarget, is_accepted: IsAccepted, among: int) -> Retest:
    own = execute(plan, backend=where.backend, subject=where.subject)
    if bug.is_reproduced_by(own.verdict):
        return Retest("shows", own)
    must_pass = own
    if not unexpected_anomalies(plan, own.verdict) and came_to_its_end(own):
        must_pass = execute(_control(plan), backend=where.backend, subject=where.subject)
    problem = _other_problem(must_pass, is_accepted)
    if problem is not None and problem.state == "fails otherwise":
        return problem
    near = try_nearby(bug, own, where, is_accepted, among=among)
    if problem is not None and near.state == "gone":
        return problem
    return near


def _other_problem(run: Result, is_accepted: IsAccepted) -> Retest | None:
    """Return None if a run without the known failure's anomalies has passed."""
    if meets(run.plan.expect, run.verdict):
        return None
    if not unexpected_anomalies(run.plan, run.verdict):
        return Retest("unknown", run)
    return None if is_accepted(run) else Retest("fails otherwise", run)


def try_nearby(
    bug: CorpusEntry, own: Result, where: RunTarget, is_accepted: IsAccepted = nothing_is_accepted, *, among: int = 1
) -> Retest:
    """Go on after `own`, a simulated run of the bug's schedule, has not shown it.  The first failed try ends this."""
    if bug.trace_hash is not None and own.trace_hash == bug.trace_hash:
        return Retest("gone")
    whole = bug.before_shrinking
    if whole is not None:
        whole, _ = with_changed_subject(whole, where)
    schedules = nearby_schedules(own, whole, Tries.for_one_of(among))
    tried = judged = 0
    for nearby in progress(schedules, total=len(schedules), what=f"{own.plan.campaign}: nearby schedules"):
        tried += 1
        run = run_if_possible(nearby.plan, where)
        if run is None:
            continue
        if not unexpected_anomalies(run.plan, run.verdict):
            judged += run.verdict.validity != "unknown"
        elif not is_accepted(run):
            state: State = "shows" if bug.is_reproduced_by(run.verdict) else "fails otherwise"
            return Retest(state, run, nearby, tried, judged + 1)
        else:  # an accepted bug has struck, which the checker of this bug may not mind
            judged += _has_passed_its_checkers(bug, run)
    return Retest("gone" if judged else "unknown", tried=tried, judged=judged)


def _has_passed_its_checkers(bug: CorpusEntry, run: Result) -> bool:
    """Whether the checkers that once found the bug have judged this run, and have not found the bug."""
    decided = {result.checker for result in run.verdict.results if result.validity != "unknown"}
    return not bug.is_reproduced_by(run.verdict) and decided.issuperset(map(checker_of, bug.anomalies))


def run_if_possible(plan: Plan, where: RunTarget, *, repeat: bool = True) -> Result | None:
    """Run a plan that the harness has derived from another one.  Return None if it cannot run."""
    try:
        check_plan(plan, "")
        if plan_obstacles(plan, where.backend, where.subject):
            return None
        return execute(plan, backend=where.backend, subject=where.subject, sampled=False, repeat=repeat)
    except BadInput:  # for example, a longer load has too many events
        return None


def came_to_its_end(outcome: Result) -> bool:
    """Whether the nodes answered all final reads, and each checker of a user has decided."""
    if any(is_reference(found.checker) and found.validity == "unknown" for found in outcome.verdict.results):
        return False
    events = outcome.history.events
    final = {event.op for event in events if isinstance(event, Invoke) and event.final and event.object}
    return final <= {event.op for event in events if isinstance(event, Complete) and event.outcome == "ok"}


def _control(plan: Plan) -> Plan:
    """Return a plan without faults for the same cluster, in which one node writes and reads each object."""
    steps = [step for entry in plan.objects for step in _control_steps(entry, plan)]
    operations = [replace(step, id=number) for number, step in enumerate(steps)]
    checks = [CheckEntry("crashes")]
    if any(entry.compared for entry in plan.objects):
        checks.append(CheckEntry("convergence"))
    if operations:
        checks.append(CheckEntry("exposure"))
    return replace(
        plan, operations=tuple(operations), faults=(), load_ns=CONTROL_NS, checks=tuple(checks), expect=Expect()
    )


def _control_steps(entry: ObjectEntry, plan: Plan) -> list[PlannedOperation]:
    """One client sends these operations, one after the other."""
    read = PlannedOperation(0, CONTROL_NS // 2, entry.name, plan.core[0], entry.name, entry.type, "read")
    steps = []
    if entry.type in WORKLOADS or (entry.type in BY_TYPE and entry.workload == entry.type):
        action, value = BY_TYPE[entry.type].a_write  # the plan's own writes may rightly be refused, as a cas is
        steps.append(replace(read, action=action, value=value))
    if entry.type in WORKLOADS:
        return [*steps, read]
    own = [op for op in plan.operations if op.object == entry.name][:CONTROL_STEPS_MAX]
    return [*steps, *(replace(read, action=op.action, value=op.value, seen=op.seen) for op in own)]
