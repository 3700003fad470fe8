"""Shrinking in the simulator: searches for the smallest plan that still shows an anomaly of a run.

A run of a server costs seconds, so a search may have only a few dozen.  The large cuts therefore come first, and the
best plan so far is always at hand.  A search has these stages:

1. A reactive fault has no steps to delete.  Its script loses scenes, and then `frozen` replaces it by its steps.
2. The clues of the failed run remove all that came after the anomaly, and the other objects: see `clues`.
3. Rounds of passes, until one changes nothing.  `_round` lists them: large cuts, then ever smaller parts of the faults
   and operations, then fewer nodes, small values and less time.  `passes` says what a pass is.
4. Settings, slow disks and a slow network become ordinary.  They must not go earlier: they widen the window of a race,
   so more steps can be deleted while they are there.  After a success, the rounds go on.

A candidate of a round must be simpler than the best plan, by the one order in `order`.  So passes cannot go in a
circle.  The few rewrites that only prepare or round a plan are made once, outside of the rounds.

A candidate runs once, because equal plans give equal runs.  But a failure that needs a race of threads goes with almost
any change, so its cuts get further tries: see `by_chance`.

A long wait for lost writes costs more than all else in a small run.  So the stages first run without it.

`tries` makes the runs, and `target` says which of them count.  `real_shrink` has the search for real nodes.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator
from functools import cached_property, partial
from itertools import chain, groupby
from math import inf
from operator import attrgetter

from msgspec import UNSET
from msgspec.structs import replace

from checkers.history import Deadline
from checkers.service import crashes
from checkers.traits import Traits
from harness.explain.leaders import with_changes_only, with_questions, without_questions
from harness.explain.render import failing_anomalies
from harness.explain.schedule import size
from harness.fit.fit import SIMULATOR, RunTarget
from harness.plan.campaign import Expect
from harness.plan.limits import MILLISECOND
from harness.plan.plan import Plan, PlannedOperation
from harness.run.execution import Result, execute
from harness.shrink import clues, simpler
from harness.shrink.bookmark import Bookmark
from harness.shrink.budget import Budget
from harness.shrink.by_chance import may_miss_by_chance, with_fewer_uncited, with_large_cuts, with_nudged_cuts
from harness.shrink.certain_links import with_one_certain_link
from harness.shrink.fewer_lies import with_fewer_lies
from harness.shrink.frozen import frozen, is_reactive
from harness.shrink.long_wait import has_waited_long, name_without_wait, without_long_wait
from harness.shrink.order import simplicity
from harness.shrink.other_leader import endings, without_a_fault
from harness.shrink.parts import T as T
from harness.shrink.passes import Change, Choice, Pass, each, fewer, until_refused
from harness.shrink.same_load import without_each_fault
from harness.shrink.simpler import LOAD_NS_MIN as LOAD_NS_MIN
from harness.shrink.smaller_ambush import has_ambush, with_smaller_ambush
from harness.shrink.smaller_script import has_scenes, with_smaller_script
from harness.shrink.target import (
    Target,
    checker_of,
    judged_only_for,
    leading_anomaly,
    needs_recovery,
    traits_for,
)
from harness.shrink.tries import Attempt, Tries
from harness.support.errors import BadInput
from harness.support.named import is_reference

BUDGET_S = 60.0
"""In work seconds, so that each machine finds the same schedule."""
SPIN_S = 0.5
"""When a hang is shrunk, so much processor time in the same loop counts as that hang.  The last run proves it."""
SLOW_S = 2.0
"""Once the time is over, runs that take so long are made only if the result needs them."""
CITED_MAX = 4
"""So many anomalies lend their cited operations to a candidate.  A plan with so few steps needs no such candidate."""
STUCK = 8
"""With more steps left after a round, the timing of the cited operations is changed, too."""
FEW_SETTINGS = 3
"""More drawn settings are tried early, because a search that runs out of time would name them all."""
LONG_PLAN = 200
"""With more steps, time is always compressed early, although that can turn the failure into another one."""
SCRIPT_SHARE = 0.6
"""Of the time, for the script of an ambush or of scenes."""
FIRST_PARTS = 4
"""Before the faults, the operations go only in so many parts."""
RACE_PROBES, FURTHER_TRIES = 3, 12
ASK_EVERY_NS = 10 * MILLISECOND


class Shrinker:
    """Makes `plan` smaller, so that a run of it still shows the anomaly `target`.

    The plan keeps only the checker that finds `target`, unless the anomaly needs the requests of another.  `stored` is
    a run of `plan`.  It saves runs, because it has the cause and the time of the anomaly.  `Budget` explains
    `budget_s`, `longest_s`, `jobs` and `counts_work`.
    """

    def __init__(
        self,
        plan: Plan,
        target: str,
        *,
        where: RunTarget = SIMULATOR,
        budget_s: float = BUDGET_S,
        longest_s: float = 0.0,
        jobs: int = 1,
        stored: Result | None = None,
        counts_work: bool = True,
    ) -> None:
        self.plan = judged_only_for(plan, target, with_recovery=stored is not None and needs_recovery(stored, target))
        self.target = target
        self.finished = False
        self._whole = plan
        self._where = where
        self._run_of_plan = stored
        self._tries = Tries(Budget(budget_s, longest_s, jobs, counts_work))
        self._ends_at_heal = False
        self._stuck_at = inf
        """The size at which further tries have found nothing."""
        self._earlier: Plan | None = None
        self._script: Plan | None = None
        """The smallest plan with scenes, while cuts of its script are still to try."""

    @property
    def runs(self) -> int:
        return self._tries.runs

    @property
    def workers_s(self) -> float:
        return self._tries.workers_s

    @property
    def is_late(self) -> bool:
        """Whether runs are slow, and either the time is over or each further run would have the long wait."""
        waits_long = self._run_of_plan is not None and has_waited_long(self._run_of_plan)
        return (self._tries.share_used > 1 or waits_long) and self._tries.costliest_s > SLOW_S

    def go_on_from(self, earlier: Plan, bookmark: Bookmark) -> None:
        """Begin where an earlier search has stopped, unless its plan no longer shows the anomaly."""
        self._earlier = without_questions(earlier)
        start = bookmark.script or self._earlier
        if run := self._tries.once(partial(_attempt, self._where, Target(self.target)), start):
            self.plan, self._run_of_plan = start, run
            self._tries.misses = dict.fromkeys(bookmark.misses)

    def bookmark(self) -> Bookmark:
        return Bookmark(tuple(self._tries.misses), self._script)

    def steps(self) -> Generator[int, None, None]:
        """Shrink `plan` until nothing changes or the time is over.

        After every candidate, yield how many operations and faults are left.
        """
        try:
            if self._begin_with_anomaly():
                is_shrunk = yield from self._without_long_wait()
                if not is_shrunk:
                    yield from self._stages()
                self.finished = not self._tries.has_left_out
        finally:
            self._tries.close()

    def _stages(self) -> Iterator[int]:
        if is_reactive(self.plan):
            yield from self._freeze()
        if self._traits.at_any_time:
            yield from self._end_at_heal()
        if not self._traits.needs_whole_load:
            yield from self._search(self._preparations(), only_simpler=False)
        yield from self._search(self._rounds())
        if is_reactive(self._whole):
            yield from self._search([simpler.with_round_times(self.plan)], only_simpler=False)

    def _search(self, choices: Iterable[Choice], *, only_simpler: bool = True, until: float = 1.0) -> Iterator[int]:
        """Make the first candidate of each choice that shows the anomaly the `plan`, until a share of the time."""
        for choice in choices:
            candidates = self._worth_a_run(choice, only_simpler=only_simpler)
            for tried in self._tries.until_shown(self._attempt(), candidates, until=until):
                if tried.run is not None:
                    self.plan, self._run_of_plan = tried
                yield size(self.plan)
            if self._tries.has_left_out and self._tries.share_used > until:
                return

    def _worth_a_run(self, choice: Choice, *, only_simpler: bool) -> Iterator[Plan]:
        best = self.plan
        to_beat = simplicity(best)
        for candidate in choice:
            is_wanted = simplicity(candidate) < to_beat if only_simpler else candidate is not best
            if is_wanted and self._wanted.is_worth_a_run(candidate, best):
                yield candidate

    def _best(self) -> Plan:
        return self.plan

    # The stages before the rounds

    def _begin_with_anomaly(self) -> bool:
        """Put back what the anomaly needs of the whole plan's checks.  Return False if even that plan does not show it.

        Some checks cause requests.  For example, only a request after the final reads may get a repeated id.
        """
        with_recovery = judged_only_for(self._whole, self.target, with_recovery=True)
        for fuller in (with_recovery, replace(self._whole, expect=Expect())):
            if self.target in failing_anomalies(self._run.verdict):
                return True
            if fuller != self.plan:
                self.plan, self._run_of_plan = fuller, None
        return self.target in failing_anomalies(self._run.verdict)

    def _without_long_wait(self) -> Generator[int, None, bool]:
        """Search with runs that end at the deadline, and keep the smallest result that a whole run confirms.

        Such runs cannot tell late from lost, so the search may slip from one to the other.  Return False then.
        """
        if not has_waited_long(self._run):
            return False
        hasty = Shrinker(self.plan, self.target, where=self._where)
        hasty.plan, hasty._tries = without_long_wait(self.plan), self._tries
        target = name_without_wait(self.target, self._run.verdict, hasty._run.verdict)
        if target is None:
            return False
        hasty.target = target
        found = [hasty.plan]
        for _ in chain(hasty._stages(), [0]):
            if hasty.plan is not found[-1]:
                found.append(hasty.plan)
            yield size(hasty.plan)
        recovery = self.plan.recovery
        self._script = hasty._script and replace(hasty._script, recovery=recovery)
        confirmed, refuted, tried = 0, len(found), len(found) - 1
        while confirmed < tried:
            if self._accept_if_shown(replace(found[tried], recovery=recovery)):
                confirmed = tried
            else:
                refuted = tried
            tried = (confirmed + refuted) // 2
        return refuted == len(found)

    def _freeze(self) -> Iterator[int]:
        """Replace the reactive faults by what they do.  Before that, their scripts get smaller."""
        yield from self._search(self._smaller_scripts(), until=SCRIPT_SHARE)
        self._script = self.plan if self._tries.has_left_out else None
        steps = frozen(self.plan, self._run.history)
        # A run that shows the anomaly is often the slowest of all.  So the first fixed plans have the clues already.
        beginning = clues.until_last_cause(steps, self._run, self.target)
        fixed = [steps, beginning, self._with_all_clues(beginning)]
        if self._earlier is not None:
            fixed.append(self._earlier)
        for candidate, _ in groupby(sorted(fixed, key=simplicity)):
            if self._accept_if_shown(candidate):
                return

    def _smaller_scripts(self) -> Pass:
        if has_ambush(self.plan):
            yield from with_smaller_ambush(self._best, needs_wait=not self._traits.at_any_time)
        if has_scenes(self.plan):
            yield from with_smaller_script(self._best, self._run, self.target)

    def _end_at_heal(self) -> Iterator[int]:
        """Let candidates end at the heal, if the load can show the anomaly.  The rest is most of a small run."""
        before, misses = self.plan, dict(self._tries.misses)
        if clues.shows_in_load(self._run, self.target):
            same = replace(before)  # a copy, so that it gets a run with this end
            proofs = [self._with_all_clues(self.plan), clues.until_anomaly(before, self._run, self.target), same]
        else:
            proofs = [clues.final_reads_as_steps(before, self._run, self.target)]
        self._ends_at_heal = True
        yield from self._search([proofs], only_simpler=False)
        if self.plan is before:
            self._ends_at_heal = False
            self._tries.misses = misses  # the new ones may show the anomaly when they run to their end

    def _preparations(self) -> Pass:
        """Yield the plan with all clues applied.  If that loses the anomaly, at least fix the times and the nodes."""
        before = self.plan
        yield _if_changed(before, self._with_all_clues(self.plan))
        if self.plan is before:
            rewrites: list[clues.Clue] = [clues.as_faults_hit]
            if self._is_about_operations():
                rewrites.insert(0, clues.as_clients_sent)
            for rewrite in rewrites:
                yield _if_changed(self.plan, rewrite(self.plan, self._run, self.target))

    def _accept_if_shown(self, candidate: Plan) -> bool:
        """Run the candidate, even if the time is over."""
        if not self._wanted.is_worth_a_run(candidate, self.plan):
            return False
        if (run := self._tries.once(self._attempt(), candidate)) is None:
            return False
        self.plan, self._run_of_plan = candidate, run
        return True

    # The rounds

    def _rounds(self) -> Pass:
        before = None
        while self.plan is not before:
            before = self.plan
            yield from self._round()
            if self.plan is before:
                yield from self._ordinary()

    def _round(self) -> Pass:
        """Yield the choices of all passes.  The passes that remove the most for one run come first."""
        if self._traits.needs_whole_load:
            yield (smaller for _, smaller in without_each_fault(self.plan))
            return
        yield _if_changed(self.plan, simpler.without_warm_up(self.plan))  # its write could stand in for a step
        yield clues.only_its_transactions(self.plan, self._run, self.target)
        yield from self._by_clues()
        yield from with_fewer_lies(self._best, lambda: self._run)
        yield from self._only_cited()
        yield from with_large_cuts(self._best, lambda: self._run, self.target)
        yield from self._fewer_operations_at_first()
        yield from self._punctual()
        yield _if_changed(self.plan, simpler.on_first_date(self.plan))
        if sum(not setting.is_usual for setting in self.plan.settings) > FEW_SETTINGS:
            yield from self._usual_settings()
        yield from self._faster_early()
        yield from self._fewer_faults()
        yield from self._certain_links()
        yield from self._fewer_actions()
        yield from self._fewer_operations()
        yield from self._further_tries()
        yield from self._simpler()
        yield from self._other_leaders()
        yield from self._back_to_back()
        yield from self._faster()

    # The runs

    def with_leaders(self) -> Plan:
        """Return `plan` with the questions that show each change of the leader, if it then still shows the anomaly."""
        if "leader" not in self._where.subject.offers or not size(self.plan) or self.is_late:
            return self.plan
        asking = with_questions(self.plan, every_ns=ASK_EVERY_NS)
        with_changes = with_changes_only(asking, self._execute(asking).evidence)
        if self.target in failing_anomalies(self._execute(with_changes).verdict):
            return with_changes
        return self.plan

    def _attempt(self) -> Attempt:
        return partial(_attempt, self._where, self._wanted, ends_at_heal=self._ends_at_heal, spin_s=self._spin_s())

    def _execute(self, plan: Plan) -> Result:
        run = self._tries.once(partial(_execute, self._where, spin_s=self._spin_s()), plan)
        assert run is not None
        return run

    def _spin_s(self) -> float | None:
        if self._run_of_plan is None:
            return None
        anomaly = leading_anomaly(self._run_of_plan.verdict, self.target)
        return SPIN_S if anomaly is not None and anomaly.data.get("hangs") else None

    @property
    def _run(self) -> Result:
        """A run of `plan`.  It is made only when a pass needs it."""
        if self._run_of_plan is None:
            self._run_of_plan = self._execute(self.plan)
        return self._run_of_plan

    @cached_property
    def _traits(self) -> Traits:
        """Those of the target's checker.  Only a user's checker needs a run to tell."""
        is_of_a_user = is_reference(checker_of(self.target))
        return traits_for(self.target, self._run.verdict if is_of_a_user else None)

    @cached_property
    def _wanted(self) -> Target:
        """What each candidate must show.  Only an anomaly with a cause needs a run to tell."""
        if self._traits.has_causes:
            return Target.of(self.target, self._run.verdict)
        return Target(self.target)

    # The passes

    def _by_clues(self) -> Pass:
        """Yield the plan with all clues applied.  If that loses the anomaly, try each clue by itself."""
        before = self.plan
        yield [self._with_all_clues(self.plan)]
        if self.plan is before:
            yield from each(self._best, [self._as_change(clue) for clue in self._clues()])

    def _clues(self) -> list[clues.Clue]:
        if not self._is_about_operations():
            return [clues.as_faults_hit, clues.until_last_cause]
        fewer_operations = [clues.only_its_objects, clues.without_refused, clues.without_other_reads]
        return [clues.as_clients_sent, clues.as_faults_hit, clues.until_last_cause, *fewer_operations]

    def _is_about_operations(self) -> bool:
        cited = clues.cited_operations(self._run, clues.first_anomaly(self._run, self.target))
        return any(op.object for op in cited) or self._traits.at_any_time

    def _with_all_clues(self, plan: Plan) -> Plan:
        for clue in self._clues():
            plan = clue(plan, self._run, self.target)
        return plan

    def _as_change(self, clue: clues.Clue) -> Change:
        return lambda plan: clue(plan, self._run, self.target)

    def _only_cited(self) -> Pass:
        is_a_crash = checker_of(self.target) == crashes.NAME  # a crash cites no operations
        if len(self.plan.operations) <= CITED_MAX or is_a_crash or self._traits.needs_whole_run:
            return
        anomalies = list(clues.anomalies_named(self._run.verdict, self.target))[:CITED_MAX]
        yield clues.only_cited(self.plan, self._run, anomalies)

    def _fewer_operations_at_first(self) -> Pass:
        if may_miss_by_chance(self.plan):
            return with_fewer_uncited(self._best, self._run, self.target, parts_max=FIRST_PARTS)
        return self._fewer_operations(parts_max=FIRST_PARTS)

    def _further_tries(self) -> Pass:
        """Give up when each cut has missed FURTHER_TRIES times in a row."""
        if not (may_miss_by_chance(self.plan) and size(self.plan) < self._stuck_at and self._is_a_race()):
            return
        nudges = 0
        while nudges < FURTHER_TRIES and may_miss_by_chance(self.plan):
            before = self.plan
            nudges += 1
            yield from with_nudged_cuts(self._best, self._run, self.target, nudges)
            if self.plan is not before:
                nudges = 0
        self._stuck_at = size(self.plan)

    def _is_a_race(self) -> bool:
        """Return whether the plan loses its anomaly if it only begins a little later."""
        later = [simpler.nudged(self.plan, nudges) for nudges in range(1, RACE_PROBES + 1)]
        return not self._tries.all_show(self._attempt(), later)

    def _certain_links(self) -> Pass:
        if len(self.plan.operations) > CITED_MAX:
            yield with_one_certain_link(self.plan, self._run, self.target)

    def _other_leaders(self) -> Pass:
        if "leader" in self._where.subject.offers and size(self.plan) > CITED_MAX:
            yield chain(endings(self.plan), without_a_fault(self.plan))

    def _back_to_back(self) -> Pass:
        if size(self.plan) > STUCK and self._traits.at_any_time:
            yield clues.back_to_back(self.plan, self._run, self.target)

    def _faster_early(self) -> Pass:
        """Less time makes runs cheap, and many faults needless.  But it makes operations overlap that did not."""
        if size(self.plan) > LONG_PLAN or not self._traits.at_any_time:
            yield from self._faster()

    def _faster(self) -> Pass:
        return until_refused(self._best, lambda plan: [simpler.in_half_the_time(plan) or plan])

    def _fewer_faults(self) -> Pass:
        return fewer(self._best, attrgetter("faults"), clues.with_faults)

    def _fewer_actions(self) -> Pass:
        """Yield plans without all operations of one action, such as the reads.

        They lie between the writes, so a bug that needs many writes would let them go only one by one.
        """
        actions = sorted({op.action for op in self.plan.operations})
        if len(self.plan.operations) > len(actions):  # else each action has one operation, which the next pass tries
            yield from each(self._best, [partial(_without_action, action) for action in actions])

    def _fewer_operations(self, parts_max: int = 0) -> Pass:
        return fewer(self._best, attrgetter("operations"), _with_operations, parts_max=parts_max)

    def _simpler(self) -> Pass:
        untied: list[Change] = [
            partial(simpler.with_each, request=None),
            partial(simpler.with_each, again=None),
            partial(simpler.with_each, chained=UNSET),
        ]
        yield from each(self._best, [*untied, simpler.without_spare_objects, simpler.sooner, simpler.shorter])
        for index in range(len(self.plan.faults)):
            yield from until_refused(self._best, partial(_with_milder_fault, index))
        yield from until_refused(self._best, lambda plan: [simpler.without_last_node(plan) or plan])
        yield [simpler.small_values(self.plan)]

    def _punctual(self) -> Pass:
        """Yield the plan without late loops.  Later, the steps may be so close that any bug would seem to need them."""
        if self._where.subject.kind.event_loops:
            yield [simpler.with_punctual_loops(self.plan)]

    def _usual_settings(self) -> Pass:
        return each(self._best, [partial(simpler.with_usual_setting, setting) for setting in self.plan.settings])

    def _ordinary(self) -> Pass:
        stalls = [simpler.without_stalls, simpler.without_clock_stalls]
        yield from self._usual_settings()
        yield from each(self._best, [*stalls, simpler.with_ordinary_disks, simpler.with_ordinary_network])


def _if_changed(plan: Plan, candidate: Plan) -> Choice:
    return [candidate] if candidate != plan else []


def _with_operations(plan: Plan, operations: tuple[PlannedOperation, ...]) -> Plan:
    return replace(plan, operations=operations)


def _without_action(action: str, plan: Plan) -> Plan:
    return _with_operations(plan, tuple(op for op in plan.operations if op.action != action))


def _with_milder_fault(index: int, plan: Plan) -> Choice:
    return chain(simpler.with_milder_fault(plan, index), simpler.with_earlier_trigger(plan, index))


def _attempt(
    where: RunTarget, wanted: Target, plan: Plan, *, ends_at_heal: bool = False, spin_s: float | None = None
) -> Result | None:
    try:
        run = _execute(where, _without_waiting(plan) if ends_at_heal else plan, spin_s=spin_s)
    except BadInput:
        if where.subject.kind.unmodified:  # for example, the servers do not start with fewer nodes
            return None
        raise
    return run if wanted.is_shown(run.verdict) else None


def _execute(where: RunTarget, plan: Plan, *, spin_s: float | None) -> Result:
    return execute(plan, backend=where.backend, subject=where.subject, repeat=False, spin_s=spin_s)


def _without_waiting(plan: Plan) -> Plan:
    """Return the plan with a run that ends at once after the heal."""
    cluster = replace(plan.cluster, deadline_ns=MILLISECOND)
    objects = tuple(replace(entry, final=()) for entry in plan.objects)
    deadline = Deadline(total_ns=MILLISECOND)
    return replace(plan, cluster=cluster, objects=objects, recovery=None, quiet=None, deadline=deadline)
