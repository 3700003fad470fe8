"""Runs a plan, judges its history, and compares the verdict with the expected one."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

import msgspec

from checkers.compose import check
from checkers.evidence.evidence import NO_PROCESSOR
from checkers.history import History
from checkers.verdict import CheckResult, Verdict
from harness.backends.backend import Drift
from harness.backends.registry import BACKENDS
from harness.errors import BadInput, HostError, RunBroken
from harness.output import say
from harness.plan.campaign import Expect
from harness.plan.plan import Plan
from harness.run.fit import lacking as lacking
from harness.run.header import header_for
from harness.run.hlog import histogram_logs
from harness.run.recorder import HistoryFull, Recorder
from harness.run.runner import Runner
from harness.run.store import RunDirectory
from harness.subject import REFERENCE, Subject


@dataclass(frozen=True)
class Outcome:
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

    @property
    def as_expected(self) -> bool:
        """Whether the verdict is the one that the campaign expects."""
        return meets(self.plan.expect, self.verdict)


def meets(expect: Expect, verdict: Verdict) -> bool:
    """Return whether `verdict` has the expected validity, and exactly the expected anomalies.

    A checker with an unknown result fails the expectation, even if all expected anomalies were found.
    """
    found = {anomaly.name for result in verdict.results for anomaly in result.anomalies}
    unknown = any(result.validity == "unknown" for result in verdict.results)
    return verdict.validity == expect.validity and found == set(expect.anomalies) and not unknown


TRIES = 3
"""A run on real nodes is tried at most this many times."""


def until_decided(run: Callable[[], Outcome]) -> Outcome:
    """Call `run`, which uses real nodes, until its verdict does not depend on chance, but at most TRIES times.

    The verdict depends on chance if the machine was too busy to judge the nodes, or if an expected anomaly did not
    show.
    """
    outcome = run()
    for _ in range(TRIES - 1):
        validity = outcome.verdict.validity
        notes = [note for result in outcome.verdict.results for note in result.notes]
        if validity == "unknown" and any(NO_PROCESSOR in note for note in notes):
            why = "unknown, because the machine was busy"
        elif validity == "valid" and outcome.plan.expect.validity == "invalid":
            why = "the expected anomaly did not show this time"
        else:
            break
        say(f"{outcome.plan.campaign}: {why}; running it again", file=sys.stderr)
        outcome = run()
    return outcome


def execute(
    plan: Plan,
    *,
    backend: str = "sim",
    subject: Subject = REFERENCE,
    directory: RunDirectory | None = None,
    progress: Callable[[float], None] | None = None,
) -> Outcome:
    """Run `plan` and judge it.  With a `directory`, store the plan, the history, the verdict and the nodes' files
    there.

    The caller must check `lacking` first.  Faults that the backend cannot do are skipped, and the history says so.
    `progress` is called each second with the share of the load that is over.  A file that cannot be stored does not
    change the verdict.  Raises BadInput if the nodes cannot be started, or if the run has too many events.
    """
    started = time.perf_counter()
    broken: str | None = None
    kind = BACKENDS[backend]
    _, skips = lacking(plan, backend, subject)
    skipped = {planned.id for planned, _ in skips}
    runnable = msgspec.structs.replace(plan, faults=tuple(one for one in plan.faults if one.id not in skipped))
    cluster = kind.make(runnable, subject, directory.nodes() if directory is not None else None)
    header = header_for(plan, cluster, kind.capabilities(plan, subject), msgspec.to_builtins(plan), subject)
    if directory is not None:
        directory.write_plan(plan)
    stream = directory.open_history() if directory is not None else None
    try:
        recorder = Recorder(header, stream)
        for planned, reason in skips:
            recorder.fault(planned.id, "skipped", 0, {}, reason)
        try:
            Runner(runnable, cluster, recorder, progress=progress).run()
        except RunBroken as error:
            broken = str(error)
        recorder.flush()
    except HistoryFull as error:
        raise BadInput(plan.campaign, "", str(error)) from None
    except HostError as error:
        raise BadInput(plan.campaign, f"backend {backend}", str(error)) from None
    finally:
        if stream is not None:
            with suppress(OSError):  # the recorder has already reported this error
                stream.close()
    verdict = check(recorder.history) if broken is None else _nothing_to_judge(broken)
    if directory is not None:
        directory.write_histogram_logs(histogram_logs(recorder.history.events))
        directory.finish(verdict, cluster.drift(), recorder.unwritten)
    return Outcome(
        plan=plan,
        history=recorder.history,
        verdict=verdict,
        trace_hash=cluster.trace_hash(),
        wall_s=time.perf_counter() - started,
        virtual_s=cluster.now() / 1e9,
        drift=cluster.drift(),
        unstored=directory.unstored if directory is not None else None,
    )


def _nothing_to_judge(broken: str) -> Verdict:
    """Return an unknown verdict for a run in which the harness itself failed."""
    return Verdict("unknown", [CheckResult("run", "unknown", notes=[f"the harness failed, not the mesh: {broken}"])])
