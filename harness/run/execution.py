"""Runs a plan, checks its history and stores the result.  Commands, searches and the shrinker all call `execute`.

`execute` takes these steps:

1.  Create the backend and the recorder, and record the faults that this backend has to skip.
2.  Run the plan (`harness.run.runner`).
3.  Give the history to the checkers, which return the verdict.
4.  If the verdict needs confirming, make an extra run (`harness.run.extra_runs`).  Its result is appended to the
   history as an event, and the history is checked again.  So a verdict always follows from the history alone.
5.  Write the run's files, if the caller has given a directory.

Runs on real nodes are not deterministic, and a busy machine can spoil them.  `until_decided` retries such runs.

The simulator may reuse modules that it has imported ahead of time for asyncio nodes.  This cache is called the
*spares*.  It must not change a run, so `check_spares` reruns without it, and `blame_spares` suspects it first when a
run breaks off.  Either can switch it off and raise SparesDiffer, and `execute` then starts over.
"""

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
from checkers.history import Header, History, HistoryWriter, NodeEvent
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
from harness.support.redaction import known_secrets, redacted_prints


@dataclass(frozen=True)
class Result:
    """The result of one run.

    `wall_s` is how long the run took in real time, and `virtual_s` how long on the run's own clock.  `trace_hash`
    identifies the exact course of a simulated run.  `drift` says how far real nodes fell behind the plan's times.
    `unstored` names the first file that could not be written, or is None.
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
    """The cost of the run in work seconds (`harness.run.records.counted_work`).  On real nodes, it is `wall_s`."""

    def __repr__(self) -> str:
        return f"<{self.plan.campaign} seed {self.plan.seed}: {self.verdict.validity}, stored in {self.path}>"

    @cached_property
    def evidence(self) -> Evidence:
        """The history with the indexes that checkers use."""
        return Evidence(self.history)

    @property
    def as_expected(self) -> bool:
        """Whether the verdict is the one that the campaign expects."""
        return meets(self.plan.expect, self.verdict)


def meets(expect: Expect, verdict: Verdict) -> bool:
    """Return whether `verdict` is what a campaign expects.

    It must have the expected validity, each expected anomaly, and no anomaly that is not allowed.  A checker with an
    unknown result fails the expectation, even if all expected anomalies were found.
    """
    found = {anomaly.name for result in verdict.results for anomaly in result.anomalies}
    has_unknown = any(result.validity == "unknown" for result in verdict.results)
    has_right_anomalies = {*expect.anomalies} <= found <= expect.allowed
    return verdict.validity == expect.validity and has_right_anomalies and not has_unknown


TRIES = 3
"""The maximum number of attempts at a run on real nodes."""


def retry_reason(outcome: Result) -> RetryReason | None:
    """Return why a run on real nodes should be retried, or None if its result is final."""
    validity = outcome.verdict.validity
    if validity == "unknown" and outcome.verdict.load == "outside":  # other processes kept the CPUs busy
        return "outside-load"
    if validity == "valid" and outcome.plan.expect.validity == "invalid":
        return "anomaly-not-shown"
    return None


def until_decided(
    run: Callable[[], Result], retried: Callable[[Retried], None] | None = None, tries: range = range(1, TRIES + 1)
) -> Result:
    """Call `run`, which uses real nodes, until its result has no `retry_reason`.  Return the last result.

    `tries` has the numbers of the attempts that may be made.  `retried` is called for each attempt that is retried.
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
    """Write the files of a run that was made without a directory.

    The caller cannot simply run the plan again with a directory: a subject that is not deterministic might then pass.
    """
    directory.write_plan(outcome.plan)
    history_error = None
    if (stream := directory.open_history()) is not None:
        try:
            with stream:
                writer = HistoryWriter(stream)
                writer.header(outcome.history.header)
                for event in outcome.history.events:
                    writer.append(event)
        except OSError as error:
            history_error = error.strerror or str(error)
    directory.write_histogram_logs(observation_named(outcome.plan.adapter).logs(outcome.history.events))
    directory.write_latency_log(latency_log(outcome.history))
    directory.write_log(log_lines(outcome.history))
    directory.write_trace_hash(outcome.verdict, outcome.trace_hash)
    directory.finish(outcome.verdict, outcome.drift, history_error)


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
    """Run `plan`, check its history, and return the result.

    The caller must check `plan_obstacles` first.  Faults that the backend cannot inject are skipped, and the history
    says so.

    - `directory`: where to store the plan, the history, the verdict and the nodes' files.  A file that cannot be
      written does not change the verdict.
    - `progress`: called each second with the share of the load that is over.
    - `record_messages`: whether an invalid simulated run also stores the messages between its nodes.
    - `repeat`: whether a simulated program is rerun after a failure, to see whether it is deterministic.
    - `sampled`: whether, with `repeat`, an asyncio program is also rerun for a sample of the passing seeds.
    - `spin_s`: assume that a simulated program hangs after this much CPU time.  The shrinker saves time with this
      guess, but the result is no reliable verdict.
    - `begun`: called with the history before its first event, so that the caller has it even if the run is interrupted.
    - `healed`: called when all faults have been ended.

    Raises BadInput if the nodes cannot be started, or if the run has too many events.  But if simulated nodes start
    with other seeds, the failed start is the subject's bug, and the run is invalid.
    """
    options = _RunOptions(
        progress=progress,
        record_messages=record_messages,
        repeat=repeat,
        sampled=sampled,
        spin_s=spin_s,
        begun=begun,
        healed=healed,
    )
    if plan.corrections:  # this run is made by today's simulator
        plan = msgspec.structs.replace(plan, corrections=())
    run_once = partial(_execute, plan, backend, subject, directory, options)
    with working_on(f"{plan.campaign} on {backend}"), charged_run() as charge, redacted_prints():
        try:
            result = run_once()
        except SparesDiffer:  # a cache of imported modules may have changed the run, and is now switched off
            result = run_once()
        charge.work_s = result.work_s
    return result


