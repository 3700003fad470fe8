"""Replays a newly packed folder as its recipient will, to check that it reproduces the failure.

`knhk pack` calls `run_trial` for each simulated run.  The replay runs in a child process, which executes this module.
The packing process has already imported the user's modules, so it would not notice if the folder lacked one of them.

If the replay fails as expected, the child also runs the schedule with other seeds, and counts how many of them fail.
The module `tries` explains how a later replay uses that baseline to judge a fix.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec

from harness.explain.render import failing_anomalies
from harness.fit.runnable.obstacles import plan_obstacles
from harness.pack.tries import TRIES, make_tries
from harness.plan.plan import Plan
from harness.run.execution import Result, execute
from harness.run.records.store import RunDirectory
from harness.run.target import read_replay
from harness.search.known_bugs.nearby import seed_variants
from harness.subjects.compose.build_record import own_command
from harness.subjects.images.archives import variable_for_child
from harness.support.ending import end_as_interrupted
from harness.support.errors import EXIT_INTERRUPTED, BadInput
from harness.support.output import say
from harness.support.places import ROOT

RUN_DIRECTORY, RESULT_FILE = "run", "trial.json"
"""The names of the stored run and of the encoded `Trial`, which the child writes into the scratch directory."""
SEED_SEARCH_S = 180.0
"""How long to search for a seed that fails, if the stored seed passes."""
TIMEOUT_S = 900
TERMINATE_GRACE_S = 30


class Trial(msgspec.Struct, frozen=True):
    """The result of a trial replay.

    If it reproduced the failure, `trace_hash` is set.  `tries` is then the number of other seeds that were run, and
    `failed_tries` is how many of them failed, too.  Otherwise `problem` says what happened instead.
    """

    problem: str = ""
    trace_hash: str | None = None
    tries: int = 0
    failed_tries: int = 0


def run_trial(
    folder: Path, anomalies: Sequence[str], scratch: Path, variables: Mapping[str, str], tries_budget_s: float
) -> Trial:
    """Replay `folder` in a child process, to see whether that reproduces one of `anomalies`.

    The new run is stored in `scratch`.  `variables` are added to the environment of the child.
    """
    command = [sys.executable, "-m", __name__, str(folder), str(scratch), str(tries_budget_s), *anomalies]
    environment = {**os.environ, **variable_for_child(), **variables, "PYTHONDONTWRITEBYTECODE": "1"}
    with subprocess.Popen(
        command, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL
    ) as child:
        try:
            child.wait(TIMEOUT_S)
        except subprocess.TimeoutExpired:
            return Trial(f"it timed out after {TIMEOUT_S} s")
        finally:
            _terminate(child)
    if not (scratch / RESULT_FILE).is_file():
        return Trial(f"its process exited with code {child.returncode}")
    return msgspec.json.decode((scratch / RESULT_FILE).read_bytes(), type=Trial)


def _terminate(child: subprocess.Popen[bytes]) -> None:
    child.terminate()
    try:
        child.wait(TERMINATE_GRACE_S)
    except subprocess.TimeoutExpired:
        child.kill()


def _replay(folder: Path, anomalies: Sequence[str], tries_budget_s: float) -> Trial:
    """Replay the folder in this process, which is the child.  Raises BadInput."""
    plan, where, _ = read_replay(folder, backend=None, subject=None)
    if obstacles := plan_obstacles(plan, where.backend, where.subject):
        return Trial("; ".join(obstacles))

    def run(plan: Plan, directory: RunDirectory | None = None) -> Result:
        return execute(plan, backend=where.backend, subject=where.subject, directory=directory, repeat=False)

    first_result = result = run(plan, RunDirectory(Path(RUN_DIRECTORY)))
    # The stored seed may pass with another build or a newer harness.  In that case, pack a seed that fails now.
    candidates, deadline = seed_variants(plan, TRIES), time.monotonic() + SEED_SEARCH_S
    while set(anomalies).isdisjoint(failing_anomalies(result.verdict)):
        candidate = next(candidates, None)
        if candidate is None or time.monotonic() > deadline or first_result.verdict.validity == "unknown":
            verdict = first_result.verdict
            return Trial(f"its verdict is {', '.join([verdict.validity, *failing_anomalies(verdict)])}")
        description, plan = candidate
        say(f"  it does not reproduce the failure; trying {description}", file=sys.stderr)
        shutil.rmtree(RUN_DIRECTORY)
        result = run(plan, RunDirectory(Path(RUN_DIRECTORY)))
    if not result.history.header.programs:  # the reference mesh has no other builds
        return Trial(trace_hash=result.trace_hash)
    say("it reproduces the failure. Trying other seeds, as a baseline for checking a fix:", file=sys.stderr)
    tries = make_tries(plan, anomalies, run, tries_budget_s)
    return Trial(trace_hash=result.trace_hash, tries=tries.made, failed_tries=tries.failed)


def main(folder: str, scratch: str, tries_budget_s: str, *anomalies: str) -> None:
    """The entry point of the child process."""
    end_as_interrupted()
    os.chdir(scratch)
    try:
        with own_command(renews=False):  # `pack` has built the images
            trial = _replay(Path(folder), anomalies, float(tries_budget_s))
    except BadInput as error:
        trial = Trial(str(error))
    except KeyboardInterrupt:
        sys.exit(EXIT_INTERRUPTED)
    Path(RESULT_FILE).write_bytes(msgspec.json.encode(trial))


if __name__ == "__main__":
    main(*sys.argv[1:])
