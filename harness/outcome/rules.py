"""The only reasons for which a search may leave out a seed or retry it.

Some runs say nothing about the subject.  For example, a random schedule may keep a majority of the nodes down for the
whole load, so that even a correct system serves no request, and the verdict is unknown.  A worker calls `rule_for`
after each run.  If a rule applies, the seed is *left out*: it fails nothing, and is evidence for no claim.  The rules
without an `applies` function are enforced by the search itself, and are listed here with their limits.

A rule that applies after the run can hide a bug.  So no rule applies to an invalid run, except for the checkers in its
`despite`, and each rule limits how many seeds of a campaign it may leave out.  Before you add a rule, try to decide the
case before the run: from the subject file, or in `harness.fit.availability.service_stops`.

The table in docs/reference/claims.md is generated from RULES.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal, NamedTuple

from checkers.service import crashes, recovery
from checkers.service.errors import frequent_errors
from checkers.verdict import CheckResult
from harness.fit.availability import single_node
from harness.fit.availability.service_stops import Extent, ServiceStop
from harness.fit.draws import size
from harness.plan.campaign import Campaign
from harness.run.execution import TRIES, Result
from harness.subjects.subject import Subject

RuleName = Literal[
    "cannot-run",
    "one-node-does-not-serve",
    "size-refused",
    "service-may-stop",
    "too-few-answers",
    "fault-impossible",
    "not-started",
    "time-over",
    "outside-load",
    "anomaly-not-shown",
    "neighbours",
    "worker-died",
]


class NoLimit(NamedTuple):
    """The limit of a rule that may leave out every seed.  A campaign that the user named still needs one run."""

    def allows(self, left_out: int, judged: int, *, named: bool) -> bool:
        return True

    @property
    def words(self) -> str:
        return "none, but a campaign that you have named needs one run that counts"


class HalfOfSeeds(NamedTuple):
    """The limit of a rule that may leave out as many seeds as were judged.

    A campaign that the user did not name may get only a few seeds, so it may always lose `grace` of them by chance.
    """

    grace: int

    def allows(self, left_out: int, judged: int, *, named: bool) -> bool:
        """Return whether `left_out` seeds are within the limit, for a campaign with `judged` other seeds."""
        return left_out <= max(judged, 0 if named else self.grace)

    @property
    def words(self) -> str:
        return f"half of the seeds; {self.grace} seeds are always allowed, unless you have named the campaign"


class AttemptLimit(NamedTuple):
    """The limit of a rule that retries a seed.  The verdict of the last attempt counts."""

    attempts: int

    def allows(self, left_out: int, judged: int, *, named: bool) -> bool:
        return False  # such a rule leaves nothing out

    @property
    def words(self) -> str:
        return f"{self.attempts} tries of a seed"


class Attempt(NamedTuple):
    """One finished run of a seed, with all that a rule may look at."""

    campaign: Campaign
    subject: Subject
    result: Result
    may_stop: ServiceStop | None = None
    """Why the plan's faults may stop even a correct system, as predicted before the run.  None if they may not."""


class Rule(NamedTuple):
    """A reason to leave out or retry a seed.  `then` is the consequence, and `limit` applies to each campaign."""

    name: RuleName
    when: str
    """The condition, as the manual states it."""
    reason: str
    """Why the rule is safe, as the manual states it."""
    then: Literal["leave out the seed", "leave out the campaign", "retry", "retry alone"]
    limit: NoLimit | HalfOfSeeds | AttemptLimit
    applies: Callable[[Attempt], str | None] | None = None
    """Returns a message if the rule applies to a run.  None for a rule that the search itself enforces."""
    advice: str = ""
    """What the user can do if the rule leaves out too much."""
    despite: tuple[str, ...] = ()
    """The checkers whose anomalies do not prevent the rule, because the subject claims nothing in this case."""


def _one_node_does_not_serve(attempt: Attempt) -> str | None:
    if not single_node.is_single_node_trial(attempt.campaign, attempt.subject):
        return None
    return single_node.why_not_serving(attempt.result.evidence)


