"""Finds out whether peers accept what a subject's hooks sign.  If not, they throw each lie away unread.

A run with lies cannot show that, because a correct peer refuses many lies for other reasons.  So a *rehearsal* is run
without faults.  In it, each node sends each message as its hooks have decoded it, signed it again and encoded it, until
the final reads are over.  No node is left that sends the true frames, so the nodes serve and converge only if they
accept the others.  That holds for each protocol, and also for signatures that differ each time.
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
NOT_SHOWN = "no peer was seen to accept a message that sign has signed, because the subject fails even without faults"

_problems: dict[Subject, str | None] = {}
"""The result of each subject's rehearsal.  A process needs only one."""


class JudgedRun(Protocol):
    """What a rehearsal reads from the result of `harness.run.execution`."""

    @property
    def evidence(self) -> Evidence: ...

    @property
    def verdict(self) -> Verdict: ...


def with_rehearsal(plan: Plan) -> Plan:
    liar = Liar(nodes=tuple(range(plan.cluster.nodes)), seed=0, round_ns=1, rate=0, ways=WAYS, rehearsal=True)
    return replace(plan, faults=(PlannedFault(id="hooks", fault=liar, start=At(0), what=liar.describe("")),))


def why_lies_do_not_count(plan: Plan, subject: Subject, run: Callable[[Plan], JudgedRun]) -> str | None:
    """Rehearse with the beginning of the plan's load.  Return None if peers accept what the hooks sign."""
    if subject not in _problems:
        calm = _calm_beginning(plan)
        rehearsal = run(with_rehearsal(calm))
        problem = problem_of(rehearsal)
        if problem and _harm_in(rehearsal) and _harm_in(run(calm)):  # another plan may still show it
            return NOT_SHOWN
        _problems[subject] = problem
    return _problems[subject]


def _calm_beginning(plan: Plan) -> Plan:
    """Calls of hooks may take time, so nothing judges speed."""
    operations = plan.operations[:OPERATIONS_MAX]
    load_ns = min(plan.load_ns, max((op.at_ns for op in operations), default=0) + SECOND)
    checks = tuple(check for check in plan.checks if traits_of(check.name).judges is not Property.PERFORMANCE)
    return replace(plan, operations=operations, load_ns=load_ns, faults=(), checks=checks, quiet=None)


def problem_of(rehearsal: JudgedRun, harm: str = "") -> str | None:
    """Return one line that names the wrong hook.  `harm` is what the caller has seen go wrong."""
    if errors := hook_errors(rehearsal.evidence):
        return errors[0]
    found = findings_of(rehearsal)
    if harm := _harm_in(rehearsal) or harm:
        cause = f"sign changes {quote_kinds(found.altered)}" if found.altered else "encode does not undo decode"
        return f"{cause}, and peers do not accept them ({harm})"
    if found.signed and not found.has_sent_signature:
        return (
            f"sign gives {quote_kinds(found.signed)} other signatures than the node does, and no peer has accepted one"
        )
    if not found.signed and 2 * len(found.with_signature) > len(found.kinds):
        return f"sign does not renew the signature in {quote_kinds(found.with_signature)}, so peers accept no lie"
    return None


def findings_of(rehearsal: JudgedRun) -> Findings:
    proofs = (event.evidence for _, event in rehearsal.evidence.faults)
    encoded = next((proof["findings"] for proof in proofs if "findings" in proof), "{}")
    return msgspec.json.decode(str(encoded), type=Findings)


def _harm_in(run: JudgedRun) -> str:
    anomalies = [f"{found.checker}/{anomaly.name}" for found in run.verdict.results for anomaly in found.anomalies]
    if anomalies:
        return ", ".join(dict.fromkeys(anomalies))
    requests = [op for op in (*run.evidence.operations, *run.evidence.recovery) if op.object and not op.final]
    writes = [op for op in requests if op.writes]
    return "" if any(op.ok for op in writes or requests) else "no write succeeds"


def quote_kinds(names: Iterable[str]) -> str:
    return clip(", ".join(f'"{name}"' for name in sorted(names)), 160)
