"""Shrinking in the simulator: searches for the smallest plan that still shows an anomaly of a run.

The clues of the failed run come first: `clues` has them.  Then operations and faults are deleted in ever smaller parts
(ddmin: Zeller and Hildebrandt, "Simplifying and isolating failure-inducing input", IEEE TSE 28, 2002).  What is left
becomes simpler: fewer nodes, small values, less time.  All that is repeated until nothing new comes, or the time is
over: the best plan so far is always at hand.

A reactive fault has no steps to delete.  So before all that, `frozen` replaces it by the steps that it took.

Last, slow disks and a slow network become ordinary, if the anomaly stays.  They must not go earlier: they
widen the window of a race, so more steps can be deleted while they are there.

A candidate runs once, because equal plans give equal runs.  `target` says which runs count.  `real_shrink` has the
search for real nodes.

Each idea is a *pass*: a generator of candidates, listed in `_round`.  `steps` runs a candidate before it resumes the
generator, and makes it `self.plan` if it shows the anomaly.  So a pass that reads `self.plan` after a `yield` builds on
its own success, and `self.plan is candidate` tells it that the candidate was accepted.  To add an idea, write such a
generator.  Its candidates must be smaller or simpler than the plan, or the rounds would never end.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator
from functools import cached_property
from itertools import chain

from msgspec import UNSET
from msgspec.structs import replace

from checkers.history import Deadline
from checkers.service import crashes
from checkers.traits import Traits
from harness.backends.simulator.forked.proxy import processor_time
from harness.explain.leaders import with_changes_only, with_questions
from harness.explain.render import failing_anomalies
from harness.explain.schedule import size
from harness.fit.fit import SIMULATOR, Where
from harness.plan.campaign import Expect
from harness.plan.limits import MILLISECOND
from harness.plan.plan import Plan, encode_plan
from harness.run.execution import Result, execute
from harness.shrink import clues, simpler
from harness.shrink.certain_links import with_one_certain_link
from harness.shrink.fewer_lies import with_fewer_lies
from harness.shrink.frozen import frozen, is_reactive
from harness.shrink.other_leader import with_other_leaders
from harness.shrink.parts import T as T
from harness.shrink.parts import without_parts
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
from harness.support.errors import BadInput
from harness.support.named import is_reference

BUDGET_S = 60.0
"""Of processor time, so that a busy machine does not change the result."""
SPIN_S = 0.5
"""When a hang is shrunk, so much processor time in the same loop counts as that hang.  The last run proves it."""
SLOW_S = 2.0
"""Once the time is over, runs that take so long are made only if the result needs them."""
CITED_MAX = 4
"""So many anomalies lend their cited operations to a candidate.  A plan with so few steps needs no such candidate."""
STUCK = 8
"""With more steps left after a round, the timing of the cited operations is changed, too."""
LONG_PLAN = 200
"""With more steps, time is always compressed early, although that can turn the failure into another one."""
SCRIPT_SHARE = 0.6
"""Of the time, for the script of an ambush or of scenes."""
ASK_EVERY_NS = 10 * MILLISECOND


class Shrinker:
    """Makes `plan` smaller, so that a run of it still shows the anomaly `target`.  `runs` counts the runs.

    The plan keeps only the checker that finds `target`, unless the anomaly needs the requests of another.  `stored` is
    a run of `plan`.  It saves runs, because it has the cause and the time of the anomaly.
    """

    def __init__(
        self,
        plan: Plan,
        target: str,
        *,
        where: Where = SIMULATOR,
        budget_s: float = BUDGET_S,
        stored: Result | None = None,
    ) -> None:
        self.plan = judged_only_for(plan, target, with_recovery=stored is not None and needs_recovery(stored, target))
        self.target = target
        self.runs = 0
        self.finished = False
        self._whole = plan
        self._where = where
        self._run_of_plan = stored
        self._longest_s = 0.0
        self._ends_at_heal = False
        self._has_chained = False
        self._rejected: set[int] = set()
        """The hashes of the candidates that did not show the anomaly."""
        self._until = processor_time() + budget_s

    def steps(self) -> Generator[int, None, None]:
        """Shrink `plan` until nothing changes or the time is over.

        After every candidate, yield how many operations and faults are left.
        """
        if is_reactive(self.plan):
            if not self._begin_with_anomaly():
                return
            yield from self._freeze()
        if self._traits.at_any_time:
            self._end_at_heal()
        if not self._begin_with_anomaly():
            return
        for candidate in self._rounds():
            if processor_time() > self._until:
                return
            if candidate != self.plan and self._shows(candidate):
                self.plan = candidate
            yield size(self.plan)
        self.finished = True

    def _freeze(self) -> Iterator[int]:
        """Replace the reactive faults by what they do.  Before that, their scripts get smaller."""
        until = processor_time() + SCRIPT_SHARE * (self._until - processor_time())
        for candidate in self._smaller_scripts():
            if processor_time() > until:
                break
            if candidate != self.plan and self._shows(candidate):
                self.plan = candidate
            yield size(self.plan)
        fixed = frozen(self.plan, self._run.history)
        if self._shows(fixed):
            self.plan = fixed

    def _smaller_scripts(self) -> Iterator[Plan]:
        if has_ambush(self.plan):
            yield from with_smaller_ambush(lambda: self.plan, needs_wait=not self._traits.at_any_time)
        if has_scenes(self.plan):
            yield from with_smaller_script(lambda: self.plan, self._run, self.target)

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

    def _rounds(self) -> Iterator[Plan]:
        """Yield the candidates of round after round, until one ends with a plan with which a round has begun.

        That may be an earlier round, because passes can undo each other: a clue moves the operations to the times at
        which they were sent, and `_faster` moves them together again.  It would undo round times too, so they are last.
        """
        begun_with: list[Plan] = []
        while self.plan not in begun_with:
            begun_with.append(self.plan)
            yield from self._round()
            if self.plan in begun_with:
                yield from self._ordinary()
        if is_reactive(self._whole):
            yield from self._until_accepted(simpler.with_round_times(self.plan))

    def _round(self) -> Iterator[Plan]:
        """Yield the candidates of all passes.  The passes that remove the most for one run come first."""
        if self._traits.needs_whole_load:
            yield from self._until_accepted(smaller for _, smaller in without_each_fault(self.plan))
            return
        yield from self._by_cycles()
        yield from self._by_clues()
        yield from with_fewer_lies(lambda: self.plan, lambda: self._run)
        yield from self._only_cited()
        yield from self._fewer_operations(parts=4)
        yield from self._punctual()
        yield from self._faster_early()
        yield from self._fewer_faults()
        yield from self._certain_links()
        yield from self._fewer_actions()
        yield from self._fewer_operations()
        yield from self._simpler()
        yield from self._other_leaders()
        yield from self._back_to_back()
        yield from self._faster()

    @property
    def is_late(self) -> bool:
        """Whether the time is over, and runs are slow."""
        return processor_time() > self._until and self._longest_s > SLOW_S

    def with_leaders(self) -> Plan:
        """Return `plan` with the questions that show each change of the leader, if it then still shows the anomaly."""
        if "leader" not in self._where.subject.offers or not size(self.plan) or self.is_late:
            return self.plan
        asking = with_questions(self.plan, every_ns=ASK_EVERY_NS)
        with_changes = with_changes_only(asking, self._execute(asking).evidence)
        if self.target in failing_anomalies(self._execute(with_changes).verdict):
            return with_changes
        return self.plan

    def _end_at_heal(self) -> None:
        """Let candidates end at the heal, if the load can show the anomaly.  The rest is most of a small run."""
        self._ends_at_heal = True
        if self._shows(self.plan):
            return
        longer = clues.final_reads_as_steps(self.plan, self._run, self.target)
        if longer != self.plan and self._shows(longer):
            self.plan = longer
        else:
            self._ends_at_heal = False
            self._rejected.clear()  # these plans may show the anomaly when they run to their end

    def _shows(self, candidate: Plan) -> bool:
        """Run the candidate, and return whether it shows the anomaly.  If so, the caller must make it the `plan`."""
        if not self._wanted.is_worth_a_run(candidate, self.plan):
            return False
        candidate_hash = hash(encode_plan(candidate))
        if candidate_hash in self._rejected:
            return False
        self.runs += 1
        try:
            run = self._execute(_without_waiting(candidate) if self._ends_at_heal else candidate)
        except BadInput:
            if self._where.subject.kind.unmodified:  # for example, the servers do not start with fewer nodes
                return False
            raise
        if not self._wanted.is_shown(run.verdict):
            self._rejected.add(candidate_hash)
            return False
        self._run_of_plan = run
        return True

    def _execute(self, plan: Plan) -> Result:
        begun = processor_time()
        spin_s = SPIN_S if self._is_about_a_hang() else None
        run = execute(plan, backend=self._where.backend, subject=self._where.subject, repeat=False, spin_s=spin_s)
        self._longest_s = max(self._longest_s, processor_time() - begun)
        return run

    def _is_about_a_hang(self) -> bool:
        if self._run_of_plan is None:
            return False
        anomaly = leading_anomaly(self._run_of_plan.verdict, self.target)
        return anomaly is not None and bool(anomaly.data.get("hangs"))

    @property
    def _run(self) -> Result:
        """A run of `plan`.  It is made only when a pass needs it."""
        if self._run_of_plan is None:
            self.runs += 1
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

    def _by_cycles(self) -> Iterator[Plan]:
        yield from self._until_accepted(clues.only_its_transactions(self.plan, self._run, self.target))

    def _by_clues(self) -> Iterator[Plan]:
        """Yield the plan with all clues applied.  If that loses the anomaly, try each clue by itself."""
        cited = clues.cited_operations(self._run, clues.first_anomaly(self._run, self.target))
        is_about_operations = any(op.object for op in cited) or self._traits.at_any_time
        guesses = [clues.as_faults_hit, clues.until_anomaly]
        if is_about_operations:
            guesses.insert(0, clues.as_clients_sent)
            guesses += [clues.only_its_objects, clues.without_refused, clues.without_other_reads]
        with_all_guesses = before = self.plan
        for guess in guesses:
            with_all_guesses = guess(with_all_guesses, self._run, self.target)
        yield with_all_guesses
        if self.plan is before:
            for guess in guesses:
                yield guess(self.plan, self._run, self.target)

    def _only_cited(self) -> Iterator[Plan]:
        is_a_crash = checker_of(self.target) == crashes.NAME  # a crash cites no operations
        if len(self.plan.operations) <= CITED_MAX or is_a_crash or self._traits.needs_whole_run:
            return
        anomalies = list(clues.anomalies_named(self._run.verdict, self.target))[:CITED_MAX]
        yield from self._until_accepted(clues.only_cited(self.plan, self._run, anomalies))

    def _certain_links(self) -> Iterator[Plan]:
        if len(self.plan.operations) > CITED_MAX:
            yield from self._until_accepted(with_one_certain_link(self.plan, self._run, self.target))

    def _other_leaders(self) -> Iterator[Plan]:
        if "leader" in self._where.subject.offers and size(self.plan) > CITED_MAX:
            yield from self._until_accepted(with_other_leaders(self.plan))

    def _back_to_back(self) -> Iterator[Plan]:
        before = self.plan
        if size(before) > STUCK and not self._has_chained and self._traits.at_any_time:
            yield from self._until_accepted(clues.back_to_back(before, self._run, self.target))
            self._has_chained = self.plan is not before  # this makes no plan smaller, so it must not go on for ever

    def _faster_early(self) -> Iterator[Plan]:
        """Less time makes runs cheap, and many faults needless.  But it makes operations overlap that did not."""
        if size(self.plan) > LONG_PLAN or not self._traits.at_any_time:
            yield from self._faster()

    def _faster(self) -> Iterator[Plan]:
        yield from self._as_often_as_it_shows(simpler.in_half_the_time)

    def _fewer_faults(self) -> Iterator[Plan]:
        for faults in without_parts(lambda: self.plan.faults):
            yield clues.with_faults(self.plan, faults)

    def _fewer_actions(self) -> Iterator[Plan]:
        """Yield plans without all operations of one action, such as the reads.

        They lie between the writes, so a bug that needs many writes would let them go only one by one.
        """
        actions = sorted({op.action for op in self.plan.operations})
        if len(self.plan.operations) <= len(actions):  # each action has one operation, which the next pass tries
            return
        for action in actions:
            others = tuple(op for op in self.plan.operations if op.action != action)
            yield replace(self.plan, operations=others)

    def _fewer_operations(self, parts: int = 0) -> Iterator[Plan]:
        for operations in without_parts(lambda: self.plan.operations, parts):
            yield replace(self.plan, operations=operations)

    def _simpler(self) -> Iterator[Plan]:
        """Yield simpler plans.  Each is made from the smallest plan that was found until then."""
        yield simpler.with_each(self.plan, request=None)
        yield simpler.with_each(self.plan, again=None)
        yield simpler.with_each(self.plan, chained=UNSET)
        yield simpler.without_spare_objects(self.plan)
        yield simpler.sooner(self.plan)
        yield simpler.shorter(self.plan)
        for index in range(len(self.plan.faults)):
            yield from self._milder(index)
        yield from self._as_often_as_it_shows(simpler.without_last_node)
        yield simpler.small_values(self.plan)

    def _milder(self, index: int) -> Iterator[Plan]:
        before = self.plan
        for milder in chain(simpler.with_milder_fault(before, index), simpler.with_earlier_trigger(before, index)):
            yield milder
            if self.plan is not before:
                yield from self._milder(index)
                return

    def _punctual(self) -> Iterator[Plan]:
        """Yield the plan without late loops.  Later, the steps may be so close that any bug would seem to need them."""
        if self.plan.machines.late_loops and self._where.subject.kind.event_loops:
            yield simpler.with_punctual_loops(self.plan)

    def _ordinary(self) -> Iterator[Plan]:
        stalls = (simpler.without_stalls, simpler.without_clock_stalls)
        for change in (*stalls, simpler.with_ordinary_disks, simpler.with_ordinary_network):
            ordinary = change(self.plan)
            if ordinary != self.plan:
                yield ordinary

    def _until_accepted(self, candidates: Iterable[Plan]) -> Iterator[Plan]:
        """Yield candidates that were all made from the present plan.  Once one is accepted, the others are outdated."""
        before = self.plan
        for candidate in candidates:
            yield candidate
            if self.plan is not before:
                return

    def _as_often_as_it_shows(self, change: Callable[[Plan], Plan | None]) -> Iterator[Plan]:
        while (changed := change(self.plan)) is not None:
            yield changed
            if self.plan is not changed:
                break


def _without_waiting(plan: Plan) -> Plan:
    """Return the plan with a run that ends at once after the heal."""
    cluster = replace(plan.cluster, deadline_ns=MILLISECOND)
    objects = tuple(replace(entry, final=()) for entry in plan.objects)
    deadline = Deadline(total_ns=MILLISECOND)
    return replace(plan, cluster=cluster, objects=objects, recovery=None, quiet=None, deadline=deadline)
