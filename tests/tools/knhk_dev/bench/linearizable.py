"""Measures the linearizability checker beside Porcupine, on the same files.

Each side reads and checks the files in one new process.  The time is processor time with parsing, without the start of
Python.  Neither side explains an invalid history, unless the line says so.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from functools import partial
from itertools import product
from pathlib import Path
from random import Random
from resource import RUSAGE_SELF, getrusage
from tempfile import TemporaryDirectory
from typing import NamedTuple

from harness.api.histories import check, read_text
from knhk_dev.bench.own_models import OWN_MODELS

HISTORIES = "KNHK_HISTORIES"
"""Names a folder with Porcupine's test data.  The default is the test data in its Go module."""
PEER = Path(__file__).with_name("porcupine")
PEER_SECONDS = 20
SHORT_SECONDS, MEMORY_MB = 3, 1000
"""The limits of both sides for the histories with time-outs.  The memory limit holds for all cases."""
SEEDS = range(3)
CLIENTS, UNKNOWN = 20, 0.01
OURS = [sys.executable, "-P", "-m", "knhk_dev.bench.linearizable"]


class Measured(NamedTuple):
    seconds: float
    peak_mb: float
    verdicts: list[str]

    @property
    def is_decided(self) -> bool:
        return "unknown" not in self.verdicts


class Sides(NamedTuple):
    """The runs on one history.  `theirs` is None without Porcupine."""

    ours: Measured
    theirs: Measured | None


ACTIONS = {
    "mutex": ("acquire", "release"),
    "queue": ("enqueue", "dequeue"),
    "stack": ("push", "pop"),
    "priority-queue": ("insert", "take-least"),
}
SIZES = [("mutex", 10_000), ("queue", 200), ("queue", 10_000)]
OWN_SIZES = (100, 200, 500)
OWN = "own "
"""Begins the name of a model of `OWN_MODELS`, because a bundled model is called "queue" too."""
PRIORITIES = range(100_000, 1_000_000)
"""All have six digits, so that Porcupine's model can compare them as text."""


def bench() -> Iterator[str]:
    with TemporaryDirectory(prefix="knhk-bench-") as name:
        directory = Path(name)
        peer, data = _build_peer(directory)
        if peer is None:
            yield "Porcupine is left out: it needs Go, and its module"
        logs = [log for log in sorted(data.rglob("etcd_*.log")) if log.stat().st_size]
        kv = next(data.rglob("c50-ok.txt*"), None)
        if logs and kv:
            yield _beside(f"{len(logs)} etcd logs", "cas-register", logs, peer)
            yield f"  with our explanations: {_measure([*OURS, 'cas-register', '60', 'explain'], logs).seconds:.3f} s"
            (directory / "kv.edn").write_text(read_text(kv))
            yield _beside("kv with 50 clients", "kv", [directory / "kv.edn"], peer)
        else:
            yield f"the etcd logs and kv are left out: {HISTORIES} names no folder that has them"
        for size in (10**4, 10**5, 10**6):
            with (path := directory / "unique.edn").open("w") as stream:
                stream.writelines(unique_values(size))
            yield _beside(f"{size:,} unique-value operations", "cas-register", [path], peer if size == 10**4 else None)
        for (model, size), validity in product(SIZES, ("valid", "invalid")):
            runs = _run_each(model, size, validity, directory, peer)
            yield f"{model}, {size:,} operations, {validity}: {_each(runs)}"
        for validity in ("valid", "invalid"):
            yield from _own_models(validity, directory, peer)


def _own_models(validity: str, directory: Path, peer: Path | None) -> Iterator[str]:
    of_all_models: list[Sides] = []
    for model in OWN_MODELS:
        of_model: list[Sides] = []
        for size in OWN_SIZES:
            runs = _run_each(OWN + model, size, validity, directory, peer)
            yield f"{OWN}{model}, {size:,} operations, {validity}: {_each(runs)}"
            of_model += runs
        yield f"  together: {_totals(of_model)}"
        of_all_models += of_model
    yield f"all own models, {validity}: {_totals(of_all_models)}"


