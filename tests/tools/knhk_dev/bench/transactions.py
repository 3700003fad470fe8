"""Measures the checker for transactions beside adya, on the same files.

Each side is one whole command, with its start, its reading and its explanations.  The time is processor time.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Iterable, Iterator
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from knhk_dev.bench.causal_histories import replicate, with_fractured_read, with_stale_read
from knhk_dev.bench.transaction_histories import Event, edn_lines, json_lines, simulate

SIZE = 10**5
REPEATS = 3
ADYA = "adya@0.1.0"
CHECK = [sys.executable, "-P", "-m", "harness", "check"]
OURS = [*CHECK, "--model", "list-append"]
TIME_OUTS = 0.02
VERDICTS = {0: "valid", 1: "invalid", 2: "unknown"}
"""By exit code, for both programs."""


class Measured(NamedTuple):
    seconds: float
    peak_mb: float
    verdict: str

    def __str__(self) -> str:
        return f"{self.seconds:.2f} s, peak {self.peak_mb:,.0f} MB, {self.verdict}"


def bench() -> Iterator[str]:
    with TemporaryDirectory(prefix="knhk-bench-") as name:
        directory = Path(name)
        peer = shutil.which("adya") or _build_peer(directory)
        if peer is None:
            yield f"adya is left out: it is not on PATH, and `cargo install {ADYA}` did not work"
        first = None
        for what, level, size, suffix, lines in (
            ("JSON Lines", "strict", SIZE, "jsonl", json_lines),
            ("EDN", "strict", SIZE, "edn", edn_lines),
            ("JSON Lines, with write skew", "snapshot", SIZE, "jsonl", json_lines),
            ("JSON Lines", "strict", 10 * SIZE, "jsonl", json_lines),
        ):
            with (path := directory / f"history.{suffix}").open("w") as stream:
                stream.writelines(lines(simulate(level, size)))
            is_long = size > SIZE  # adya would need several GB
            ours = _median([*OURS, str(path)], 1 if is_long else REPEATS)
            line = f"{size:,} transactions from {what}: {ours}"
            line += f", {ours.seconds / first.seconds:.1f} times the first" if first else ""
            first = first or ours
            if peer is not None and not is_long:
                theirs = _median([peer, "check", "--model", "list-append", str(path)], REPEATS)
                line += f"; adya {theirs}: {theirs.seconds / ours.seconds:.1f} times our time"
            yield line
        yield _one_stale_read(directory / "history.jsonl")
        yield from weak_models(directory / "history.jsonl")


def _one_stale_read(path: Path) -> str:
    """That read puts nearly all transactions on cycles."""
    _write(path, simulate("strict", SIZE))
    valid = _median([*OURS, str(path)], REPEATS)
    _write(path, with_stale_read(simulate("strict", SIZE)))
    invalid = _median([*OURS, str(path)], REPEATS)
    return f"{SIZE:,} transactions with one stale read: {invalid}, {invalid.seconds / valid.seconds:.1f} times as long"


def weak_models(path: Path) -> Iterator[str]:
    """Ten replicas write the histories, so reads are stale and writes concurrent.  Each time-out begins a session.

    With time-outs, each history is checked again with one read that its model forbids.
    """
    for workload, size, time_outs, model in (
        ("list-append", SIZE, 0, "causal"),
        ("list-append", SIZE, TIME_OUTS, "causal"),
        ("list-append", SIZE, TIME_OUTS, "read-atomic"),
        ("rw-register", SIZE, 0, "causal"),
        ("rw-register", SIZE, TIME_OUTS, "causal"),
        ("rw-register", SIZE, TIME_OUTS, "read-atomic"),
        ("rw-register", 10 * SIZE, TIME_OUTS, "causal"),
    ):
        command = [*CHECK, "--model", workload, "--consistency-models", model, str(path)]
        repeats = 1 if size > SIZE else REPEATS
        history = partial(replicate, size, workload=workload, crashes=time_outs)
        _write(path, history())
        valid = _median(command, repeats)
        yield f"{size:,} transactions of {workload} with {time_outs:.0%} timeouts, {model}: {valid}"
        if not time_outs:
            continue
        is_causal = model == "causal"
        _write(path, with_stale_read(history()) if is_causal else with_fractured_read(history(), workload=workload))
        invalid = _median(command, repeats)
        ratio = invalid.seconds / valid.seconds
        yield f"  with one {'stale' if is_causal else 'fractured'} read: {invalid}, {ratio:.1f} times as long"


def _write(path: Path, events: Iterable[Event]) -> None:
    with path.open("w") as stream:
        stream.writelines(json_lines(events))


def _build_peer(directory: Path) -> str | None:
    """adya's default features are drivers for databases, which its checker does not need."""
    command = ["cargo", "install", ADYA, "--locked", "--no-default-features", "--root", str(directory)]
    try:
        subprocess.run(command, check=True, timeout=600)
    except (OSError, subprocess.SubprocessError):
        return None
    return str(directory / "bin" / "adya")


def _median(command: list[str], repeats: int) -> Measured:
    return sorted(measure_command(command) for _ in range(repeats))[repeats // 2]


def measure_command(command: list[str], *, cwd: str | None = None) -> Measured:
    with subprocess.Popen(command, cwd=cwd, stdout=subprocess.DEVNULL) as process:
        try:
            _, status, usage = os.wait4(process.pid, 0)
        except BaseException:
            process.kill()
            raise
    code = os.waitstatus_to_exitcode(status)
    return Measured(usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024, VERDICTS.get(code, f"EXIT CODE {code}"))
