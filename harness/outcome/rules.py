"""The only reasons to leave out or to repeat a seed.  The table in docs/claims.md is made from RULES.

A rule that applies after the run can hide a bug.  So none applies to an invalid run, unless the subject has claimed
nothing about it, and each must say how much of one campaign it may take.  A seed that is left out is evidence for no
claim.  Before you add a rule, try to decide the case from the subject's file, before the run.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Literal, NamedTuple

from checkers.service.errors import frequent_errors
from checkers.service.recovery import HEAVY_LOSS
from checkers.verdict import CheckResult, Verdict
from harness.fit import single_node
from harness.fit.claims import splits_every_majority
from harness.fit.pace import SLOW_MS
from harness.fit.role_outages import mostly_lacks_a_role
from harness.plan.campaign import Campaign
from harness.plan.network import poor_links
from harness.plan.plan import Plan
from harness.run.execution import TRIES, Result
from harness.subjects.subject import Subject

RuleName = Literal[
    "cannot-run",
    "one-node-does-not-serve",
    "one-node-undecided",
    "poor-network",
    "too-few-answers",
    "clients-waited",
    "role-away",
    "fault-impossible",
    "not-started",
    "time-over",
    "outside-load",
    "anomaly-not-shown",
    "neighbours",
    "worker-died",
]
IDLE = "too few operations succeeded under its faults"
CLIENTS_WAITED = "most of its load never began, because clients waited for answers under its faults"
POOR_NETWORK = "it does not serve on the campaign's network, which is slow or loses frames throughout"
ROLE_AWAY = "too few operations succeeded, and its faults take a whole role away for most of the load"
UNDECIDED_ALONE = "a cluster of one node did not serve enough for a verdict"


class WholeCampaign(NamedTuple):
    """The rule may take every seed.  A campaign that the user has named still needs one run that counts."""

    def allows(self, left_out: int, judged: int, *, named: bool) -> bool:
        return True

    @property
    def words(self) -> str:
        return "every seed; but a named campaign needs one that counts"


class Half(NamedTuple):
    """The rule may take as many seeds as have counted.

    A campaign that was not named may have had only a few seeds, and may always lose `grace` of them by chance.
    """

    grace: int

    def allows(self, left_out: int, judged: int, *, named: bool) -> bool:
        return left_out <= max(judged, 0 if named else self.grace)

    @property
    def words(self) -> str:
        return f"half of the seeds, or {self.grace} if the campaign was not named"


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


class Rule(NamedTuple):
    name: RuleName
    when: str
    reason: str
    then: Literal["leave out the seed", "leave out the campaign", "repeat", "repeat alone"]
    limit: WholeCampaign | Half | Tries
    applies: Callable[[Attempt], str | None] | None = None
    """Returns the detail if the rule applies to a run.  It is None if the search itself sees the case."""
    cure: str = ""


def _one_node_does_not_serve(attempt: Attempt) -> str | None:
    if not single_node.is_trial(attempt.campaign, attempt.subject):
        return None
    return single_node.why_not_serving(attempt.result.evidence)


def _one_node_undecided(attempt: Attempt) -> str | None:
    if not single_node.is_trial(attempt.campaign, attempt.subject):
        return None
    verdict = attempt.result.verdict
    harness_failed = any(attempt.result.evidence.told("harness-failed"))
    return UNDECIDED_ALONE if verdict.validity == "unknown" and not harness_failed else None


def has_unclaimed_network(campaign: Campaign, plan: Plan, subject: Subject) -> bool:
    """Whether the campaign's network is very poor throughout.  A request that passes several services may time out."""
    if not campaign.is_bundled or campaign.fit.opening or subject.kind.contract:
        return False
    if campaign.network.loss >= HEAVY_LOSS:  # in the plan, such a loss may have become a fault that ends at the heal
        return True
    return any(links.latency_ms >= SLOW_MS for links in poor_links(plan.cluster))


def _poor_network(attempt: Attempt) -> str | None:
    is_poor = has_unclaimed_network(attempt.campaign, attempt.result.plan, attempt.subject)
    return POOR_NETWORK if is_poor and _is_idle(attempt.result.verdict) else None


def _too_few_answers(attempt: Attempt) -> str | None:
    if not _may_leave_no_quorum(attempt) or not _is_idle(attempt.result.verdict):
        return None
    failed = [op for op in attempt.result.evidence.operations if op.invoke.by_client and not op.ok]
    return f"{IDLE}; clients got {frequent_errors(failed)}" if failed else IDLE


def _may_leave_no_quorum(attempt: Attempt) -> bool:
    """Most fixed faults of bundled campaigns leave a majority time to serve.  3f + 1 nodes need more than that.

    After a partition without a majority, split votes can fill the time until the next fault.
    """
    subject, plan = attempt.subject, attempt.result.plan
    if attempt.campaign.is_swarm:
        return True
    if not attempt.campaign.is_bundled or not plan.faults:
        return False
    return subject.has_byzantine_quorums or (subject.needs_majority and splits_every_majority(plan))