def _size_refused(attempt: Attempt) -> str | None:
    plan = attempt.result.plan
    if not size.may_be_refused(plan, attempt.campaign, attempt.subject):
        return None
    error = size.refusal_in(attempt.result.evidence)
    return None if error is None else size.refusal_message(plan, error)


def _service_may_stop(attempt: Attempt) -> str | None:
    """Return a message if the run lacks answers because its faults may stop a correct system with any seed."""
    stop = attempt.may_stop
    if stop is None or stop.by_chance or not _is_explained_by_stop(attempt, stop.extent):
        return None
    return stop.message


def _too_few_answers(attempt: Attempt) -> str | None:
    """Return a message if the run lacks answers because its faults stop a correct system with some seeds."""
    stop = attempt.may_stop
    if stop is None or not stop.by_chance or not _is_explained_by_stop(attempt, stop.extent):
        return None
    failed = [op for op in attempt.result.evidence.operations if op.invoke.by_client and not op.ok]
    return f"{stop.message}; clients got {frequent_errors(failed)}" if failed else stop.message


def _is_explained_by_stop(attempt: Attempt, extent: Extent) -> bool:
    """Return whether some checks are not valid, and a predicted stop of the service explains them all.

    `extent` says what the plan's faults may do even to a correct system:

    - "clients wait": requests block.  That explains missing answers, provided that clients did wait.
    - "requests fail": that also explains the checkers that are left with nothing to judge.
    - "no return": the system may never serve again.  That explains any check, even a failed recovery.

    No extent explains errors before the first fault (the figure "calm_errors"), or a failure of the harness.
    """
    figures_by_checker = {check.checker: check.figures for check in _checks_not_valid(attempt)}
    progress, exposure = figures_by_checker.get("progress", {}), figures_by_checker.get("exposure", {})
    if not figures_by_checker or "calm_errors" in progress or any(attempt.result.evidence.told("harness-failed")):
        return False
    if extent == "no return":
        return True
    if recovery.NAME in figures_by_checker:  # it did not recover after the heal, which no fault explains
        return False
    if extent == "clients wait" and not progress.get("clients_waited"):
        return False
    if extent == "requests fail":
        if _answered_only_after_heal(attempt):
            del figures_by_checker["run"]
        if exposure.get("too_few_answers") and exposure.get("writes") == 0 and "run" not in figures_by_checker:
            return True  # without any acknowledged write, the checkers of values are unknown, too
        figures_by_checker.pop("convergence", None)  # it may be unknown only as a consequence of the others
    return bool(figures_by_checker) and all(
        name == "progress" or figures.get("too_few_answers") for name, figures in figures_by_checker.items()
    )


def _answered_only_after_heal(attempt: Attempt) -> bool:
    """Return whether the checker named "run" reports only missing answers, and the subject answered after the heal.

    The heal is the end of all faults.  For a type without final reads, such as a lock, no checker judges those answers.
    """
    run_check = next((check for check in _checks_not_valid(attempt) if check.checker == "run"), None)
    if (
        run_check is None
        or [remark.topic for remark in run_check.remarks] != ["missing-answers"]
        or len(run_check.notes) > 1
    ):
        return False
    return any(op.ok for op in attempt.result.evidence.recovery)


def lacks_only_answers(attempt: Attempt) -> bool:
    """Return whether the run is unknown only because too few of its requests were answered."""
    return _is_explained_by_stop(attempt, "requests fail")


def _fault_impossible(attempt: Attempt) -> str | None:
    """Return why the backend could not inject a bundled campaign's fault, if that is the run's only problem."""
    checks = _checks_not_valid(attempt)
    if not attempt.campaign.is_bundled or len(checks) != 1:
        return None
    return checks[0].figures.get("impossible")


def _checks_not_valid(attempt: Attempt) -> list[CheckResult]:
    return [result for result in attempt.result.verdict.results if result.validity != "valid"]


