"""Runs `knhk sweep --for ... --until-caught` in this process, and ends it by a count of runs in place of a time.

The sweep itself chooses the campaigns and seeds, and concludes.  Only its costs are changed:

- It is told a fixed time for each run, so its choices do not depend on the machine.
- It ends at its first run that is invalid or unknown, because it cannot become green after that.
- Which campaigns can run is worked out once for subjects that differ only in their `options`.
- It shrinks nothing, and runs no plan twice.  It has large campaigns only if its bound asks for them.
"""

from __future__ import annotations

import io
import json
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import ExitStack, chdir, redirect_stderr, redirect_stdout
from dataclasses import dataclass, field
from functools import partial
from math import inf
from pathlib import Path
from typing import Any, NamedTuple
from unittest.mock import patch

from msgspec.structs import replace

from harness.cli.parser import main
from harness.outcome.conclusion import conclude
from harness.run.execution import execute, log_lines
from harness.search.loop import Loop
from harness.search.timed_sweep import campaigns_to_sweep
from harness.search.turns import opening_has_ended
from harness.search.workers import Inline
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID
from verdicts.program.defects import BEGAN, STRUCK

COMMAND = ["sweep", "--for", "6h", "--until-caught", "--jobs", "1", "--json"]
COLOURS = {EXIT_VALID: "green", EXIT_INVALID: "red", EXIT_UNKNOWN: "unknown", EXIT_BAD_INPUT: "unknown"}
MORE_TIME = "--for"
"""A reason with this word asks only for a longer sweep."""

_campaigns_by_subject: dict[tuple[str, str], Any] = {}


class Bound(NamedTuple):
    """After its opening, a sweep gets `runs` runs.  It gets up to `runs_max` as long as it asks for more time.

    A sweep that is still green gets up to `runs_max`, too, until the defect has struck in `strikes` runs.
    """

    runs: int
    runs_max: int
    strikes: int = 0
    each_campaign: bool = False
    """Whether the sweep goes on until each campaign has had a run."""
    with_large: bool = False


@dataclass
class Sweep:
    """What a sweep has come to.  `began` and `struck` count the runs in which a node has printed that of its defect."""

    colour: str = ""
    reasons: list[str] = field(default_factory=list)
    output: str = ""
    campaigns: list[str] = field(default_factory=list)
    """The campaign of each run."""
    began: int = 0
    struck: int = 0
    struck_in_last_run: bool = False
    last_verdict: list[str] = field(default_factory=list)
    """The lines about the invalid or unknown run that has ended the sweep, if one has."""

    @property
    def only_lacks_time(self) -> bool:
        return self.colour == "unknown" and bool(self.reasons) and all(MORE_TIME in words for words in self.reasons)


def sweep(project: Path, bound: Bound) -> Sweep:
    result = Sweep()
    workers = _Workers(result, bound)
    replacements = {
        "harness.search.loop.Processes": lambda *_, **__: workers,
        "harness.search.loop.BATCH_MAX": 1,
        "harness.search.loop.Loop._may_begin_batch": _until(workers.has_ended),
        "harness.search.seed.execute": partial(_execute, result),
        "harness.search.timed_sweep.LARGE_S": 0.0 if bound.with_large else inf,
        "harness.search.triage.Triage.next_shrink": lambda *_, **__: None,
        "harness.cli.search_commands.campaigns_to_sweep": _campaigns_to_sweep,
        "harness.cli.search_commands._improvements": lambda *_: [],
        "harness.cli.search_commands.stored_lines": lambda *_: [],
    }
    records, text = io.StringIO(), io.StringIO()
    with ExitStack() as stack, chdir(project), redirect_stdout(records), redirect_stderr(text):
        for target, replacement in replacements.items():
            stack.enter_context(patch(target, replacement))
        exit_code = main(COMMAND)
    result.colour = COLOURS.get(exit_code, f"exit code {exit_code}")
    result.output = "\n".join([text.getvalue().strip(), *result.last_verdict])
    if lines := records.getvalue().splitlines():
        reasons = json.loads(lines[-1])["reasons"]
        result.reasons = [reason["words"] for reason in reasons]
    return result


def _campaigns_to_sweep(paths: Any, where: Any, dask: None) -> Any:
    claims, _, _options = Path("subject.toml").read_text().partition("[options]")
    subject = claims, Path("adapter.py").read_text()
    if subject not in _campaigns_by_subject:
        _campaigns_by_subject[subject] = campaigns_to_sweep(paths, where, dask)
    runnable, skipped = _campaigns_by_subject[subject]
    return [(campaign, where) for campaign, _ in runnable], skipped


def _until(has_ended: Callable[[Any], bool]) -> Callable[[Any, float], Any]:
    may_begin_batch = Loop._may_begin_batch
    return lambda loop, left_s: [] if has_ended(loop._work) else may_begin_batch(loop, left_s)


def _execute(result: Sweep, plan: Any, **options: Any) -> Any:
    run = execute(plan, **options, repeat=False)
    log = "\n".join(log_lines(run.history))
    result.began += BEGAN in log
    result.struck_in_last_run = STRUCK in log
    result.struck += result.struck_in_last_run
    return run


class _Workers(Inline):
    """Runs each batch at once, and knows when the bound is reached."""

    def __init__(self, result: Sweep, bound: Bound) -> None:
        self._result = result
        self._bound = bound
        self._runs_of_opening: int | None = None

    def submit(self, call: Any, /, *arguments: Any) -> Future[Any]:
        return super().submit(self._run_batch, call)

    def _run_batch(self, call: partial[Any]) -> list[Any]:
        campaign = call.args[0]
        self._result.campaigns.append(campaign.name)
        runs = call()
        for run in runs:
            if not run.as_expected and not run.lacking:
                self._result.last_verdict = run.lines or [run.validity]
        return [replace(run, wall_s=self._time_of(campaign)) for run in runs]

    def _time_of(self, campaign: Any) -> float:
        """The swarms get a share of the time.  So the longer they seem, the sooner the other campaigns have run."""
        if not campaign.is_swarm:
            return 1.0
        return 40.0 if self._bound.each_campaign else 2.0

    def has_ended(self, work: Any) -> bool:
        ledger, bound = work.totals.ledger, self._bound
        if self._result.last_verdict or ledger.lost or ledger.errors:
            return True
        if self._runs_of_opening is None:
            if not opening_has_ended(work.campaigns):
                return False
            self._runs_of_opening = len(self._result.campaigns)
        runs = len(self._result.campaigns) - self._runs_of_opening
        others = [progress for progress in work.campaigns if progress.seeds_left and not progress.campaign.is_swarm]
        if runs < bound.runs or (bound.each_campaign and not all(progress.seeds_begun for progress in others)):
            return False
        if runs >= bound.runs_max:
            return True
        reasons = conclude(ledger).reasons
        if reasons:
            return not all(MORE_TIME in reason.words for reason in reasons)
        return self._result.struck >= bound.strikes