def with_timeouts(model: str, operations: int, seed: int, *, valid: bool) -> Iterator[str]:
    """Yield a history of 5 clients with 2% `info`.  Half of these take effect.

    An invalid history ends with more acquires than all releases allow, or with an element that is taken again.
    """
    random, (put, take), invoked = Random(seed), ACTIONS[model], 0
    processes, held, taken = list(range(5)), list[str](), "0"
    flying: dict[int, tuple[str, str, str]] = {}
    spare = 2
    values = random.sample(PRIORITIES, operations) if model == "priority-queue" else range(1, operations + 1)
    while invoked < operations or flying:
        client = random.randrange(len(processes))
        stage, action, value = flying.pop(client, ("idle", "", ""))
        if stage == "invoke":
            stage = "info" if random.random() < 0.02 else "ok"
            if model == "mutex" and bool(held) == (action == put):
                stage = "fail" if stage == "ok" else stage
            elif stage == "ok" or random.random() < 0.5:
                if action == put:
                    held.append(value)
                elif held and (taken := held.pop(_next_out(model, held))) and stage == "ok":
                    value = taken
            spare += stage == "info" and action == take
            flying[client] = stage, action, value
            continue
        if stage == "idle":
            if invoked == operations:
                continue
            invoked += 1
            action = random.choice((put, take))
            value = f"{values[invoked - 1]}" if action == put and model != "mutex" else "nil"
            stage, _, _ = flying[client] = "invoke", action, value
        yield _line(processes[client], stage, action, value)
        processes[client] += len(processes) * (stage == "info")
    for action, value in () if valid else [(put, "nil")] * spare if model == "mutex" else [(take, taken)] * 2:
        yield _line(processes[0], "invoke", action, "nil") + _line(processes[0], "ok", action, value)


def _next_out(model: str, held: list[str]) -> int:
    if model == "priority-queue":
        return held.index(min(held))
    return 0 if model == "queue" else -1


def _line(process: int, stage: str, action: str, value: str) -> str:
    return f"{{:process {process}, :type :{stage}, :f :{action}, :value {value}}}\n"


def unique_values(operations: int) -> Iterator[str]:
    """Yield a linearizable history of one register.  Each operation takes effect at a moment within its interval."""
    random, state, invoked = Random(1), "nil", 0
    processes = list(range(CLIENTS))
    flying: dict[int, tuple[str, str, str]] = {}
    while invoked < operations or flying:
        client = random.randrange(CLIENTS)
        stage, action, value = flying.pop(client, ("idle", "", ""))
        if stage == "invoke":
            old, _, new = value.strip("[]").rpartition(" ")
            failed = action == "cas" and old != state
            state = state if failed or action == "read" else new
            stage = "info" if random.random() < UNKNOWN else "fail" if failed else "ok"
            flying[client] = stage, action, state if action == "read" else value
            continue
        if stage == "idle":
            if invoked == operations:
                continue
            invoked += 1
            choices = [("read", "nil"), ("read", "nil"), ("write", f"{invoked}"), ("cas", f"[{state} {invoked}]")]
            stage, action, value = flying[client] = ("invoke", *random.choice(choices))
        yield _line(processes[client], stage, action, value)
        processes[client] += CLIENTS * (stage == "info")


def _build_peer(directory: Path) -> tuple[Path | None, Path]:
    """Return Porcupine's program, and the folder with its test data."""
    peer, data = directory / "porcupine", os.environ.get(HISTORIES)
    if (
        not shutil.which("go")
        or subprocess.run(["go", "build", "-buildvcs=false", "-o", peer], cwd=PEER, timeout=600).returncode
    ):
        return None, Path(data or directory)
    listing = ["go", "list", "-m", "-f", "{{.Dir}}", "github.com/anishathalye/porcupine"]
    return peer, Path(data or subprocess.check_output(listing, cwd=PEER, text=True, timeout=60).strip())


