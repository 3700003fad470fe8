"""Replays a new folder as its reader will.

The replay has a process of its own, because this one has imported the original modules, and would not miss a copy.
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
from msgspec.structs import replace

from harness.explain.render import failing_anomalies
from harness.fit.runnable.obstacles import plan_obstacles
from harness.pack.tries import TRIES, make_tries, seed_variants
from harness.plan.plan import Plan
from harness.run.execution import Result, execute
from harness.run.records.store import RunDirectory
from harness.run.target import read_replay
from harness.subjects.compose.build_record import own_command
from harness.subjects.images.archives import variable_for_child
from harness.support.ending import end_as_interrupted
from harness.support.errors import EXIT_INTERRUPTED, BadInput
from harness.support.output import say
from harness.support.places import ROOT

RUN, RESULT = "run", "trial.json"
"""What the trial leaves in its own directory."""
SEARCH_S = 180.0
"""For finding a seed that fails, if the stored one passes."""
SECONDS = 900
END_S = 30


class Trial(msgspec.Struct, frozen=True):
    """`problem` says why the replay has not shown the failure."""

    problem: str = ""
    trace_hash: str | None = None
    tries: int = 0
    failed_tries: int = 0


def try_folder(
    folder: Path, anomalies: Sequence[str], scratch: Path, variables: Mapping[str, str], tries_s: float
) -> Trial:
    """The new run is stored in `scratch`.  The replay gets `variables` beside this process's environment."""
    command = [sys.executable, "-m", __name__, str(folder), str(scratch), str(tries_s), *anomalies]
    environment = {**os.environ, **variable_for_child(), **variables, "PYTHONDONTWRITEBYTECODE": "1"}
    with subprocess.Popen(
        command, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL
    ) as child:
        try:
            child.wait(SECONDS)
        except subprocess.TimeoutExpired:
            return Trial(f"it has not ended after {SECONDS} s")
        finally:
            _end(child)
    if not (scratch / RESULT).is_file():
        return Trial(f"its process has ended with code {child.returncode}")
    return msgspec.json.decode((scratch / RESULT).read_bytes(), type=Trial)


def _end(child: subprocess.Popen[bytes]) -> None:
    child.terminate()
    try:
        child.wait(END_S)
    except subprocess.TimeoutExpired:
        child.kill()


def _replay(folder: Path, anomalies: Sequence[str], tries_s: float) -> Trial:
    plan, where, _ = read_replay(folder, backend=None, subject=None)
    if obstacles := plan_obstacles(plan, where.backend, where.subject):
        return Trial("; ".join(obstacles))

    def run(plan: Plan, directory: RunDirectory | None = None) -> Result:
        return execute(plan, backend=where.backend, subject=where.subject, directory=directory, repeat=False)

    if plan.scheduling is not None:  # an older plan would run otherwise at each path
        plan = replace(plan, scheduling=replace(plan.scheduling, fixed_paths=True))
    first = outcome = run(plan, RunDirectory(Path(RUN)))
    # The stored run may be that of another build or an older harness.  The folder then gets a seed that fails now.
    others, end = seed_variants(plan, TRIES), time.monotonic() + SEARCH_S
    while set(anomalies).isdisjoint(failing_anomalies(outcome.verdict)):
        other = next(others, None)
        if other is None or time.monotonic() > end or first.verdict.validity == "unknown":
            return Trial(f"its verdict is {', '.join([first.verdict.validity, *failing_anomalies(first.verdict)])}")
        words, plan = other
        say(f"  it does not show the failure; trying {words}", file=sys.stderr)
        shutil.rmtree(RUN)
        outcome = run(plan, RunDirectory(Path(RUN)))
    if not outcome.history.header.programs:  # the reference mesh has no other builds
        return Trial(trace_hash=outcome.trace_hash)
    say("it shows the failure. Other seeds now show how much a replay of a repaired build can prove:", file=sys.stderr)
    tries = make_tries(plan, anomalies, run, tries_s)
    return Trial(trace_hash=outcome.trace_hash, tries=tries.made, failed_tries=tries.failed)


def main(folder: str, scratch: str, tries_s: str, *anomalies: str) -> None:
    end_as_interrupted()
    os.chdir(scratch)
    try:
        with own_command(renews=False):  # `pack` has built the images
            trial = _replay(Path(folder), anomalies, float(tries_s))
    except BadInput as error:
        trial = Trial(str(error))
    except KeyboardInterrupt:
        sys.exit(EXIT_INTERRUPTED)
    Path(RESULT).write_bytes(msgspec.json.encode(trial))


if __name__ == "__main__":
    main(*sys.argv[1:])