@dataclass(frozen=True, kw_only=True)
class _RunOptions:
    """The optional arguments of `execute`, which describes them."""

    progress: Callable[[float], None] | None
    record_messages: bool
    repeat: bool
    sampled: bool
    spin_s: float | None
    begun: Callable[[History], None] | None
    healed: Callable[[], None] | None


def _execute(
    plan: Plan, backend: str, subject: Subject, directory: RunDirectory | None, options: _RunOptions
) -> Result:
    """Make one attempt at what `execute` does.  Raises SparesDiffer if the run must be made again."""
    started = time.perf_counter()
    backend_kind = BACKENDS[backend]
    custom_checkers = import_code(plan, subject)
    skips = skipped_faults(plan, backend, subject)
    runnable = without_skipped(plan, skips)
    obstacles_to = partial(fault_obstacles, plan, backend, subject)

    # `backend` is only a name.  `cluster` is the backend object, which has this run's nodes.
    with doing("preparing the nodes"):
        cluster = backend_kind.make(runnable, subject, directory.nodes() if directory is not None else None)
    if isinstance(cluster, ForkedBackend):
        cluster.spin_s = options.spin_s
    messages = None
    if options.record_messages and directory is not None and isinstance(cluster, SimulatorBackend | ForkedBackend):
        messages = cluster.record_messages()
    capabilities = possible(backend_kind.support(plan, subject))
    header = header_for(plan, cluster, capabilities, msgspec.to_builtins(plan), subject)
    stream = None
    if directory is not None:
        directory.write_plan(plan)
        stream = directory.open_history()

    try:
        recorder = Recorder(header, stream, options.healed)
        if options.begun is not None:
            options.begun(recorder.history)
        for planned, reason in skips:
            recorder.fault(planned.id, "skipped", 0, {}, reason)
        is_broken = False
        try:
            run_plan(runnable, cluster, recorder, progress=options.progress, obstacles_to=obstacles_to)
        except RunBroken as error:
            blame_spares(cluster)
            message = names_in(header).in_error(str(error))
            recorder.broken(message, cluster.now(), cannot_follow=isinstance(error, CannotFollow))
            is_broken = True
        except FailedStart as failure:
            blame_spares(cluster)
            seed = seed_that_starts(failure, runnable, subject, lambda other: backend_kind.make(other, subject, None))
            if seed is None:
                raise
            record_failed_start(recorder, failure, seed)
        recorder.flush()

        with doing("judging the history"):
            verdict = check(recorder.history, custom=custom_checkers)

        # Each step below may append an event to the history.  If it can change the verdict, check again.
        run_control = partial(_run_for_evidence, backend=backend, subject=subject)
        if needs_control_run(plan, verdict) and record_control_run(plan, recorder, cluster.now(), run_control):
            verdict = check(recorder.history, custom=custom_checkers)
        if verdict.validity != "valid" and isinstance(cluster, SimulatorBackend) and subject.simulated().kind.hosted:
            _record_shared_state(subject, cluster.now(), recorder)
        if isinstance(cluster, ForkedBackend):
            confirms_failure = options.repeat and verdict.validity != "valid"
            was_rerun = options.spin_s is None and check_spares(cluster, header, obstacles_to, failed=confirms_failure)
            may_rerun = options.repeat and not is_broken
            if may_rerun and _needs_second_run(cluster, subject, verdict, sampled=options.sampled):
                _record_second_run(cluster, recorder, obstacles_to, was_rerun=was_rerun)
                verdict = check(recorder.history, custom=custom_checkers)
        if verdict.validity == "valid" and _record_broken_hooks(plan, subject, cluster.now(), recorder):
            verdict = check(recorder.history, custom=custom_checkers)
    except HistoryFull as error:
        raise BadInput(plan.campaign, "", str(error)) from None
    except HostError as error:
        blame_spares(cluster)
        if directory is not None:
            recorder.flush()
            directory.write_log(log_lines(recorder.history))
        _add_advice(error, plan, subject, header)
        raise error.as_bad_input(plan.campaign, backend) from None
    finally:
        if stream is not None:
            with suppress(OSError):  # the recorder has already reported this error
                stream.close()

    unstored = path = None
    if directory is not None:
        directory.write_histogram_logs(observation_named(plan.adapter).logs(recorder.history.events))
        if messages is not None and verdict.validity == "invalid":  # only such a run has a sequence diagram
            directory.write_messages(storable(known_secrets().in_data(messages)))
        directory.write_latency_log(latency_log(recorder.history))
        directory.write_log(log_lines(recorder.history))
        directory.write_trace_hash(verdict, cluster.trace_hash())
        directory.finish(verdict, cluster.drift(), recorder.unwritten)
        unstored, path = directory.unstored, directory.path
    work_s = wall_s = time.perf_counter() - started
    if isinstance(cluster, SimulatorBackend | ForkedBackend):
        work_s = work_of(cluster.work_done(), recorder.history, verdict, spin_s=options.spin_s)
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


