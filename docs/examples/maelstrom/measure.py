"""Measures the simulator on the programs here, and exits with 1 if a result is not as expected.

bugs     A plain sweep into an empty store finds the planted bug, and shrinks it to at most 10 steps.
correct  The correct program passes the first runs of a plain sweep.
hashes   Each seed gives the same trace hash in two processes, of which the second runs beside a busy loop.
"""

import argparse
import json
import multiprocessing
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

import knhk
from build import HERE, PROGRAMS, Program, build_go, write_subject

PARTS = ("bugs", "correct", "hashes")
STEPS_MAX = 10
RUNS = 50
MORE_RUNS = {"go-broadcast": 500}
SEEDS = 100
STRONG_WORKLOADS = ("lin-kv", "txn-list-append", "txn-rw-register")
"""These are linearizable, unless their program claims a weaker consistency."""


class Finding(NamedTuple):
    holds: bool
    text: str


def start_sweep(subject: Path, store: Path, duration: str) -> subprocess.Popen[str]:
    """The sweep's result is its standard output.  What it tells a person goes to a file beside the store."""
    command = [sys.executable, "-m", "harness", "sweep", "--for", duration, "--until-caught", "--jobs", "1", "--json"]
    command += ["--subject", str(subject), "--store", str(store)]
    with store.with_suffix(".log").open("w") as log:
        return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True)


def totals_of(sweep: subprocess.Popen[str]) -> dict[str, Any] | None:
    output, _ = sweep.communicate()
    return json.loads(output) if output else None


def smallest_size(run: str | None) -> int | None:
    """The number of operations and faults in the smallest schedule of a stored run, if it has one."""
    if run is None or not (file := Path(run, "smallest", "plan.json")).exists():
        return None
    plan = json.loads(file.read_text(encoding="utf-8"))
    return len(plan["operations"]) + len(plan["faults"])


def find_bug(program: Program, directory: Path) -> Finding:
    subject = write_subject(program, directory, planted=True)
    store = subject.with_suffix("")
    shutil.rmtree(store, ignore_errors=True)
    sweep = start_sweep(subject, store, "2m")
    totals = totals_of(sweep)
    if totals is None or sweep.returncode != 1 or not totals["failures"]:
        return Finding(False, f"{program.bug} was not found; see {store}.log")
    fingerprint, run = list(totals["failures"].items())[-1]
    steps = smallest_size(run)
    if steps is None:
        return Finding(False, f"{program.bug} was found, but has no smallest schedule; see {store}.log")
    checker, _, _ = fingerprint.partition("/")
    holds = steps <= STEPS_MAX and checker != "crashes"  # no planted bug ends its program
    return Finding(holds, f"{program.bug} in run {totals['seeds']}, steps: {steps}, {fingerprint}")


def runs_in(store: Path) -> int:
    file = store / "counted.jsonl"
    return file.read_bytes().count(b"\n") if file.exists() else 0


def pass_runs(program: Program, directory: Path, runs: int) -> Finding:
    """A sweep ends by time, so interrupt it when it has made enough runs.  It goes on where its store ends."""
    subject = write_subject(program, directory, planted=False)
    store = subject.with_suffix("")
    sweep = start_sweep(subject, store, "2h")
    while sweep.poll() is None and runs_in(store) < runs:
        time.sleep(0.2)
    sweep.terminate()  # a job in the background may ignore SIGINT
    totals = totals_of(sweep)
    if totals is None or totals["passed"] < totals["seeds"] or totals["errors"] or totals["lost"]:
        return Finding(False, f"not all runs passed; see {store}.log")
    if any(store.glob("*/*/verdict.json")):
        return Finding(False, f"an earlier sweep has left a failure in {store}")
    return Finding(runs_in(store) >= runs, f"{runs_in(store)} runs passed")


def trace_hash(subject: Path, campaign: str, seed: int) -> str | None:
    with tempfile.TemporaryDirectory() as store:
        return knhk.run(campaign, seed=seed, subject=subject, store=store).trace_hash


def hashes_in_new_process(subject: Path, campaign: str, seeds: range) -> list[str | None]:
    with ProcessPoolExecutor(1, mp_context=multiprocessing.get_context("spawn")) as process:
        return [process.submit(trace_hash, subject, campaign, seed).result() for seed in seeds]


def compare_hashes(program: Program, directory: Path, seeds: range) -> Finding:
    subject = write_subject(program, directory, planted=False)
    linearizable = program.workload in STRONG_WORKLOADS and not program.consistency
    campaign = "swarm-consensus" if linearizable else "swarm-gossip"
    first = hashes_in_new_process(subject, campaign, seeds)
    with subprocess.Popen([sys.executable, "-c", "while True: pass"]) as load:
        try:
            second = hashes_in_new_process(subject, campaign, seeds)
        finally:
            load.kill()
    differing = [seed for seed, one, other in zip(seeds, first, second, strict=True) if one is None or one != other]
    if differing:
        return Finding(False, f"the hashes of {campaign} differ for the seeds {differing}")
    return Finding(True, f"{len(seeds)} seeds of {campaign} give equal hashes")


def findings(program: Program, arguments: argparse.Namespace) -> Iterator[Finding]:
    parts = arguments.part or PARTS
    if "bugs" in parts:
        yield find_bug(program, arguments.directory)
    if "correct" in parts:
        yield pass_runs(program, arguments.directory, arguments.runs or MORE_RUNS.get(program.name, RUNS))
    if "hashes" in parts:
        own_seeds = range(PROGRAMS.index(program), SEEDS, len(PROGRAMS))
        yield compare_hashes(program, arguments.directory, own_seeds)


def main() -> int:
    programs = {program.name: program for program in PROGRAMS}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", help="programs, such as go-broadcast; default: all")
    parser.add_argument("--part", choices=PARTS, action="append", help="may be repeated; default: all")
    parser.add_argument("--runs", type=int, help=f"of each correct program; default {RUNS}, and more of go-broadcast")
    parser.add_argument("--directory", type=Path, help="for subjects, stores and logs; default: a new one in build")
    arguments = parser.parse_args()
    if unknown := [name for name in arguments.names if name not in programs]:
        parser.error(f"there is no program {unknown[0]}; one of {', '.join(programs)}")
    chosen = [programs[name] for name in arguments.names or programs]
    arguments.directory = arguments.directory or HERE / "build" / time.strftime("%Y%m%dT%H%M%S")
    arguments.directory.mkdir(parents=True, exist_ok=True)
    if any(program.language == "go" for program in chosen):
        if not shutil.which("go"):
            parser.error("Go is not installed; install it, or name only programs in Python")
        build_go(arguments.directory)
    failed = 0
    for program in chosen:
        for finding in findings(program, arguments):
            outcome = "as expected" if finding.holds else "FAILED"
            print(f"{outcome:12}{program.name}: {finding.text}", flush=True)
            if not finding.holds:
                failed += 1
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
