"""Condenses a finished run into a `SeedResult`."""

from __future__ import annotations

from checkers.cost.traffic import PEER_MESSAGES
from checkers.evidence.evidence import Evidence
from checkers.exposure.ignored_keys import ignored_keys_notes
from checkers.exposure.snapshots import snapshot_was_sent
from checkers.exposure.spared_files import spared_files
from checkers.history import FaultEvent
from checkers.service.assertions import sometimes_of
from checkers.verdict import Verdict
from checkers.words import clip
from harness.backends.support import kind_named
from harness.explain.maelstrom_words import anomaly_text
from harness.explain.program_log import exceptions_of, traceback_lines
from harness.explain.render import causes, failing_anomalies, fitted_lines, outcome_line, verdict_lines
from harness.explain.schedule import targets
from harness.explain.summary import hits_on_subject, summary_lines
from harness.explain.untested import untested, untested_actions
from harness.fit.fit import fault_kinds
from harness.outcome.extent import extent_of
from harness.outcome.oddities import oddities_of
from harness.outcome.partial_faults import talking_roles
from harness.outcome.protocols import protocol_use_of
from harness.outcome.seed_result import SeedResult, Try
from harness.plan.limits import SECOND
from harness.run.execution import Result
from harness.run.faults.nemesis import PLANNED_FAULT_KEY
from harness.run.records.figures import load_figures, main_figures, transport_of, unmet_checks
from harness.run.records.latencies import encoded_latencies
from harness.search.failures.signature import crash_places
from harness.shrink.smallest import MESSAGE_SHOWN
from harness.shrink.target import leading_anomaly


def seed_result(outcome: Result, kept: str | None, tries: list[Try]) -> SeedResult:
    verdict = outcome.verdict
    anomalies = failing_anomalies(verdict)
    hits = hits_on_subject(verdict)
    effective_kinds = {kind for fault, kinds in _kinds(outcome).items() if hits.get(fault) for kind in kinds}
    in_this_run = f", in {outcome.plan.campaign} seed {outcome.plan.seed}"
    lines: list[str] = []
    summary: list[str] = []
    if not outcome.as_expected:
        lines = _explain(outcome, [*fitted_lines(outcome.plan.fitted), *verdict_lines(verdict)], kept)
        summary = _explain(outcome, summary_lines(outcome.history, verdict), kept)
    main_anomaly = next(iter(targets(anomalies, verdict)), "")
    return SeedResult(
        seed=outcome.plan.seed,
        validity=verdict.validity,
        as_expected=outcome.as_expected,
        anomalies=anomalies,
        main_anomaly=main_anomaly,
        sentence=anomaly_sentence(outcome, main_anomaly),
        has_crash_place=bool(crash_places(verdict)),
        virtual_s=outcome.virtual_s,
        wall_s=outcome.wall_s,
        work_s=outcome.work_s,
        trace_hash=outcome.trace_hash,
        lines=lines,
        summary=summary,
        kept=kept,
        faults=(sum(count > 0 for count in hits.values()), len(hits)),
        figures=main_figures(verdict) | load_figures(outcome.evidence),
        latencies=encoded_latencies(outcome.evidence),
        unmet=unmet_checks(verdict, outcome.plan.expect),
        transport=transport_of(outcome.plan, outcome.history.header.backend, outcome.history.header.subject),
        situations=_situations(verdict),
        kinds=sorted(effective_kinds),
        kinds_planned=sorted({kind for kinds in _kinds(outcome).values() for kind in kinds}),
        fitted=outcome.plan.fitted,
        retried=tries,
        causes=causes(verdict),
        untested=untested(verdict),
        untested_actions=untested_actions(verdict),
        sometimes=sometimes_of(verdict),
        peer_messages=_peer_messages(verdict),
        oddities=oddities_of(outcome.evidence, verdict),
        protocols=protocol_use_of(outcome.evidence, has_verdict=verdict.validity != "unknown"),
        spared_files=spared_files(outcome.evidence),
        ignored_keys=ignored_keys_notes(outcome.history.header),
        snapshot_sent=snapshot_was_sent(outcome.evidence),
        refusal=_refusal(outcome),
        extent=extent_of(outcome.evidence),
        talking_roles=talking_roles(outcome.plan, outcome.evidence),
        was_repeated=any(not event.data["difference"] for event in outcome.evidence.told("repeated")),
        exceptions={found.cause: traceback_lines(found, run=in_this_run) for found in exceptions_of(outcome.history)},
    )


def anomaly_sentence(outcome: Result, name: str) -> str:
    anomaly = leading_anomaly(outcome.verdict, name) if name else None
    return clip(anomaly_text(outcome.history.header, anomaly.message), MESSAGE_SHOWN) if anomaly else ""


def _refusal(outcome: Result) -> str | None:
    if outcome.verdict.validity != "unknown":
        return None
    failures = outcome.evidence.told("harness-failed")
    return next((failure.data["error"] for failure in failures if failure.data.get("cannot_follow")), None)


def _kinds(outcome: Result) -> dict[str, tuple[str, ...]]:
    """Return the kinds of each fault that was carried out, also of those that another fault has injected."""
    kinds = fault_kinds(outcome.plan)
    for event in outcome.history.events:
        if type(event) is not FaultEvent:
            continue
        if "skipped" in event.evidence:
            kinds.pop(event.fault, None)
        elif event.entry is not None and (outcome.plan.python_path or PLANNED_FAULT_KEY in event.evidence):
            kinds[event.fault] = tuple(map(kind_named, str(event.evidence["needs"]).split(",")))
    return kinds


def _situations(verdict: Verdict) -> list[str]:
    return [name for result in verdict.results for name in result.figures.get("situations", [])]


def _peer_messages(verdict: Verdict) -> int | None:
    counts = (result.figures[PEER_MESSAGES] for result in verdict.results if PEER_MESSAGES in result.figures)
    return next(counts, None)


def _explain(outcome: Result, verdict: list[str], kept: str | None) -> list[str]:
    lines = [outcome_line(outcome), *verdict]
    return [*lines, f"run: {kept}"] if kept else lines


def restart_time(evidence: Evidence) -> float | None:
    """Return the seconds from the end of the run's last fault until one of the nodes that it killed served again.

    Return None if that fault is no kill, or if no such node served.  After an earlier kill, other faults may be what
    kept the node from serving.
    """
    lifted = [event for _, event in evidence.faults if event.stage == "lifted"]
    if not lifted:
        return None
    last = lifted[-1]
    entry = next((entry for entry in evidence.header.faults if entry.id == last.fault), None)
    if entry is None or entry.fault != "kill":
        return None
    restarted_ns = last.begun or last.t
    answers = (op for op in evidence.operations if op.ok and op.node in entry.nodes and op.start_ns >= restarted_ns)
    served_ns = min((op.end_ns for op in answers), default=None)
    return None if served_ns is None else (served_ns - restarted_ns) / SECOND
