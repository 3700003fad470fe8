"""Progress: the clients got enough done for the faults to test something.

This checker is never invalid, because a correct system may refuse under faults.  It is unknown if one of these is true:

    - Nothing succeeded during or between the required faults.  This does not apply to a single fault, or to faults that
      stop every node, if the subject serves again before the load ends.
    - Nothing succeeded for half of the load, and half of the required faults began and ended in that time.
    - An action never succeeded, and contention does not explain that: it kept raising an exception that no other action
      raised, or it was tried ten times.  A `cas`, or an action of a user's workload, may be refused throughout one run,
      but not throughout a sweep.
    - Before the first fault, a fifth of all requests, or of those with one action, ended in exceptions or timeouts.
      This needs at least ten such requests.  Errors of a node that is still starting do not count.
    - Most planned operations never began, because their clients were still waiting.

Cannot see: a stall of the writes while reads go on (see `availability`).

For maintainers: Complexity: O(n log n) for n operations.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import groupby
from typing import NamedTuple

from checkers.checker import Checker, Options
from checkers.evidence.evidence import Evidence
from checkers.evidence.operations import Operation
from checkers.evidence.serving import exception_of, is_refusal
from checkers.evidence.spans import Span
from checkers.service.calm_errors import calm_requests, plan_allows_errors, too_many_errors
from checkers.service.errors import frequent_errors
from checkers.service.requests import Requests
from checkers.verdict import CheckResult, Reason, result, with_remedy, words_of
from checkers.words import counted

NAME = "progress"
TRIES, RAISES = 10, 3
FOR_STALLS = (
    "if the system needs longer to recover from a fault, set round_s in the subject file to these seconds, "
    "or leave more time between the faults of your campaign. If it never recovers, read its log"
)
FOR_FAILING_ACTIONS = "fix the cause of the error that the clients got; `knhk check-subject` tries each action alone"


class _Fault(NamedTuple):
    span: Span
    stops_all: bool


def check(evidence: Evidence, options: Options) -> CheckResult:
    """Unknown if there is any reason, else valid."""
    requests = Requests.of(evidence)
    load = Span(0, next((phase.t for _, phase in evidence.phases if phase.phase == "heal"), evidence.end))
    stalls = [with_remedy(stall, FOR_STALLS) for stall in _stalls(requests.ended, _faults(evidence), load)]
    slow: list[Reason] = list(stalls)
    begun, never = len(requests.ended) + len(requests.flying), len(requests.never_begun)
    if never > begun:
        unanswered = [op for op in requests.ended if not op.ok and not is_refusal(op)]
        hint = f"clients got {frequent_errors(unanswered)}" if unanswered else "lower the rate, or add clients"
        slow.append(
            f"{never} of {never + begun} planned operations never began, because their clients still waited; {hint}"
        )
    busy = evidence.starvation(load)
    unknown = [busy.about(words_of(reason)) if busy else reason for reason in slow]
    failing = [with_remedy(reason, FOR_FAILING_ACTIONS) for reason in _never_succeeded(evidence)]
    figures = {}
    errors, notes = list(too_many_errors(calm_requests(evidence))), []
    if plan_allows_errors(evidence.header):
        errors, notes = [], [f"a new run would be unknown: {reason}" for reason in errors]
    if errors:
        figures["calm_errors"] = True
        unknown = [*(busy.about(reason) if busy else reason for reason in errors), *unknown]
    if never > begun and not stalls and not failing and not errors:
        figures["clients_waited"] = True
    return result(NAME, [], unknown=[*failing, *unknown], notes=notes, figures=figures)


def _faults(evidence: Evidence) -> list[_Fault]:
    """The required faults that were in force, by their beginnings."""
    entries = {entry.id: entry for entry in evidence.header.faults if entry.required}
    begun: dict[str, int] = {}
    faults = []
    for _, event in evidence.outages:
        if event.stage == "injected":
            begun[event.fault] = event.t
        elif event.stage == "lifted" and event.fault in begun and (entry := entries.get(event.fault)):
            stops = entry.effects.stops or entry.effects.kills
            stops_all = stops and set(entry.nodes) >= set(evidence.header.core)
            faults.append(_Fault(Span(begun.pop(event.fault), event.t), stops_all))
    return sorted(faults)


def _stalls(operations: list[Operation], faults: list[_Fault], load: Span) -> Iterator[str]:
    """Yield a message for a stall in which the faults tested nothing."""
    judged = [fault.span for fault in faults if not fault.stops_all]
    if not judged:
        return
    first, last = judged[0], max(span.end for span in judged)
    later = [op for op in operations if op.start_ns > first.begin]
    meanwhile = [op for op in later if op.end_ns < last]
    several = any(span.begin >= first.end for span in judged)
    lasting = (load.end - last) * 4 >= load.end and not any(op.ok for op in later)
    if len(meanwhile) >= RAISES and not any(op.ok for op in meanwhile) and (several or lasting):
        yield f"nothing succeeded during or between the faults; clients got {frequent_errors(meanwhile)}"
        return
    for ok, group in groupby(operations, key=lambda op: op.ok):
        failed = [] if ok else list(group)
        if failed and (stall := failed[-1].end_ns - failed[0].end_ns) * 2 >= load.end:
            covered = sum(failed[0].end_ns <= span.begin and span.end <= failed[-1].end_ns for span in judged)
            if covered > 1 and covered * 2 >= len(judged):
                yield (
                    f"nothing succeeded for {stall / 1e9:.1f} s, which covered {covered} of "
                    f"{counted(len(judged), 'fault')}; clients got {frequent_errors(failed)}"
                )


def _never_succeeded(evidence: Evidence) -> Iterator[str]:
    entries = {entry.name: entry for entry in evidence.header.objects}
    actions: dict[tuple[str, str, bool], list[Operation]] = {}
    for op in evidence.operations:
        if op.invoke.by_client and (entry := entries.get(op.object)):
            actions.setdefault((entry.type, op.action, ":" in entry.workload), []).append(op)
    for (type, action, is_users), tries in actions.items():
        if any(op.ok for op in tries):
            continue
        others = {exception_of(op) for ops in actions.values() if ops is not tries for op in ops if not op.ok}
        raised = Counter(name for op in tries if (name := exception_of(op)) and name not in others)
        may_refuse = is_users or action == "cas" or (type == "log" and action in ("delete", "compact"))
        contended = may_refuse and any(map(is_refusal, tries))
        if raised.total() >= min(RAISES, len(tries)) or (len(tries) >= TRIES and not contended):
            said = f"{type}: no {action} succeeded in {counted(len(tries), 'request')}"
            yield f"{said}; clients got {frequent_errors(tries)}"


CHECKER = Checker(name=NAME, check=check, usual=lambda run: bool(run.types))
