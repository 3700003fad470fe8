"""Condenses a finished run into a `SeedResult`.

A run's `Result` has the whole history, which is too large to send from a worker process to the search loop.  So the
worker extracts here all that the loop and the summary need: the verdict, the lines that explain a failure, the faults
that took effect, and the figures.  `run_seed` is the main caller.
"""

from __future__ import annotations

from checkers.cost.traffic import PEER_MESSAGES
from checkers.evidence.evidence import Evidence
from checkers.exposure.calls import only_called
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
    """Return the `SeedResult` of a run.  `kept` is its directory in the store, and `tries` are its earlier attempts."""
    verdict = outcome.verdict
    anomalies = failing_anomalies(verdict)
    main_anomaly = next(iter(targets(anomalies, verdict)), "")
    hits = hits_on_subject(verdict)  # by fault, how often it had an effect on the subject
    kinds_by_fault = _kinds_by_fault(outcome)
    injected_kinds = {kind for kinds in kinds_by_fault.values() for kind in kinds}
    called = only_called(event for _, event in outcome.evidence.faults)
    effective = [fault for fault in kinds_by_fault if hits.get(fault) and fault not in called]
    effective_kinds = {kind for fault in effective for kind in kinds_by_fault[fault]}
    in_this_run = f", in {outcome.plan.campaign} seed {outcome.plan.seed}"
    lines: list[str] = []
    summary: list[str] = []
    if not outcome.as_expected:
        lines = _failure_lines(outcome, [*fitted_lines(outcome.plan.fitted), *verdict_lines(verdict)], kept)
        summary = _failure_lines(outcome, summary_lines(outcome.history, verdict), kept)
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
        situations=_situations_reached(verdict),
        kinds=sorted(effective_kinds),
        only_called={kinds_by_fault[fault][0]: words for fault, words in called.items() if kinds_by_fault.get(fault)},
        backend=outcome.history.header.backend,
        kinds_planned=sorted(injected_kinds),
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
        was_repeated=_had_identical_rerun(outcome),
        exceptions={error.cause: traceback_lines(error, run=in_this_run) for error in exceptions_of(outcome.history)},
    )


def anomaly_sentence(outcome: Result, name: str) -> str:
    """Return the checker's message about the anomaly `name`, shortened for the output.  Return "" if there is none."""
    anomaly = leading_anomaly(outcome.verdict, name) if name else None
    return clip(anomaly_text(outcome.history.header, anomaly.message), MESSAGE_SHOWN) if anomaly else ""


def restart_time(evidence: Evidence) -> float | None:
    """Return how many seconds killed nodes took from their restart to their first successful answer.

    A timed sweep leaves real nodes that much time after each kill in later plans.  Only the run's last fault is
    measured, because after an earlier kill, other faults may have kept the node from serving.  Return None if the last
    fault is no kill, or if none of its nodes answered.
    """
    fault_ends = [event for _, event in evidence.faults if event.stage == "lifted"]
    if not fault_ends:
        return None
    last_end = fault_ends[-1]
    fault = next((entry for entry in evidence.header.faults if entry.id == last_end.fault), None)
    if fault is None or fault.fault != "kill":
        return None
    restarted_ns = last_end.begun or last_end.t
    answers = (op for op in evidence.operations if op.ok and op.node in fault.nodes and op.start_ns >= restarted_ns)
    served_ns = min((op.end_ns for op in answers), default=None)
    return None if served_ns is None else (served_ns - restarted_ns) / SECOND


def _refusal(outcome: Result) -> str | None:
    """Return what the subject did that the backend does not support, if that has made the run unknown."""
    if outcome.verdict.validity != "unknown":
        return None
    failures = outcome.evidence.told("harness-failed")
    return next((failure.data["error"] for failure in failures if failure.data.get("cannot_follow")), None)


def _had_identical_rerun(outcome: Result) -> bool:
    """Return whether the plan was run a second time to check determinism, and gave the same trace."""
    return any(not event.data["difference"] for event in outcome.evidence.told("repeated"))


def _kinds_by_fault(outcome: Result) -> dict[str, tuple[str, ...]]:
    """Return the kinds of each fault that was injected, by the fault's id.  One fault can combine several kinds."""
    kinds = fault_kinds(outcome.plan)
    for event in outcome.history.events:
        if type(event) is not FaultEvent:
            continue
        if "skipped" in event.evidence:
            kinds.pop(event.fault, None)
        elif event.entry is not None and (outcome.plan.python_path or PLANNED_FAULT_KEY in event.evidence):
            # The plan does not list this fault.  A user's code or another fault has injected it during the run.
            kinds[event.fault] = tuple(map(kind_named, str(event.evidence["needs"]).split(",")))
    return kinds


def _situations_reached(verdict: Verdict) -> list[str]:
    """Return the rare situations that the run has reached.  A campaign can require that some seed reaches them."""
    return [name for result in verdict.results for name in result.figures.get("situations", [])]


def _peer_messages(verdict: Verdict) -> int | None:
    """Return the number of messages between nodes, or None if the backend has not counted them."""
    counts = (result.figures[PEER_MESSAGES] for result in verdict.results if PEER_MESSAGES in result.figures)
    return next(counts, None)


def _failure_lines(outcome: Result, details: list[str], directory: str | None) -> list[str]:
    """Return `details` between a headline and the run's directory."""
    lines = [outcome_line(outcome), *details]
    return [*lines, f"run: {directory}"] if directory else lines
