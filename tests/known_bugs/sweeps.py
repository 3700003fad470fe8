"""One try: a plain sweep of one version in the simulator, into an empty store.

A version may have other bugs too, and the sweep ends at the first failure.  The same command then goes on in the same
store, as a user would do, until the time is over.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple

import msgspec

from harness.run.records.store import LATEST, VERDICT, read_verdict
from harness.search.failures.stored_failures import settle
from harness.support.errors import EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID
from harness.support.places import ROOT

from .bugs import Bug, Failure

SEEDS_APART = 100_000
"""No sweep of a few minutes gets so far, so no two tries share a seed."""
SHORTEST_SWEEP_S = 5
STOP_S = 30
OUTPUT = "sweep.txt"


class Sweep(NamedTuple):
    """`programs` is the directory of the version."""

    bug: Bug
    programs: Path
    store: Path
    first_seed: int
    seconds: float
    jobs: int | None


class Try(msgspec.Struct, omit_defaults=True):
    """`caught_s` is the time until `run` showed the bug.  `others` has the anomalies of each other failure, by its run.

    `exit_code` is that of the last sweep.
    """

    caught_s: float | None = None
    run: str = ""
    others: dict[str, list[str]] = {}
    exit_code: int = EXIT_VALID

    @property
    def is_broken(self) -> bool:
        """Whether the sweep ended without a verdict, so that a miss proves nothing."""
        return self.exit_code not in (EXIT_VALID, EXIT_INVALID, EXIT_UNKNOWN)


def try_once(sweep: Sweep) -> Try:
    sweep.store.mkdir(parents=True)
    begun, left_s = time.time(), sweep.seconds
    while True:
        exit_code = _run_command(sweep, left_s)
        result = judge(sweep.bug, sweep.store, begun)
        left_s = begun + sweep.seconds - time.time()
        if result.run or exit_code != EXIT_INVALID or left_s < SHORTEST_SWEEP_S:
            return msgspec.structs.replace(result, exit_code=exit_code)
        for run in result.others:  # the next sweep would otherwise end at these failures again
            settle(Path(run), "is not the bug that this try looks for")


def judge(bug: Bug, store: Path, begun: float) -> Try:
    """Compare each invalid run of the store with the bug's signs.  The time for shrinking a catch does not count."""
    result = Try()
    verdicts = [path for path in store.glob(f"*/*/{VERDICT}") if path.parent.name != LATEST]
    for path in sorted(verdicts, key=lambda path: path.stat().st_mtime):
        run = path.parent
        if read_verdict(run).validity != "invalid":
            continue
        failure = Failure.of(run)
        if not bug.signs.fit(failure):
            result.others[str(run)] = sorted(failure.anomalies)
        elif not result.run:
            result.caught_s, result.run = path.stat().st_mtime - begun, str(run)
    return result


def _run_command(sweep: Sweep, seconds: float) -> int:
    """The sweep limits its own time.  It has a session of its own, so that it gets each interrupt once."""
    command = [sys.executable, "-m", "harness", "sweep", "--backend", "sim", "--until-caught"]
    command += ["--for", f"{seconds:.0f}s", "--seed", str(sweep.first_seed)]
    command += ["--subject", str(ROOT / sweep.bug.subject), "--store", str(sweep.store)]
    if sweep.jobs:
        command += ["--jobs", str(sweep.jobs)]
    environment = os.environ | {"PATH": f"{sweep.programs}{os.pathsep}{os.environ.get('PATH', os.defpath)}"}
    with (sweep.store / OUTPUT).open("a") as output:
        process = subprocess.Popen(
            command, cwd=ROOT, env=environment, stdout=output, stderr=output, start_new_session=True
        )
    try:
        return process.wait()
    finally:
        _stop(process)


def _stop(process: subprocess.Popen[bytes]) -> None:
    process.send_signal(signal.SIGINT)
    try:
        process.wait(STOP_S)
    except subprocess.TimeoutExpired:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()
