"""The only reasons to leave out or to repeat a seed.  The table in docs/reference/claims.md is made from RULES.

A rule that applies after the run can hide a bug.  So `rule_for` lets none apply to an invalid run, and each must say
how much of one campaign it may take.  A seed that is left out is evidence for no claim.  Before you add a rule, try to
decide the case before the run: from the subject file, or in `harness.fit.availability.service_stops`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal, NamedTuple, get_args

from checkers.service import crashes, recovery
from checkers.service.errors import frequent_errors
from checkers.verdict import CheckResult
from harness.fit.availability import single_node
from harness.fit.availability.service_stops import Extent, ServiceStop
from harness.fit.draws import size
from harness.plan.campaign import Campaign
from harness.run.execution import TRIES, Result
from harness.subjects.subject import Subject

FormerName = Literal["one-node-undecided", "poor-network", "clients-waited", "role-away"]
"""Stored nights may have these names.  All four are now "service-may-stop"."""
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
    FormerName,
]


class WholeCampaign(NamedTuple):
    """The rule may take every seed.  A campaign that the user has named still needs one run that counts."""

    def allows(self, left_out: int, judged: int, *, named: bool) -> bool:
        return True

    @property
    def words(self) -> str:
        return "none, but a campaign that you have named needs one run that counts"


class Half(NamedTuple):
    """The rule may take as many seeds as have counted.

    A campaign that was not named may have had only a few seeds, and may always lose `grace` of them by chance.
    """

    grace: int

    def allows(self, left_out: int, judged: int, *, named: bool) -> bool:
        return left_out <= max(judged, 0 if named else self.grace)

    @property
    def words(self) -> str:
        return f"half of the seeds; {self.grace} seeds are always allowed, unless you have named the campaign"


class Tries(NamedTuple):
    """The seed has at most so many tries, and the last one stands."""

    most: int

    def allows(self, left_out: int, judged: int, *, named: bool) -> bool:
        return False  # such a rule leaves nothing out

    @property
    def words(self) -> str:
        return f"{self.most} tries of a seed"


class Attempt(NamedTuple):
    campaign: Campaign
    subject: Subject
    result: Result
    may_stop: ServiceStop | None = None
    """What `why_service_may_stop` has said before the run."""


class Rule(NamedTuple):
    name: RuleName
    when: str
    reason: str
    then: Literal["leave out the seed", "leave out the campaign", "repeat", "repeat alone"]
    limit: WholeCampaign | Half | Tries
    applies: Callable[[Attempt], str | None] | None = None
    """Returns the detail if the rule applies to a run.  It is None if the search itself sees the case."""
    cure: str = ""
    despite: tuple[str, ...] = ()
    """The checkers whose anomalies do not count if the rule applies, because the subject has claimed nothing then."""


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


def _idle_with_any_seed(attempt: Attempt) -> str | None:
    stop = attempt.may_stop
    if stop is None or stop.by_chance or not _is_idle(attempt, stop.extent):
        return None
    return stop.message


def _idle_by_chance(attempt: Attempt) -> str | None:
    stop = attempt.may_stop
    if stop is None or not stop.by_chance or not _is_idle(attempt, stop.extent):
        return None
    failed = [op for op in attempt.result.evidence.operations if op.invoke.by_client and not op.ok]
    return f"{stop.message}; clients got {frequent_errors(failed)}" if failed else stop.message


def _is_idle(attempt: Attempt, extent: Extent) -> bool:
    """Whether the run has doubts, and a stop of the service of this extent explains them all."""
    doubts = {doubt.checker: doubt.figures for doubt in _doubts(attempt)}
    progress, exposure = doubts.get("progress", {}), doubts.get("exposure", {})
    if not doubts or "calm_errors" in progress or any(attempt.result.evidence.told("harness-failed")):
        return False
    if extent == "no return":
        return True
    if recovery.NAME in doubts:  # no fault is left to explain that
        return False
    if extent == "clients wait" and not progress.get("clients_waited"):
        return False
    if extent == "requests fail":
        if _answered_only_after_heal(attempt):
            del doubts["run"]
        if exposure.get("too_few_answers") and exposure.get("writes") == 0 and "run" not in doubts:
            return True  # without any acknowledged write, the checkers of values are unknown, too
        doubts.pop("convergence", None)  # its doubt may follow from the others
    return bool(doubts) and all(name == "progress" or found.get("too_few_answers") for name, found in doubts.items())


def _answered_only_after_heal(attempt: Attempt) -> bool:
    """A type without final reads, such as a lock, has then had no answer that a checker judges."""
    run = next((doubt for doubt in _doubts(attempt) if doubt.checker == "run"), None)
    if run is None or [remark.topic for remark in run.remarks] != ["missing-answers"] or len(run.notes) > 1:
        return False
    return any(op.ok for op in attempt.result.evidence.recovery)


def lacks_only_answers(attempt: Attempt) -> bool:
    return _is_idle(attempt, "requests fail")


def _fault_impossible(attempt: Attempt) -> str | None:
    doubts = _doubts(attempt)
    if not attempt.campaign.is_bundled or len(doubts) != 1:
        return None
    return doubts[0].figures.get("impossible")


def _doubts(attempt: Attempt) -> list[CheckResult]:
    return [result for result in attempt.result.verdict.results if result.validity != "valid"]


_RULES = (
    Rule(
        "cannot-run",
        "the seed has drawn a plan that cannot run here",
        "Nothing has run.",
        "leave out the seed",
        WholeCampaign(),
    ),
    Rule(
        "one-node-does-not-serve",
        "a bundled campaign tries a cluster of one node, which does not start or serve before its first fault",
        "The subject file does not ask for such a cluster.",
        "leave out the campaign",
        WholeCampaign(),
        _one_node_does_not_serve,
        despite=(crashes.NAME,),
    ),
    Rule(
        "size-refused",
        "the seed has drawn a large cluster, or one that is not 3f + 1, and its nodes exit or refuse before any serves",
        "The subject file does not ask for that size.",
        "leave out the seed",
        WholeCampaign(),
        _size_refused,
        despite=(crashes.NAME, recovery.NAME, "availability", "convergence", "failover"),
    ),
    Rule(
        "service-may-stop",
        "a run is unknown only for lack of answers, and its faults may stop a correct system with every seed",
        "For example, a front end cannot answer without its only database.",
        "leave out the seed",
        WholeCampaign(),
        _idle_with_any_seed,
        cure="let the client give up sooner, or raise round_s in the subject file",
    ),
    Rule(
        "too-few-answers",
        "a run is unknown only for lack of answers, and its faults may stop a correct system with some seeds",
        "Such faults may leave a correct subject no time to serve.",
        "leave out the seed",
        Half(grace=3),
        _idle_by_chance,
        cure="`knhk check-subject` finds an action that always fails, and measures the subject's round_s",
    ),
    Rule(
        "fault-impossible",
        "the run of a bundled campaign is unknown only because the backend could not carry out its fault",
        "For example, the simulator cannot undo writes of native code, and only a run shows such writes.",
        "leave out the seed",
        WholeCampaign(),
        _fault_impossible,
        cure="another backend may have this fault",
    ),
    Rule(
        "not-started",
        "real nodes did not start, although they have with other seeds",
        "Some servers fail to form a cluster now and then, and no seed repeats that.",
        "leave out the seed",
        Half(grace=2),
        cure="raise start_s in the subject file",
    ),
    Rule(
        "time-over",
        "the time of the sweep was over while the load of the run still went on",
        "That favours no verdict: a run that will fail becomes slower only after its load.",
        "leave out the seed",
        WholeCampaign(),
    ),
    Rule(
        "outside-load",
        "a run on real nodes is unknown only because load from outside filled the machine",
        "A problem of the machine says nothing about the subject.",
        "repeat",
        Tries(TRIES),
    ),
    Rule(
        "anomaly-not-shown",
        "a run on real nodes is valid, and its campaign expects an anomaly",
        "Real nodes show a race only in some runs.",
        "repeat",
        Tries(TRIES),
    ),
    Rule(
        "neighbours",
        "a verdict depends on time, and other runs of the search shared the machine",
        "Other runs can make nodes late, but cannot make them give a wrong answer.",
        "repeat alone",
        Tries(TRIES + 1),
    ),
    Rule(
        "worker-died",
        "the process that ran the seed has died",
        "The operating system may have killed it. After the last try, the search is unknown.",
        "repeat",
        Tries(3),
    ),
)
RULES: dict[RuleName, Rule] = {rule.name: rule for rule in _RULES}
"""The first rule that applies to a run decides."""


def rule_for(attempt: Attempt) -> tuple[Rule, str] | None:
    """Return the rule that leaves this run out, with the detail.  None if its verdict counts."""
    invalid = {found.checker for found in attempt.result.verdict.results if found.validity == "invalid"}
    for rule in _RULES:
        if rule.applies is None or not invalid.issubset(rule.despite):
            continue
        if detail := rule.applies(attempt):
            return rule, detail
    return None


def rule_named(name: RuleName) -> Rule:
    return RULES["service-may-stop" if name in get_args(FormerName) else name]


def tries_of(name: RuleName) -> int:
    limit = RULES[name].limit
    assert isinstance(limit, Tries)
    return limit.most
