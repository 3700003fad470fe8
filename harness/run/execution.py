"""Runs a plan, judges its history, and compares the verdict with the expected one."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path

import msgspec

from checkers.checker import Checker
from checkers.compose import check
from checkers.evidence.evidence import Evidence
from checkers.exposure.ignored_keys import ignored_keys_notes
from checkers.exposure.lies import HOOK_FAILED, LIED
from checkers.history import History, HistoryWriter, NodeEvent
from checkers.names import names_in
from checkers.service.restarts import start_advice
from checkers.surrogates import storable
from checkers.verdict import Verdict
from faults.kinds.custom import Custom
from harness.backends.backend import Drift
from harness.backends.registry import BACKENDS
from harness.backends.simulator.backend import SimulatorBackend
from harness.backends.simulator.forked.proxy import ForkedBackend
from harness.backends.support import possible
from harness.fit.runnable.abilities import skipped_faults, without_skipped
from harness.fit.runnable.obstacles import fault_obstacles
from harness.plan.campaign import Expect
from harness.plan.custom import checkers_named, fault_of, workload_of
from harness.plan.observation import observation_named
from harness.plan.plan import Plan, liar_seats
from harness.run.extra_runs.control_run import needs_control_run, record_control_run
from harness.run.extra_runs.determinism import (
    RERUN_EVERY,
    SparesDiffer,
    blame_spares,
    check_spares,
    difference_of_second_run,
)
from harness.run.extra_runs.failed_start import record_failed_start, seed_that_starts
from harness.run.extra_runs.rehearsal import why_lies_do_not_count
from harness.run.faults.nemesis import FaultObstacles
from harness.run.forked import run_plan
from harness.run.programs.command_advice import command_advice
from harness.run.records.counted_work import charged_run, work_of
from harness.run.records.header import header_for
from harness.run.records.histograms import latency_log
from harness.run.records.log import log_lines
from harness.run.records.recorder import HistoryFull, Recorder
from harness.run.records.store import RETRY_MESSAGES, Retried, RetryReason, RunDirectory
from harness.subjects.sans_io.shared_state import SHARED_STATE, changed_variables
from harness.subjects.subject import REFERENCE, Subject, class_of
from harness.support.activity import doing, working_on
from harness.support.errors import BadInput, CannotFollow, FailedStart, HostError, NotReady, RunBroken
from harness.support.named import search_in
from harness.support.output import say


@dataclass(frozen=True)
class Result:
    """The result of one run.

    `wall_s` is real time, and `virtual_s` is the time on the run's own clock.  `unstored` says what could not be
    stored.  It is None if everything was stored.
    """

    plan: Plan
    history: History
    verdict: Verdict
    trace_hash: str | None
    wall_s: float
    virtual_s: float
    drift: Drift | None = None
    unstored: str | None = None
    path: Path | None = None
    """The directory of the run, if it is stored."""
    work_s: float = 0.0
    """Its work seconds (`counted_work`).  On real nodes, that is its real time."""

    def __repr__(self) -> str:
        return f"<{self.plan.campaign} seed {self.plan.seed}: {self.verdict.validity}, stored in {self.path}>"

    @cached_property
    def evidence(self) -> Evidence:
        """The history as checkers get it."""
        return Evidence(self.history)

    @property
    def as_expected(self) -> bool:
        """Whether the verdict is the one that the campaign expects."""
        return meets(self.plan.expect, self.verdict)


def meets(expect: Expect, verdict: Verdict) -> bool:
    """Return whether `verdict` has the expected validity, all expected anomalies, and otherwise only possible ones.

    A checker with an unknown result fails the expectation, even if all expected anomalies were found.
    """
    found = {anomaly.name for result in verdict.results for anomaly in result.anomalies}
    unknown = any(result.validity == "unknown" for result in verdict.results)
    fits = {*expect.anomalies} <= found <= expect.allowed
    return verdict.validity == expect.validity and fits and not unknown


TRIES = 3
"""A run on real nodes is tried at most this many times."""


def retry_reason(outcome: Result) -> RetryReason | None:
    """Return why another try on real nodes may decide what this one did not; None if this try stands."""
    validity = outcome.verdict.validity
    if validity == "unknown" and outcome.verdict.load == "outside":
        return "outside-load"
    if validity == "valid" and outcome.plan.expect.validity == "invalid":
        return "anomaly-not-shown"
    return None


def until_decided(
    run: Callable[[], Result], retried: Callable[[Retried], None] | None = None, tries: range = range(1, TRIES + 1)
) -> Result:
    """Call `run`, which uses real nodes, until there is no `retry_reason`, but at most once for each of `tries`.

    `retried` is told of each try that another one follows.
    """
    outcome = run()
    for number in tries[:-1]:
        reason = retry_reason(outcome)
        if reason is None:
            break
        if retried is not None:
            retried(Retried(number, reason))
        say(f"{outcome.plan.campaign}: try {number}: {RETRY_MESSAGES[reason]}; running it again", file=sys.stderr)
        outcome = run()
    return outcome


def store_outcome(outcome: Result, directory: RunDirectory) -> None:
    """Store a run from memory.  Running it again would lose the failure of a subject that is not deterministic."""
    directory.write_plan(outcome.plan)
    unwritten = None
    if (stream := directory.open_history()) is not None:
        try:
            with stream:
                writer = HistoryWriter(stream)
                writer.header(outcome.history.header)
                for event in outcome.history.events:
                    writer.append(event)
        except OSError as error:
            unwritten = error.strerror or str(error)
    directory.write_histogram_logs(observation_named(outcome.plan.adapter).logs(outcome.history.events))
    directory.write_latency_log(latency_log(outcome.history))
    directory.write_log(log_lines(outcome.history))
    directory.write_trace_hash(outcome.verdict, outcome.trace_hash)
    directory.finish(outcome.verdict, outcome.drift, unwritten)


def execute(
    plan: Plan,
    *,
    backend: str = "sim",
    subject: Subject = REFERENCE,
    directory: RunDirectory | None = None,
    progress: Callable[[float], None] | None = None,
    record_messages: bool = True,
    repeat: bool = True,
    sampled: bool = True,
    spin_s: float | None = None,
    begun: Callable[[History], None] | None = None,
    healed: Callable[[], None] | None = None,
) -> Result:
    """Run `plan` and judge it.  With a `directory`, store the plan, the history, the verdict and the nodes' files
    there.  With `record_messages`, an invalid simulated run also keeps the messages between its nodes.  With
    `repeat`, a simulated program runs twice for a failure.  If `sampled`, an asyncio program also does for some seeds.
    With `spin_s`, its hang is assumed after so much CPU time.  That is a guess for a search, and no verdict.

    The caller must check `plan_obstacles` first.  Faults that the backend cannot do are skipped, as the history says.
    `progress` is called each second with the share of the load that is over.  A file that cannot be stored does not
    change the verdict.  Raises BadInput if the nodes cannot be started, or if the run has too many events.  But a
    simulated start that fails only for some seeds makes the run invalid (`failed_start`).
    `begun` gets the history before its first event, so the caller has it even if the run is interrupted.  `healed` is
    called when the faults are lifted.
    """
    once = partial(
        _execute, plan, backend, subject, directory, progress, record_messages, repeat, sampled, spin_s, begun, healed
    )
    with working_on(f"{plan.campaign} on {backend}"), charged_run() as charge:
        try:
            result = once()
        except SparesDiffer:
            result = once()
        charge.work_s = result.work_s
    return result


def _execute(
    plan: Plan,
    backend: str,
    subject: Subject,
    directory: RunDirectory | None,
    progress: Callable[[float], None] | None,
    record_messages: bool,
    repeat: bool,
    sampled: bool,
    spin_s: float | None,
    begun: Callable[[History], None] | None,
    healed: Callable[[], None] | None,
) -> Result:
    started = time.perf_counter()
    kind = BACKENDS[backend]
    custom = import_code(plan, subject)
    skips = skipped_faults(plan, backend, subject)
    runnable = without_skipped(plan, skips)
    obstacles_to = partial(fault_obstacles, plan, backend, subject)
    with doing("preparing the nodes"):
        cluster = kind.make(runnable, subject, directory.nodes() if directory is not None else None)
    if isinstance(cluster, ForkedBackend):
        cluster.spin_s = spin_s
    messages = None
    if record_messages and directory is not None and isinstance(cluster, SimulatorBackend | ForkedBackend):
        messages = cluster.record_messages()
    header = header_for(plan, cluster, possible(kind.support(plan, subject)), msgspec.to_builtins(plan), subject)
    stream = None
    if directory is not None:
        directory.write_plan(plan)
        stream = directory.open_history()
    try:
        recorder = Recorder(header, stream, healed)
        if begun is not None:
            begun(recorder.history)
        for planned, reason in skips:
            recorder.fault(planned.id, "skipped", 0, {}, reason)
        is_broken = False
        try:
            run_plan(runnable, cluster, recorder, progress=progress, obstacles_to=obstacles_to)
        except RunBroken as error:
            blame_spares(cluster)
            why = names_in(header).in_error(str(error))
            recorder.broken(why, cluster.now(), cannot_follow=isinstance(error, CannotFollow))
            is_broken = True
        except FailedStart as failure:
            blame_spares(cluster)
            seed = seed_that_starts(failure, runnable, subject, lambda other: kind.make(other, subject, None))
            if seed is None:
                raise
            record_failed_start(recorder, failure, seed)
        recorder.flush()
        with doing("judging the history"):
            verdict = check(recorder.history, custom=custom)
        run_control = partial(_evidence_of, backend=backend, subject=subject)
        if needs_control_run(plan, verdict) and record_control_run(plan, recorder, cluster.now(), run_control):
            verdict = check(recorder.history, custom=custom)
        if verdict.validity != "valid" and isinstance(cluster, SimulatorBackend) and subject.simulated().kind.hosted:
            _record_shared_state(subject, cluster.now(), recorder)
        if isinstance(cluster, ForkedBackend):
            has_failed = verdict.validity != "valid"
            was_repeated = spin_s is None and check_spares(cluster, header, obstacles_to, failed=repeat and has_failed)
            if repeat and not is_broken and _needs_second_run(cluster, subject, verdict, sampled=sampled):
                _record_second_run(cluster, recorder, obstacles_to, was_repeated=was_repeated)
                verdict = check(recorder.history, custom=custom)
        if verdict.validity == "valid" and _record_useless_lies(plan, subject, cluster.now(), recorder):
            verdict = check(recorder.history, custom=custom)
    except HistoryFull as error:
        raise BadInput(plan.campaign, "", str(error)) from None
    except HostError as error:
        blame_spares(cluster)
        if directory is not None:
            recorder.flush()
            directory.write_log(log_lines(recorder.history))
        choices = "".join(f"with {setting.words}: " for setting in plan.settings if not setting.is_usual)
        error.args = (choices + names_in(header).in_error(str(error)),)
        if isinstance(error, NotReady) and (advice := start_advice(header, error.ended_node)):
            error.add_note(advice)
        for note in ignored_keys_notes(header):  # there is no verdict, and such a key may be the cause
            error.add_note(note)
        for note in command_advice(subject, plan.cluster.nodes, error):
            error.add_note(note)
        raise error.as_bad_input(plan.campaign, backend) from None
    finally:
        if stream is not None:
            with suppress(OSError):  # the recorder has already reported this error
                stream.close()
    unstored = path = None
    if directory is not None:
        directory.write_histogram_logs(observation_named(plan.adapter).logs(recorder.history.events))
        if messages is not None and verdict.validity == "invalid":  # only such a run has a sequence diagram
            directory.write_messages(storable(messages))
        directory.write_latency_log(latency_log(recorder.history))
        directory.write_log(log_lines(recorder.history))
        directory.write_trace_hash(verdict, cluster.trace_hash())
        directory.finish(verdict, cluster.drift(), recorder.unwritten)
        unstored, path = directory.unstored, directory.path
    work_s = wall_s = time.perf_counter() - started
    if isinstance(cluster, SimulatorBackend | ForkedBackend):
        work_s = work_of(cluster.work_done(), recorder.history, verdict, spin_s=spin_s)
    return Result(
        plan=plan,
        history=recorder.history,
        verdict=verdict,
        trace_hash=cluster.trace_hash() or None,  # a forked run that broke has none
        wall_s=wall_s,
        virtual_s=cluster.now() / 1e9,
        drift=cluster.drift(),
        unstored=unstored,
        path=path,
        work_s=work_s,
    )


def _evidence_of(plan: Plan, *, backend: str, subject: Subject) -> Evidence:
    return execute(plan, backend=backend, subject=subject, repeat=False).evidence


def _needs_second_run(cluster: ForkedBackend, subject: Subject, verdict: Verdict, *, sampled: bool) -> bool:
    if not subject.deterministic or not cluster.trace.entries:
        return False
    if not cluster.must_repeat:
        return verdict.validity == "invalid"
    return verdict.validity != "valid" or (sampled and cluster.plan.seed % RERUN_EVERY == 0)


def _record_second_run(
    cluster: ForkedBackend, recorder: Recorder, obstacles_to: FaultObstacles, *, was_repeated: bool
) -> None:
    """Record whether a second run has the same trace.  If `check_spares` has repeated the run, that is known."""
    difference = ""
    if not was_repeated:
        difference = difference_of_second_run(cluster, cluster.second_run(), recorder.history.header, obstacles_to)
    if difference:
        blame_spares(cluster)
    data: dict[str, object] = {"difference": difference}
    if not cluster.must_repeat:
        data["may_differ"] = True
    recorder.node(0, "repeated", cluster.now(), cluster.now(), 0, data)
    recorder.flush()


def _record_shared_state(subject: Subject, now: int, recorder: Recorder) -> None:
    """Record the variables of a class that its simulated nodes have changed, and thus shared."""
    if names := changed_variables(class_of(subject)):
        recorder.node(0, SHARED_STATE, now, now, 0, {"names": names})
        recorder.flush()


def _record_useless_lies(plan: Plan, subject: Subject, now: int, recorder: Recorder) -> bool:
    """Record it as an error in a hook if nodes have lied, and peers accept nothing that the hooks sign."""
    events = recorder.history.events if liar_seats(plan.faults) else ()
    liar = next((event.node for event in events if type(event) is NodeEvent and event.name == LIED), None)
    if liar is None:
        return False
    with doing("trying the hooks"):
        problem = why_lies_do_not_count(plan, subject, partial(execute, subject=subject, repeat=False))
    if problem is None:
        return False
    recorder.node(liar, HOOK_FAILED, now, now, 0, {"error": problem})
    recorder.flush()
    return True


def import_code(plan: Plan, subject: Subject) -> dict[str, Checker]:
    """Import the workloads, faults and checkers that a plan names, and return the checkers.  Raises BadInput."""
    if plan.python_path:
        search_in([*subject.python_path, *plan.python_path])
    for entry in plan.objects:
        workload_of(entry)
    for planned in plan.faults:
        if isinstance(planned.fault, Custom):
            fault_of(planned.fault, plan.campaign)
    return checkers_named((check.name for check in plan.checks), plan.campaign)
