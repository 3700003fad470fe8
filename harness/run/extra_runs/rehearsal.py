"""Tests the hooks with which the harness forges a subject's messages: `decode`, `sign` and `encode`.

To make a node Byzantine, the harness decodes a message of that node, changes it, signs it and encodes it again, all
with hooks that the user has written.  If a hook is wrong, peers discard each forged message unread, and the run passes
without having tested anything.  That run cannot reveal the mistake, because correct peers reject many forged messages
for good reasons.

So the harness makes a *rehearsal*: a run without faults in which every message of every node goes through the hooks,
with its content unchanged, until the final reads are over.  No node sends its original frames, so the cluster serves
and converges only if peers accept what the hooks produce.  This works for any protocol, also with signatures that
differ each time.

`execute` calls `why_lies_do_not_count` after a valid run with forged messages.  `knhk check-subject` makes a rehearsal,
too.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Protocol

import msgspec
from msgspec.structs import replace

from checkers.compose import traits_of
from checkers.evidence.evidence import Evidence
from checkers.exposure.lies import hook_errors
from checkers.traits import Property
from checkers.verdict import Verdict
from checkers.words import clip
from faults.kinds.liar import WAYS, Liar
from faults.lies.rehearsal import Findings
from faults.planned import At, PlannedFault
from harness.plan.limits import SECOND
from harness.plan.plan import Plan
from harness.subjects.subject import Subject

OPERATIONS_MAX = 40
"""A rehearsal sends at most this many operations from the start of the plan's load."""
FAILS_WITHOUT_FAULTS = (
    "no peer was seen to accept a message that sign has signed, because the subject fails even without faults"
)

_problem_by_subject: dict[Subject, str | None] = {}
"""A cache of each subject's result, so that a process rehearses a subject only once."""


class JudgedRun(Protocol):
    """The part of `harness.run.execution.Result` that is needed here.

    Importing that class would make an import cycle.
    """

    @property
    def evidence(self) -> Evidence: ...

    @property
    def verdict(self) -> Verdict: ...


def with_rehearsal(plan: Plan) -> Plan:
    """Return `plan` with one fault in place of its own: all nodes send their true messages through the hooks."""
    fault = Liar(nodes=tuple(range(plan.cluster.nodes)), seed=0, round_ns=1, rate=0, ways=WAYS, rehearsal=True)
    return replace(plan, faults=(PlannedFault(id="hooks", fault=fault, start=At(0), what=fault.describe("")),))


def why_lies_do_not_count(plan: Plan, subject: Subject, run: Callable[[Plan], JudgedRun]) -> str | None:
    """Rehearse with the start of the plan's load.

    Return what is wrong with the hooks, or None if peers accept their output.
    """
    if subject not in _problem_by_subject:
        short_plan = _short_plan_without_faults(plan)
        rehearsal = run(with_rehearsal(short_plan))
        problem = problem_of(rehearsal)
        if problem and _failure_in(rehearsal) and _failure_in(run(short_plan)):
            # The plan fails without the hooks, too.  Do not cache that: a rehearsal with another plan may succeed.
            return FAILS_WITHOUT_FAULTS
        _problem_by_subject[subject] = problem
    return _problem_by_subject[subject]


def _short_plan_without_faults(plan: Plan) -> Plan:
    """Return the start of the plan's load, without faults.

    Performance checks are left out, because hooks take time.
    """
    operations = plan.operations[:OPERATIONS_MAX]
    load_ns = min(plan.load_ns, max((op.at_ns for op in operations), default=0) + SECOND)
    checks = tuple(check for check in plan.checks if traits_of(check.name).judges is not Property.PERFORMANCE)
    return replace(plan, operations=operations, load_ns=load_ns, faults=(), checks=checks, quiet=None)


def problem_of(rehearsal: JudgedRun, harm: str = "") -> str | None:
    """Return one line that says which hook is wrong, or None if the rehearsal shows no problem.

    `harm` describes a failure that the caller has seen, and that the rehearsal's verdict may lack.
    """
    if errors := hook_errors(rehearsal.evidence):
        return errors[0]
    findings = findings_of(rehearsal)
    if harm := _failure_in(rehearsal) or harm:
        cause = f"sign changes {quote_kinds(findings.altered)}" if findings.altered else "encode does not undo decode"
        return f"{cause}, and peers do not accept them ({harm})"
    if findings.signed and not findings.has_sent_signature:
        signed = quote_kinds(findings.signed)
        return f"sign gives {signed} other signatures than the node does, and no peer has accepted one"
    most_kinds_are_signed = 2 * len(findings.with_signature) > len(findings.kinds)
    if most_kinds_are_signed and not findings.signed:
        return f"sign does not renew the signature in {quote_kinds(findings.with_signature)}, so peers accept no lie"
    return None


def findings_of(rehearsal: JudgedRun) -> Findings:
    """Return what the rehearsal has recorded about the hooks, such as the message kinds that `sign` changed."""
    proofs = (event.evidence for _, event in rehearsal.evidence.faults)
    encoded = next((proof["findings"] for proof in proofs if "findings" in proof), "{}")
    return msgspec.json.decode(str(encoded), type=Findings)


def _failure_in(run: JudgedRun) -> str:
    """Describe how the run failed: by its anomalies, or because no write succeeded.  Return "" if it did not fail."""
    anomalies = [f"{result.checker}/{anomaly.name}" for result in run.verdict.results for anomaly in result.anomalies]
    if anomalies:
        return ", ".join(dict.fromkeys(anomalies))
    requests = [op for op in (*run.evidence.operations, *run.evidence.recovery) if op.object and not op.final]
    writes = [op for op in requests if op.writes]
    return "" if any(op.ok for op in writes or requests) else "no write succeeds"


def quote_kinds(names: Iterable[str]) -> str:
    """Return the names of message kinds as a sorted list in quotes, cut to fit into one line."""
    return clip(", ".join(f'"{name}"' for name in sorted(names)), 160)