_RULES = (
    Rule(
        "cannot-run",
        "the seed has drawn a plan that cannot run here",
        "Nothing has run.",
        "leave out the seed",
        NoLimit(),
    ),
    Rule(
        "one-node-does-not-serve",
        "a bundled campaign tries a cluster of one node, which does not start or serve before its first fault",
        "The subject file does not ask for such a cluster.",
        "leave out the campaign",
        NoLimit(),
        _one_node_does_not_serve,
        despite=(crashes.NAME,),
    ),
    Rule(
        "size-refused",
        "the seed has drawn a large cluster, or one that is not 3f + 1, and its nodes exit or refuse before any serves",
        "The subject file does not ask for that size.",
        "leave out the seed",
        NoLimit(),
        _size_refused,
        despite=(crashes.NAME, recovery.NAME, "availability", "convergence", "failover"),
    ),
    Rule(
        "service-may-stop",
        "a run is unknown only for lack of answers, and its faults may stop a correct system with every seed",
        "For example, a front end cannot answer without its only database.",
        "leave out the seed",
        NoLimit(),
        _service_may_stop,
        advice="let the client give up sooner, or raise round_s in the subject file",
    ),
    Rule(
        "too-few-answers",
        "a run is unknown only for lack of answers, and its faults may stop a correct system with some seeds",
        "Such faults may leave a correct subject no time to serve.",
        "leave out the seed",
        HalfOfSeeds(grace=3),
        _too_few_answers,
        advice="`knhk check-subject` finds an action that always fails, and measures the subject's round_s",
    ),
    Rule(
        "fault-impossible",
        "the run of a bundled campaign is unknown only because the backend could not carry out its fault",
        "For example, the simulator cannot undo writes of native code, and only a run shows such writes.",
        "leave out the seed",
        NoLimit(),
        _fault_impossible,
        advice="another backend may have this fault",
    ),
    Rule(
        "not-started",
        "real nodes did not start, although they have with other seeds",
        "Some servers fail to form a cluster now and then, and no seed reproduces that.",
        "leave out the seed",
        HalfOfSeeds(grace=2),
        advice="raise start_s in the subject file",
    ),
    Rule(
        "time-over",
        "the time of the sweep was over while the load of the run still went on",
        "That favours no verdict: a run that will fail becomes slower only after its load.",
        "leave out the seed",
        NoLimit(),
    ),
    Rule(
        "outside-load",
        "a run on real nodes is unknown only because load from outside filled the machine",
        "A problem of the machine says nothing about the subject.",
        "retry",
        AttemptLimit(TRIES),
    ),
    Rule(
        "anomaly-not-shown",
        "a run on real nodes is valid, and its campaign expects an anomaly",
        "Real nodes show a race only in some runs.",
        "retry",
        AttemptLimit(TRIES),
    ),
    Rule(
        "neighbours",
        "a verdict depends on time, and other runs of the search shared the machine",
        "Other runs can make nodes late, but cannot make them give a wrong answer.",
        "retry alone",
        AttemptLimit(TRIES + 1),
    ),
    Rule(
        "worker-died",
        "the process that ran the seed has died",
        "The operating system may have killed it. After the last try, the search is unknown.",
        "retry",
        AttemptLimit(3),
    ),
)
RULES: dict[RuleName, Rule] = {rule.name: rule for rule in _RULES}
"""The rules by name, in order of precedence."""


def rule_for(attempt: Attempt) -> tuple[Rule, str] | None:
    """Return the rule that leaves this run out, with its message.  Return None if the run's verdict counts."""
    invalid = {check.checker for check in attempt.result.verdict.results if check.validity == "invalid"}
    for rule in _RULES:
        if rule.applies is None or not invalid.issubset(rule.despite):
            continue
        if detail := rule.applies(attempt):
            return rule, detail
    return None


def max_attempts(name: RuleName) -> int:
    """Return how many attempts a seed gets under a rule that retries it."""
    limit = RULES[name].limit
    assert isinstance(limit, AttemptLimit)
    return limit.attempts