def _beside(what: str, model: str, paths: list[Path], peer: Path | None) -> str:
    ours = _measure([*OURS, model, "60", "verdicts"], paths)
    line = f"{what}: {ours.seconds:.3f} s, peak {ours.peak_mb:,.0f} MB, {ours.verdicts.count('valid')} valid"
    if peer is None:
        return line
    theirs = _measure([str(peer), model, str(PEER_SECONDS), str(MEMORY_MB)], paths)
    agreed = "the same verdicts" if theirs.verdicts == ours.verdicts else "OTHER VERDICTS"
    agreed = "stopped without a verdict" if "unknown" in theirs.verdicts else agreed
    return f"{line}; Porcupine {theirs.seconds:.3f} s, {agreed}: {theirs.seconds / ours.seconds:.1f} times our time"


def _run_each(model: str, size: int, validity: str, directory: Path, peer: Path | None) -> list[Sides]:
    """Run both sides once on the history of each seed."""
    kind, path = model.removeprefix(OWN), directory / "timeouts.edn"
    runs = []
    for seed in SEEDS:
        path.write_text("".join(with_timeouts(kind, size, seed, valid=validity == "valid")))
        ours = _measure([*OURS, model, str(SHORT_SECONDS), "verdicts"], [path], repeats=1)
        theirs = None
        if peer:
            theirs = _measure([str(peer), kind, str(SHORT_SECONDS), str(MEMORY_MB)], [path], repeats=1)
        runs.append(Sides(ours, theirs))
    return runs


def _each(runs: list[Sides]) -> str:
    """The time of a search differs widely between histories, so each one is shown."""

    def listed(side: list[Measured]) -> str:
        return ", ".join(f"{run.seconds:.3f} s {run.verdicts[0]}" for run in side)

    line = f"ours {listed([run.ours for run in runs])}"
    if theirs := [run.theirs for run in runs if run.theirs]:
        line += f"; Porcupine {listed(theirs)}"
    return line


def _totals(runs: list[Sides]) -> str:
    """A run without a verdict only shows the limit.  So the histories that both sides decide get a sum of their own."""

    def total(side: list[Measured]) -> str:
        decided = sum(run.is_decided for run in side)
        return f"{sum(run.seconds for run in side):.3f} s, {decided} of {len(side)} decided"

    line = f"ours {total([run.ours for run in runs])}"
    pairs = [(ours, theirs) for ours, theirs in runs if theirs]
    if not pairs:
        return line
    line += f"; Porcupine {total([theirs for _, theirs in pairs])}"
    decided = [(ours, theirs) for ours, theirs in pairs if ours.is_decided and theirs.is_decided]
    our_seconds = sum(ours.seconds for ours, _ in decided)
    their_seconds = sum(theirs.seconds for _, theirs in decided)
    return f"{line}; the {len(decided)} that both decide: ours {our_seconds:.3f} s, Porcupine {their_seconds:.3f} s"


def _measure(command: list[str], paths: list[Path], *, repeats: int = 5) -> Measured:
    """Return the median run.  A run of more than 5 s is not repeated."""
    runs: list[Measured] = []
    while len(runs) < repeats and not (runs and runs[0].seconds > 5):
        *verdicts, seconds, peak_kb = subprocess.check_output([*command, *paths], text=True, timeout=3600).split()
        runs.append(Measured(float(seconds), int(peak_kb) / 1024, verdicts))
    return sorted(runs)[len(runs) // 2]


if __name__ == "__main__":
    begun = time.process_time()
    name, limit, mode, *files = sys.argv[1:]
    judge = partial(check, seconds=float(limit), memory_mb=MEMORY_MB, explain=mode == "explain")
    chosen = OWN_MODELS[name.removeprefix(OWN)] if name.startswith(OWN) else name
    found = [judge(file, chosen).validity for file in files]
    print(*found, time.process_time() - begun, getrusage(RUSAGE_SELF).ru_maxrss)
