"""Latency: percentiles of the clients' waits stay within their budgets.

    `slow-answers`   a percentile of the latency is above its budget
    `slow-recovery`  after a fault or a burst, latency stayed above its budget for longer than `recovers_within_s`, or
                     the rate of served requests did not return

A request that was not served misses the budget, however quickly it ended.  A refusal that is the right answer, such as
that of a `cas` with an old value, counts as served.  Delays that the harness has caused do not count.

Unknown: too few requests for the percentile; the result depends on refusals that may be right answers, on requests
whose clients gave up within the budget, on the time in the clients' queues, or on times in which the harness stood
still or the machine had no idle CPU; the harness could not keep the rate; no fault was followed by enough load to
show a recovery.

Cannot see: whether the time was spent in the node or in its client library; in the simulator, the time of computing.

For maintainers: See `served` and `waits`.  The figures come from HDR histograms.  The decision counts the exact waits,
because a bucket's edge could lie on the other side of a budget.  Complexity: O(n log n) for n requests.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from math import sqrt
from typing import Any, NamedTuple

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.histograms import histogram_of
from checkers.evidence.spans import Span
from checkers.service.latency_budget import LatencyBudget as LatencyBudget
from checkers.service.latency_budget import Seconds, is_beyond_chance
from checkers.service.requests import MORE_LOAD, load_as_run
from checkers.service.unserved_words import commonest_error, not_served_words
from checkers.service.waits import Wait, all_waits, calm_times, window_of
from checkers.traits import Property, Traits
from checkers.verdict import Anomaly, CheckResult, Doubt, Note, Remark, not_tested, percentiles_ms, result
from checkers.words import counted

NAME = "latency"
SLOW_ANSWERS, SLOW_RECOVERY = "slow-answers", "slow-recovery"
EVENTS_SHOWN = 5
LATE_NS, LATE_SHARE_MAX = 20_000_000, 0.1
"""If the harness delayed more than this share of the requests by so much, the load was not the planned one."""
NORMAL_REQUESTS_MIN = 20
"""So many requests must follow the last slow ones, to show that latency is normal again."""
STARVED_SHARE_MAX = 0.25
"""If latency never became normal again, a machine that was full for less than this share does not explain that."""
RATE_SHARE_MIN = 0.9
"""After its time to recover, a subject must serve this share of what it served before the first fault."""
BY_CHANCE = "by_chance"
"""The figure of a budget that is missed, but not clearly.  More requests would tell."""
SLOW_NETWORK_MS = 5.0
ONLY_WAITS = "the simulator measures only waits, and not computing, so real nodes may be slower"

Finding = Anomaly | Doubt | str | None
"""A text is a reason for unknown, and None means that the budget was kept."""


class LatencyOptions(Options, frozen=True, kw_only=True):
    """Requests within `recovery_s` seconds after a fault still count as faulted.

    `claimed` says that the budgets are those of the subject's file.  A sweep tests these in many runs with faults, and
    chance would soon let one of them miss a percentile.  So such a run is invalid only if chance cannot explain the
    miss.
    """

    budgets: tuple[LatencyBudget, ...] = ()
    recovery_s: Seconds = 0.0
    claimed: bool = False

    def recovery_ns(self, budget: LatencyBudget) -> int:
        return int(max(self.recovery_s, budget.recovers_within_s or 0) * 1e9)


class _Judged(NamedTuple):
    finding: Finding
    words: str
    figures: dict[str, Any]


def check(evidence: Evidence, options: LatencyOptions) -> CheckResult:
    waits = sorted(all_waits(evidence), key=_due)
    findings: list[Finding] = [] if options.budgets else ["there is no budget to judge"]
    kept, figures = [], []
    enough_ns = load_as_run(evidence).enough_ns
    for budget in options.budgets:
        # The run has ended its load by these requests alone.  Later ones could still be in flight at that time.
        decided = [wait for wait in waits if enough_ns is None or _due(wait) + budget.max_ns < enough_ns]
        parts = _judge(evidence, options, budget, decided)
        findings += [part.finding for part in parts]
        kept += [part.words for part in parts if part.finding is None]
        figures.append({name: figure for part in parts for name, figure in part.figures.items()})
    anomalies = [found for found in findings if isinstance(found, Anomaly)]
    unknown = [found for found in findings if isinstance(found, str | Doubt)]
    own_delays = percentiles_ms("own_delay", [wait.own_delay_ns for wait in waits if wait.event is not None])
    notes = [*_about_quantiles(options.budgets), *_how_measured(evidence, waits, own_delays), *kept]
    return result(NAME, anomalies, unknown=unknown, notes=notes, figures={"budgets": figures, **own_delays})


def _about_quantiles(budgets: Iterable[LatencyBudget]) -> list[Remark]:
    """Warn of each percentile that may be meant as a quantile, such as 0.99 for 99."""
    return [
        not_tested(
            f"{budget.name} limits only the fastest {budget.percentile:g} % of the requests; "
            f"if you mean {100 * budget.percentile:g} %, write percentile = {100 * budget.percentile:g}"
        )
        for budget in budgets
        if budget.percentile <= 1
    ]


def histogram(waits: Iterable[Wait]) -> Any:
    """An `hdrh.histogram.HdrHistogram` of the time (ns) that the subject took for the waits."""
    return histogram_of(Counter(wait.least_ns for wait in waits))


def _judge(evidence: Evidence, options: LatencyOptions, budget: LatencyBudget, waits: list[Wait]) -> list[_Judged]:
    covered = list(filter(budget.covers, waits))
    calm = calm_times(evidence, recovery_ns=options.recovery_ns(budget))
    chosen = [wait for wait in covered if budget.window in ("all", window_of(wait, calm))]
    only_clearly = options.claimed and bool(evidence.faults)
    percentile = _percentile(evidence, budget, chosen, only_clearly=only_clearly)
    actions = sorted({wait.action for wait in waits})
    if budget.action not in ("", *actions):
        return [percentile._replace(finding=f"{budget.name}: no such request; the load has {', '.join(actions)}")]
    if budget.recovers_within_s is None or (options.claimed and not evidence.header.faults):
        return [percentile]
    quiet_times = calm_times(evidence)
    before_faults = [wait for wait in covered if wait.span.end < quiet_times[0].end and budget.counts(wait)]
    was_never_normal = budget.is_clearly_missed(sum(map(budget.is_slow, before_faults)), len(before_faults))
    if was_never_normal and percentile.finding is not None:
        return [percentile]
    recovery = _recovery(evidence, budget, covered, quiet_times[1:])
    if not isinstance(recovery.finding, Anomaly):
        recovery = _lost_rate(evidence, budget, covered, before_faults, quiet_times[1:]) or recovery
    if isinstance(recovery.finding, Anomaly | Doubt) and budget.window == "calm":  # these requests break the percentile
        return [recovery._replace(figures=percentile.figures | recovery.figures)]
    return [percentile, recovery]


def _percentile(evidence: Evidence, budget: LatencyBudget, chosen: list[Wait], *, only_clearly: bool) -> _Judged:
    waits = list(filter(budget.counts, chosen))
    given_up = sum(wait.service is None and wait.event is not None and not budget.counts(wait) for wait in chosen)
    words, figures = _measured(budget, waits)

    def misses(slow: int) -> bool:
        is_missed = budget.is_clearly_missed if only_clearly else budget.is_missed
        return is_missed(slow, len(waits) + given_up)

    slow = list(filter(budget.is_slow, waits))
    maybe_slow = list(filter(budget.may_be_slow, waits))
    by_chance = budget.is_missed(len(slow), len(waits)) and not budget.is_clearly_missed(len(slow), len(waits))
    if by_chance:
        figures[BY_CHANCE] = True
    finding: Finding
    if misses(len(slow)):
        excuses = _excuses(evidence, budget, slow)
        if misses(len(slow) - len(excuses)):
            data: dict[str, Any] = {"budget": budget.name, "slow": len(slow)}
            if by_chance:
                data[BY_CHANCE] = True
                words += _about_chance(evidence, len(slow))
            finding = Anomaly(SLOW_ANSWERS, words, _slowest(slow), data)
        else:
            finding = excuses[0].about(words)
    elif misses(len(maybe_slow)):
        finding = _why_undecided(budget, maybe_slow, words)
    elif len(waits) < budget.requests_needed:
        finding = f"{budget.name}: {len(waits)} requests, at least {budget.requests_needed} are needed"
    elif misses(len(maybe_slow) + given_up):
        finding = f"{words}; but the clients of {given_up} more requests gave up within the budget"
    else:
        finding = _missed_rate(budget, waits, words)
        if budget.is_missed(len(slow), len(waits)):
            words += f"; chance can explain {counted(len(slow), 'slow request')}"
    return _Judged(finding, words, figures)


def _measured(budget: LatencyBudget, waits: list[Wait]) -> tuple[str, dict[str, Any]]:
    """Requests that were not served are the slowest.  If the percentile is one of them, `ms` is that of the rest."""
    unserved = [wait for wait in waits if wait.is_unserved]
    timed = [wait for wait in waits if not wait.is_unserved]
    is_unserved = len(unserved) > budget.tail * len(waits)
    among_timed = budget.percentile if is_unserved else budget.percentile * len(waits) / max(len(timed), 1)
    ms = histogram(timed).get_value_at_percentile(min(among_timed, 100)) / 1e6
    figures: dict[str, Any] = {"budget": budget.name, "ms": ms, "requests": len(waits), "max_ms": budget.max_ms}
    measured = "has no answer" if is_unserved else f"is {ms:.1f} ms"
    words = f"{budget.name} {measured} in {len(waits)} requests, the budget is {budget.max_ms:g} ms"
    if unserved:
        figures["unserved"] = len(unserved)
    return words + not_served_words(waits), figures


def _about_chance(evidence: Evidence, slow: int) -> str:
    if any(evidence.told(MORE_LOAD)):
        return "; the miss is narrow, and has stayed in a longer load"
    return f"; chance can explain {counted(slow, 'slow request')}, and a longer load would tell"


def _lost_rate(
    evidence: Evidence, budget: LatencyBudget, waits: list[Wait], before_faults: list[Wait], after_faults: list[Span]
) -> _Judged | None:
    """A budget for the median allows half of the requests to fail.  A fault must still not cost so many for good."""
    assert budget.recovers_within_s is not None
    served_before = sum(wait.is_served for wait in before_faults)
    if served_before < NORMAL_REQUESTS_MIN:
        return None
    usual_share = served_before / len(before_faults)
    # The lower bound allows for the error of a share that few requests have shown.
    least_share = RATE_SHARE_MIN * usual_share - 3 * sqrt(usual_share * (1 - usual_share) / len(before_faults))
    for span in after_faults:
        recovered_ns = span.begin + int(budget.recovers_within_s * 1e9)
        after = [wait for wait in waits if recovered_ns <= _due(wait) and wait.span.end < span.end]
        lost = [wait for wait in after if not wait.is_served and budget.is_slow(wait)]
        if not is_beyond_chance(len(lost), len(after), 1 - least_share):
            continue
        words = (
            f"the rate did not return after {_cause(evidence, span)}: {1 - len(lost) / len(after):.0%} of the requests "
            f"were served after the limit of {budget.recovers_within_s:g} s, and {usual_share:.0%} before the faults"
        ) + not_served_words(after)
        if excuse := evidence.starvation(Span(recovered_ns, _due(after[-1])), share=STARVED_SHARE_MAX):
            return _Judged(excuse.about(words), words, {})
        data = {"budget": budget.name, "slow": len(lost)}
        return _Judged(Anomaly(SLOW_RECOVERY, words, _slowest(lost), data), words, {})
    return None


def _recovery(evidence: Evidence, budget: LatencyBudget, waits: list[Wait], after_faults: list[Span]) -> _Judged:
    """Judge each time between the end of a fault and the next fault.  The longest recovery stands for all."""
    assert budget.recovers_within_s is not None
    limit_ns = budget.recovers_within_s * 1e9
    limit = f"the limit is {budget.recovers_within_s:g} s"
    recoveries_ns = []
    undecided: Finding = None
    for span in after_faults:
        first, last = (bisect_left(waits, t, key=_due) for t in span)
        after = [wait for wait in waits[first:last] if wait.span.end < span.end and budget.counts(wait)]
        slow_beginning = budget.slow_beginning(after, budget.is_slow)
        longest = budget.slow_beginning(after, budget.may_be_slow)
        is_normal_again = len(after) - len(longest) >= NORMAL_REQUESTS_MIN
        lasted_ns = _lasted(span, slow_beginning)
        if lasted_ns > limit_ns:
            then = f"for {lasted_ns / 1e9:.1f} s" if is_normal_again else f"for all {lasted_ns / 1e9:.1f} s of load"
            words = f"{budget.measure} stayed above {budget.max_ms:g} ms {then} after {_cause(evidence, span)}; {limit}"
            words += not_served_words(slow_beginning)
            slow_time = Span(span.begin, span.begin + lasted_ns)
            if excuse := _excuse_for_recovery(evidence, slow_time, limit_ns, has_ended=is_normal_again):
                undecided = undecided or excuse.about(words)
                continue
            late = [wait for wait in slow_beginning if budget.is_slow(wait) and _lasted(span, [wait]) > limit_ns]
            anomaly = Anomaly(SLOW_RECOVERY, words, _slowest(late), {"budget": budget.name, "slow": len(late)})
            return _Judged(anomaly, words, {"recovery_s": lasted_ns / 1e9})
        if _lasted(span, longest) > limit_ns:
            words = f"{budget.measure} was late to recover after {_cause(evidence, span)}; {limit}"
            undecided = undecided or _why_undecided(budget, longest, words)
        elif is_normal_again:
            recoveries_ns.append(_lasted(span, longest))
    if not recoveries_ns:
        reason = f"{budget.name}: no fault was followed by enough load to show that latency is normal again; {limit}"
        return _Judged(undecided or reason, "", {})
    recovery_s = max(recoveries_ns) / 1e9
    words = f"{budget.measure} was normal again {recovery_s:.2f} s after the faults at the latest, {limit}"
    return _Judged(undecided, words, {"recovery_s": recovery_s})


def _excuse_for_recovery(evidence: Evidence, slow_time: Span, limit_ns: float, *, has_ended: bool) -> Doubt | None:
    """A full machine makes requests slow after the limit.  Before the limit, it keeps a backlog from shrinking."""
    after_limit = Span(slow_time.begin + int(limit_ns), slow_time.end)
    share = 1 - limit_ns / (slow_time.end - slow_time.begin) if has_ended else STARVED_SHARE_MAX
    return evidence.starvation(after_limit) or evidence.starvation(slow_time, share=share)


def _due(wait: Wait) -> int:
    return wait.span.begin


def _lasted(after_fault: Span, slow_beginning: Sequence[Wait]) -> int:
    return slow_beginning[-1].span.begin - after_fault.begin if slow_beginning else 0


def _cause(evidence: Evidence, after_fault: Span) -> str:
    """Name the fault that has ended last."""
    ended = next(event.fault for _, event in reversed(evidence.faults) if event.t <= after_fault.begin)
    kind = next((entry.fault for entry in evidence.header.faults if entry.id == ended), "fault")
    return f"the {'burst' if kind == 'burst' else 'fault'} that ended at {after_fault.begin / 1e9:.1f} s"


def _slowest(slow: list[Wait]) -> list[int]:
    slowest_first = sorted(slow, key=lambda wait: -wait.least_ns)
    return [wait.event for wait in slowest_first if wait.event is not None][:EVENTS_SHOWN]


def _excuses(evidence: Evidence, budget: LatencyBudget, slow: list[Wait]) -> list[Doubt]:
    """Return a doubt for each wait that would have been quick without the time in which no CPU was idle.

    A full machine also fills a node's queues, so it excuses a request that was not served in that time.
    """
    doubts = []
    for wait in slow:
        share = 0.5 if wait.is_unserved else 1 - budget.max_ns / wait.least_ns
        doubts.append(evidence.starvation(Span(wait.span.begin, max(wait.span.end, wait.span.begin + 1)), share=share))
    return list(filter(None, doubts))


def _why_undecided(budget: LatencyBudget, waits: Iterable[Wait], words: str) -> Doubt | str:
    """Explain the waits that may have missed the budget, although the subject may have done right."""
    doubtful = [wait for wait in waits if budget.may_be_slow(wait) and not budget.is_slow(wait)]
    refused = [wait for wait in doubtful if wait.is_doubtful]
    if 2 * len(refused) > len(doubtful):
        advice = Counter(wait.service.advice for wait in refused if wait.service).most_common(1)[0][0]
        return f"{words}; but {counted(len(refused), 'request')} failed with {commonest_error(refused)}, and {advice}"
    queued = [wait for wait in doubtful if wait.queued_ns > wait.stood_still_ns]
    if 2 * len(queued) < len(doubtful):
        return Doubt("outside", f"the harness itself stood still during {len(doubtful)} slow requests").about(words)
    longest_ms = max((wait.queued_ns for wait in queued), default=0) / 1e6
    waited = f"{len(queued)} requests waited up to {longest_ms:.0f} ms in their client's queue, behind quick answers"
    return f"{words}; but {waited}: give the workload more `clients`"


def _missed_rate(budget: LatencyBudget, waits: list[Wait], words: str) -> Doubt | None:
    late = sum(wait.own_delay_ns > max(LATE_NS, budget.max_ns) for wait in waits)
    if late <= LATE_SHARE_MAX * len(waits):
        return None
    return Doubt("outside", f"the harness itself was late with {late} of them, and did not keep the rate").about(words)


def _how_measured(evidence: Evidence, waits: list[Wait], own_delays: dict[str, float]) -> Iterator[Note]:
    if remark := _unused_network(evidence, waits):
        yield remark
    if evidence.header.backend == "sim":
        yield not_tested(ONLY_WAITS)
    elif own_delays.get("own_delay_max_ms"):
        p99_ms, max_ms = own_delays["own_delay_p99_ms"], own_delays["own_delay_max_ms"]
        yield f"the harness's own delays do not count: {p99_ms:.1f} ms (p99), {max_ms:.1f} ms (greatest)"
    if omitted := sum(wait.omitted for wait in waits):
        yield f"a closed load waits for each answer; to correct that omission, {omitted} requests were added"


def _unused_network(evidence: Evidence, waits: list[Wait]) -> Remark | None:
    """The header has the greatest latency, with a jitter that may be as large as the mean."""
    latency_ms = evidence.header.network.latency_ms
    answered = [wait for wait in waits if wait.ending == "ok"]
    if latency_ms < SLOW_NETWORK_MS or not answered or any(wait.ns >= latency_ms * 1e6 / 2 for wait in answered):
        return None
    return not_tested(
        f"no answer waited for the network's {latency_ms:.0f} ms: "
        "the network lies between the nodes, and not between a client and its node"
    )


CHECKER = Checker(
    name=NAME,
    check=check,
    anomalies=(SLOW_ANSWERS, SLOW_RECOVERY),
    options=LatencyOptions,
    usual=lambda run: False,
    traits=Traits(judges=Property.PERFORMANCE, needs_whole_load=True),
)
