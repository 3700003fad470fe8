"""The command `replay`: runs a stored plan again, and says whether its failure is still there.

A replay never shrinks.  It is the command that a user repeats after each change, so it costs one run.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from checkers.words import counted
from harness.backends.registry import has_virtual_time
from harness.cli.one_run import exit_code, is_of_probe, is_skipped, print_result, record_result, run_in_store
from harness.explain import probes
from harness.explain.render import failing_anomalies
from harness.explain.schedule import size, targets
from harness.fit.fit import Where
from harness.run.execution import Result
from harness.run.store import PLAN, find, read_verdict
from harness.run.where import MAY_DIFFER, NOT_FIXED, is_replayable, predates_corrections, read_replay
from harness.shrink.smallest import SMALLEST, Smallest, found_lines, knhk, stored_smallest, unshrunk_lines
from harness.support.errors import EXIT_UNKNOWN, BadInput
from harness.support.output import say


def replay(path: Path, *, backend: str | None, subject: Path | None, store: Path, verbose: bool = False) -> int:
    """Run a stored plan again.  Backend and subject are those of the stored run, unless the options name others."""
    plan, where, instead = read_replay(path, backend=backend, subject=subject)
    if instead is not None:
        say(instead)
    may_differ = predates_corrections(plan, where)
    if may_differ:
        say(MAY_DIFFER)
    run = find(path, PLAN).parent
    if is_of_probe(run):
        say(probes.NOTE)
        store = probes.store_of_probes(store)  # anywhere else, the new run would count as a failure
    earlier: list[str] = []
    with suppress(BadInput):  # a plan can be replayed without its verdict
        earlier = failing_anomalies(read_verdict(run))
    if is_skipped(plan, where):
        return EXIT_UNKNOWN
    # A new failure runs twice, to see whether it repeats.  Here the stored run was the first of the two.
    outcome = run_in_store(plan, where, store, repeat=not earlier or instead is not None)

    shown = failing_anomalies(outcome.verdict)
    not_fixed = [name for name in earlier if may_differ and name not in shown]
    remarks = [*_comparison(earlier, outcome, where), *(f"{name} {NOT_FIXED}" for name in not_fixed)]
    print_result(outcome, verbose=verbose, remarks=remarks)
    smallest = None
    if not outcome.as_expected:
        smallest = _smallest_of(run, shown)
        say("", *_failure_lines(outcome, where, smallest, is_smallest=run.name == SMALLEST))
    record_result(outcome, smallest, **({"not_fixed": not_fixed} if not_fixed else {}))
    return exit_code(outcome)


def _comparison(earlier: Sequence[str], outcome: Result, where: Where) -> list[str]:
    """Say whether a replay has shown one of the `earlier` anomalies, and what it proves if it has not."""
    if not earlier or outcome.verdict.validity == "unknown":
        return []
    if not set(earlier).isdisjoint(failing_anomalies(outcome.verdict)):
        return ["the failure of the stored run was reproduced"]
    line = "the failure of the stored run was not reproduced"
    if not has_virtual_time(where.backend):
        line += ". That proves no repair, because real nodes differ from run to run: replay it several times, and sweep"
    return [line]


def _smallest_of(run: Path, anomalies: Sequence[str]) -> Smallest | None:
    """Return the smallest schedule that `run` has or is, if it shows one of `anomalies`."""
    found = stored_smallest(run.parent if run.name == SMALLEST else run)
    return found if found is not None and found.target in anomalies else None


def _failure_lines(outcome: Result, where: Where, smallest: Smallest | None, *, is_smallest: bool) -> list[str]:
    """Return the schedule that ran with its anomaly, and the way to a smaller schedule."""
    allowed = outcome.plan.expect.allowed
    unexpected = [name for name in failing_anomalies(outcome.verdict) if name.partition("/")[2] not in allowed]
    if not unexpected:
        return unshrunk_lines(outcome.plan, outcome.path, where)
    target = smallest.target if smallest is not None else targets(unexpected, outcome.verdict)[0]
    _title, *schedule = found_lines(Smallest(target, outcome, runs=0, path=outcome.path))
    lines = [f"schedule that shows {target}:", *schedule]
    if smallest is None and outcome.path is not None and is_replayable(outcome.path):
        lines.append(f"to find the steps that matter: {knhk('shrink', outcome.path)}")
    if smallest is not None and smallest.path is not None and not is_smallest:
        steps = counted(size(smallest.outcome.plan), "step")
        lines.append(f"its smallest schedule has {steps}: {knhk('replay', smallest.path)}")
    return lines