def _is_idle(verdict: Verdict) -> bool:
    """Whether the run is unknown because too few operations succeeded.  `convergence` may follow from that."""
    if verdict.validity != "unknown":
        return False
    undecided = {result.checker: result.figures for result in verdict.results if result.validity == "unknown"}
    exposure = undecided.get("exposure", {})
    if exposure.get("too_few_answers") and exposure.get("writes") == 0 and "run" not in undecided:
        return True  # without any acknowledged write, the checkers of values are unknown, too
    undecided.pop("convergence", None)
    if not undecided:
        return False
    return all(checker == "progress" or figures.get("too_few_answers") for checker, figures in undecided.items())


def _clients_waited(attempt: Attempt) -> str | None:
    may_wait = attempt.campaign.is_bundled and attempt.result.plan.faults and not attempt.subject.kind.contract
    return CLIENTS_WAITED if may_wait and _only_waited(_doubts(attempt)) else None


def _only_waited(doubts: Sequence[CheckResult]) -> bool:
    """Whether the clients waited, and each other doubt is that they got too few answers, which follows from that."""
    others = [doubt for doubt in doubts if not doubt.figures.get("clients_waited")]
    if len(others) == len(doubts):
        return False
    return all(doubt.validity == "unknown" and doubt.figures.get("too_few_answers") for doubt in others)


def _role_away(attempt: Attempt) -> str | None:
    if not attempt.campaign.is_bundled or not _is_idle(attempt.result.verdict):
        return None
    return ROLE_AWAY if mostly_lacks_a_role(attempt.result.plan) else None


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
        "The subject's file does not ask for such a cluster.",
        "leave out the campaign",
        WholeCampaign(),
        _one_node_does_not_serve,
    ),
    Rule(
        "one-node-undecided",
        "the run of such a cluster is unknown",
        "A correct node may wait for a peer after its restart.",
        "leave out the seed",
        WholeCampaign(),
        _one_node_undecided,
    ),
    Rule(
        "poor-network",
        "the network of a bundled campaign is very slow or lossy throughout, and the nodes do not start on it, or "
        "the run is unknown only because too few operations succeeded",
        "Only the node contract promises service on such a network. Other subjects have their own time-outs.",
        "leave out the seed",
        WholeCampaign(),
        _poor_network,
        cure="if it shall serve there, raise the time-outs between its services",
    ),
    Rule(
        "too-few-answers",
        "a run is unknown only because too few operations succeeded: a swarm's, a bundled one of 3f + 1 nodes, or a "
        "bundled one whose partition takes a majority that the subject needs",
        "Such faults may leave a correct subject no time to serve.",
        "leave out the seed",
        Half(grace=3),
        _too_few_answers,
        cure="`knhk check-subject` finds an action that always fails, and measures the subject's round_s",
    ),
    Rule(
        "clients-waited",
        "the run of a bundled campaign is unknown only because its clients waited for most of the load",
        "Only the node contract promises answers under faults.",
        "leave out the seed",
        WholeCampaign(),
        _clients_waited,
        cure="let the client give up sooner, or raise round_s in the subject's file",
    ),
    Rule(
        "role-away",
        "the plan of a bundled campaign takes a whole role away for most of the load, and the run is unknown only "
        "because too few operations succeeded",
        "A front end cannot answer without its only database.",
        "leave out the seed",
        WholeCampaign(),
        _role_away,
    ),
    Rule(
        "fault-impossible",
        "the run of a bundled campaign is unknown only because the backend could not carry out its fault",
        "Only a run shows that, for example, native code writes the files of a simulated node.",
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
        cure="raise start_s in the subject's file",
    ),
    Rule(
        "time-over",
        "the time ended before the run came to its heal",
        "Up to the heal, a run that will fail takes no longer than one that will pass.",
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
        "They can make nodes late, but cannot make them give a wrong answer.",
        "repeat alone",
        Tries(TRIES + 1),
    ),
    Rule(
        "worker-died",
        "the process that ran the seed has died",
        "The system may have ended it. After the last try, the search is unknown.",
        "repeat",
        Tries(3),
    ),
)
RULES: dict[RuleName, Rule] = {rule.name: rule for rule in _RULES}
"""The first rule that applies to a run decides."""


def rule_for(attempt: Attempt) -> tuple[Rule, str] | None:
    """Return the rule that leaves this run out, with the detail.  None if its verdict counts."""
    for rule in _RULES:
        if rule.applies is not None and (detail := rule.applies(attempt)):
            return rule, detail
    return None


def tries_of(name: RuleName) -> int:
    limit = RULES[name].limit
    assert isinstance(limit, Tries)
    return limit.most