def _add_advice(error: HostError, plan: Plan, subject: Subject, header: Header) -> None:
    """Add to `error` what helps the user find its cause: the run's unusual settings, the nodes' names, and hints."""
    unusual_settings = "".join(f"with {setting.words}: " for setting in plan.settings if not setting.is_usual)
    error.args = (unusual_settings + names_in(header).in_error(str(error)),)
    if isinstance(error, NotReady) and (advice := start_advice(header, error.ended_node)):
        error.add_note(advice)
    for note in ignored_keys_notes(header):  # there is no verdict, and such a key may be the cause
        error.add_note(note)
    for note in command_advice(subject, plan.cluster.nodes, error):
        error.add_note(note)


def _run_for_evidence(plan: Plan, *, backend: str, subject: Subject) -> Evidence:
    return execute(plan, backend=backend, subject=subject, repeat=False).evidence


def _needs_second_run(cluster: ForkedBackend, subject: Subject, verdict: Verdict, *, sampled: bool) -> bool:
    """Return whether to rerun the plan and compare the two traces."""
    if not subject.deterministic or not cluster.trace.entries:
        return False
    # With `must_repeat`, different traces make the verdict unknown.  Without it, they only give a warning that the
    # failure may not reproduce, so only a failure is worth a rerun.
    if not cluster.must_repeat:
        return verdict.validity == "invalid"
    is_in_sample = sampled and cluster.plan.seed % RERUN_EVERY == 0
    return verdict.validity != "valid" or is_in_sample


def _record_second_run(
    cluster: ForkedBackend, recorder: Recorder, obstacles_to: FaultObstacles, *, was_rerun: bool
) -> None:
    """Rerun the plan, and record whether the trace is the same.

    With `was_rerun`, `check_spares` has already made a second run with the same trace, so only the event is recorded.
    """
    difference = ""
    if not was_rerun:
        difference = difference_of_second_run(cluster, cluster.second_run(), recorder.history.header, obstacles_to)
    if difference:
        blame_spares(cluster)
    data: dict[str, object] = {"difference": difference}
    if not cluster.must_repeat:
        data["may_differ"] = True
    recorder.node(0, "repeated", cluster.now(), cluster.now(), 0, data)
    recorder.flush()


def _record_shared_state(subject: Subject, now: int, recorder: Recorder) -> None:
    """Record the class variables that simulated nodes have changed.

    The nodes run in one process and so share them, which may explain the failure.
    """
    if names := changed_variables(class_of(subject)):
        recorder.node(0, SHARED_STATE, now, now, 0, {"names": names})
        recorder.flush()


def _record_broken_hooks(plan: Plan, subject: Subject, now: int, recorder: Recorder) -> bool:
    """Record an error if peers reject all messages that the subject's hooks sign, and return whether they do.

    The *hooks* are the user's functions with which the harness forges the messages of Byzantine nodes.  If peers accept
    none of their output, the run is valid without having tested anything.
    """
    events = recorder.history.events if liar_seats(plan.faults) else ()
    byzantine_node = next((event.node for event in events if type(event) is NodeEvent and event.name == LIED), None)
    if byzantine_node is None:
        return False
    with doing("trying the hooks"):
        problem = why_lies_do_not_count(plan, subject, partial(execute, subject=subject, repeat=False))
    if problem is None:
        return False
    recorder.node(byzantine_node, HOOK_FAILED, now, now, 0, {"error": problem})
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
