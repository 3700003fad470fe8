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

from checkers.linear.model import ILLEGAL, Call, Model
from harness.api.histories import check, read_text

HISTORIES = "KNHK_HISTORIES"
"""Names a folder with Porcupine's test data.  The default is the test data in its Go module."""
PEER = Path(__file__).with_name("porcupine")
PEER_SECONDS = 20
SHORT_SECONDS, MEMORY_MB = 3, 1000
"""The limits of both sides for the mutex, the queue and the stack.  The memory limit holds for all cases."""
SEEDS = range(3)
CLIENTS, UNKNOWN = 20, 0.01
OURS = [sys.executable, "-P", "-m", "harness.dev.bench.linearizable"]


class Measured(NamedTuple):
    seconds: float
    peak_mb: float
    verdicts: list[str]


def _stack_step(stack: tuple[int, ...], call: Call) -> object:
    if call.action == "push":
        return (*stack, call.value)
    return stack[:-1] if call.result == (stack[-1] if stack else None) else ILLEGAL


STACK = Model(initial=(), step=_stack_step)
"""The manual's example of an own model, of which the checker knows only the step."""
ACTIONS = {"mutex": ("acquire", "release"), "queue": ("enqueue", "dequeue"), "stack": ("push", "pop")}
SIZES = [("mutex", 10_000), ("queue", 200), ("queue", 10_000), ("stack", 200), ("stack", 500)]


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
        for (model, size), valid in product(SIZES, (True, False)):
            paths = [directory / f"{seed}.edn" for seed in SEEDS]
            for seed, path in enumerate(paths):
                path.write_text("".join(with_timeouts(model, size, seed, valid=valid)))
            yield _each_beside(f"{model}, {size:,} operations, {'valid' if valid else 'invalid'}", model, paths, peer)


def with_timeouts(model: str, operations: int, seed: int, *, valid: bool) -> Iterator[str]:
    """Yield a history of 5 clients with 2% `info`.  Half of these take effect.

    An invalid history ends with more acquires than all releases allow, or with an element that is taken again.
    """
    random, (put, take), invoked = Random(seed), ACTIONS[model], 0
    processes, held, taken = list(range(5)), list[str](), "0"
    flying: dict[int, tuple[str, str, str]] = {}
    spare = 2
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
                elif held and (taken := held.pop(0 if model == "queue" else -1)) and stage == "ok":
                    value = taken
            spare += stage == "info" and action == take
            flying[client] = stage, action, value
            continue
        if stage == "idle":
            if invoked == operations:
                continue
            invoked += 1
            action = random.choice((put, take))
            value = f"{invoked}" if action == put and model != "mutex" else "nil"
            stage, _, _ = flying[client] = "invoke", action, value
        yield _line(processes[client], stage, action, value)
        processes[client] += len(processes) * (stage == "info")
    for action, value in () if valid else [(put, "nil")] * spare if model == "mutex" else [(take, taken)] * 2:
        yield _line(processes[0], "invoke", action, "nil") + _line(processes[0], "ok", action, value)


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


def _each_beside(what: str, model: str, paths: list[Path], peer: Path | None) -> str:
    """The time of a search differs widely between histories, so each one is shown, from one run."""
    sides = {"ours": [*OURS, model, str(SHORT_SECONDS), "verdicts"]}
    if peer:
        sides["Porcupine"] = [str(peer), model, str(SHORT_SECONDS), str(MEMORY_MB)]
    parts = []
    for side, command in sides.items():
        runs = [_measure(command, [path], repeats=1) for path in paths]
        parts.append(f"{side} {', '.join(f'{run.seconds:.3f} s {run.verdicts[0]}' for run in runs)}")
    return f"{what}: {'; '.join(parts)}"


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
    found = [judge(file, STACK if name == "stack" else name).validity for file in files]
    print(*found, time.process_time() - begun, getrusage(RUSAGE_SELF).ru_maxrss)
