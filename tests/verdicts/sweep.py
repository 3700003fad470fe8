"""Runs `knhk sweep --runs N --until-caught` on a project, and reads from its store what the defect has done.

It is the command of a user's job for each commit, so its result is the same on each machine.  `--keep-all` only stores
the logs of the runs that pass.
"""

from __future__ import annotations

import io
import json
import shutil
import subprocess
import sys
from contextlib import chdir, redirect_stderr, redirect_stdout
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from harness.cli.parser import main
from harness.run.records.store import LOG
from harness.search.failures.stored_failures import is_open_failure
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID
from verdicts.program.defects import BEGAN, STRUCK

COLOURS = {EXIT_VALID: "green", EXIT_INVALID: "red", EXIT_UNKNOWN: "unknown", EXIT_BAD_INPUT: "unknown"}
MORE_RUNS = "--runs"
"""A reason with this word asks only for a longer sweep."""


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
    failed: int = 0
    struck_in_failed: int = 0
    """The invalid or unknown runs, and those of them in which the defect has struck."""

    @property
    def only_lacks_runs(self) -> bool:
        return self.colour == "unknown" and bool(self.reasons) and all(MORE_RUNS in words for words in self.reasons)


def accept_first_failure(project: Path, runs: int) -> None:
    """Run in new processes, because an acceptance needs a smallest schedule, also with --no-shrinking."""
    knhk = partial(subprocess.run, cwd=project, capture_output=True)
    knhk([sys.executable, "-m", "harness", "sweep", "--runs", str(runs), "--until-caught", "--jobs", "1"], check=False)
    knhk([sys.executable, "-m", "harness", "keep", "--accept", "Later."], check=True)


def sweep(project: Path, runs: int) -> Sweep:
    store = project / "store"
    shutil.rmtree(store, ignore_errors=True)
    records, text = io.StringIO(), io.StringIO()
    with chdir(project), redirect_stdout(records), redirect_stderr(text):
        exit_code = main(["sweep", "--runs", str(runs), "--until-caught", "--jobs", "1", "--keep-all", "--json"])
    result = Sweep(COLOURS.get(exit_code, f"exit code {exit_code}"), output=text.getvalue().strip())
    if lines := records.getvalue().splitlines():
        result.reasons = [reason["words"] for reason in json.loads(lines[-1])["reasons"]]
    for run in sorted(store.glob("*/[0-9]*Z-*"), key=lambda run: run.name):
        _add_run(result, run)
    return result


def _add_run(result: Sweep, run: Path) -> None:
    log = (run / LOG).read_text() if (run / LOG).exists() else ""
    result.campaigns.append(run.parent.name)
    result.began += BEGAN in log
    result.struck += STRUCK in log
    if is_open_failure(run):
        result.failed += 1
        result.struck_in_failed += STRUCK in log
