"""Gives the processor seconds until a sweep finds each planted bug, for one commit or for two side by side.

Each try is kept under its commit, so a second call makes only the missing tries.  With two commits, the exit code is 1
if the second finds fewer bugs of some subject.
"""

from __future__ import annotations

import argparse
import sys
import threading
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from fnmatch import fnmatch
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec

from harness.support.errors import EXIT_BAD_INPUT, EXIT_INTERRUPTED, EXIT_INVALID, EXIT_VALID, BadInput
from harness.support.places import ROOT
from harness.workers.room import processors

from . import mutations, table
from .bugs import Bug, all_bugs
from .checkout import commit_of, unpack
from .sweep import Try, try_once

SEEDS_APART = 100_000
Tries = dict[tuple[str, int], Try]
"""By the bug's name and the first seed."""


def main(arguments: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="make scoreboard", description=__doc__)
    parser.add_argument(
        "bugs", nargs="*", metavar="BUG", help="a subject such as zab, or a pattern such as 'raft/read-*'"
    )
    parser.add_argument("--commit", default="HEAD", help="the commit to measure")
    parser.add_argument("--against", metavar="COMMIT", help="an earlier commit, for comparison")
    parser.add_argument("--tries", type=_positive, default=3, help="first seeds for each bug")
    parser.add_argument("--seconds", type=_positive, default=120, help="CPU seconds for each try")
    parser.add_argument("--jobs", type=_positive, default=processors(), help="tries at a time")
    parser.add_argument("--store", type=Path, default=ROOT / "store" / "scoreboard", help="where the tries are kept")
    parser.add_argument("--draw", type=int, metavar="SEED", help="only draw new held-out mutations, for these commits")
    options = parser.parse_args(arguments)
    try:
        if options.draw is not None:
            mutations.draw(options.draw, options.jobs, _commits(options))
            return EXIT_VALID
        return _score(options)
    except BadInput as error:
        print(error, file=sys.stderr)
        return EXIT_BAD_INPUT
    except KeyboardInterrupt:
        return EXIT_INTERRUPTED


def _positive(text: str) -> int:
    if not text.isdigit() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text} is no whole number above 0")
    return int(text)


def _commits(options: argparse.Namespace) -> list[str]:
    return [commit_of(revision) for revision in (options.against, options.commit) if revision]


def _score(options: argparse.Namespace) -> int:
    wanted = list(product(range(0, options.tries * SEEDS_APART, SEEDS_APART), chosen_bugs(options.bugs)))
    commits = _commits(options)
    tries = {commit: _stored(options.store / f"{commit}.jsonl", options.seconds) for commit in commits}
    _make_missing(tries, wanted, options)
    times = {
        commit: table.times_of([tries[commit][bug.full_name, seed] for seed, bug in wanted], options.seconds)
        for commit in commits
    }
    _print_table([["CPU seconds", *times], *table.bug_rows(times)])
    _print_table([[f"within {options.seconds} s", *times], *table.subject_rows(times)])
    if worse := table.worse_subjects(times[commits[0]], times[commits[-1]]):
        print(f"\n{commits[-1]} finds fewer bugs of: {', '.join(worse)}")
        return EXIT_INVALID
    return EXIT_VALID


def chosen_bugs(patterns: Sequence[str]) -> list[Bug]:
    bugs = list(all_bugs())
    chosen = {}
    for pattern in patterns or ["*"]:
        fitting = {bug.full_name: bug for bug in bugs if pattern == bug.subject or fnmatch(bug.full_name, pattern)}
        if not fitting:
            subjects = ", ".join(dict.fromkeys(bug.subject for bug in bugs))
            raise BadInput(pattern, "", f"names no bug; the subjects are {subjects}")
        chosen |= fitting
    return list(chosen.values())


def _stored(file: Path, limit_s: float) -> Tries:
    results = msgspec.json.Decoder(Try).decode_lines(file.read_bytes()) if file.exists() else []
    return {(result.bug, result.first_seed): result for result in results if result.decides(limit_s)}


def _make_missing(tries: dict[str, Tries], wanted: Sequence[tuple[int, Bug]], options: argparse.Namespace) -> None:
    """The commits take turns, so that both meet the same machine."""
    missing = [
        (commit, seed, bug) for seed, bug in wanted for commit in tries if (bug.full_name, seed) not in tries[commit]
    ]
    options.store.mkdir(parents=True, exist_ok=True)
    stop = threading.Event()
    with TemporaryDirectory() as scratch, ThreadPoolExecutor(options.jobs) as pool:
        checkouts = {commit: unpack(commit, Path(scratch, commit)) for commit in {commit for commit, _, _ in missing}}
        try:
            futures = {
                pool.submit(try_once, bug, checkouts[commit], seed, options.seconds, stop): commit
                for commit, seed, bug in missing
            }
            for number, future in enumerate(as_completed(futures), 1):
                commit, result = futures[future], future.result()
                tries[commit][result.bug, result.first_seed] = result
                with (options.store / f"{commit}.jsonl").open("ab") as file:
                    file.write(msgspec.json.encode(result) + b"\n")
                end = result.found_by or result.trouble or ("only unknown" if result.had_unknown else "missed")
                print(f"{number}/{len(missing)} {commit} {result.bug}: {result.seconds} s, {end}", file=sys.stderr)
        finally:
            stop.set()
            pool.shutdown(cancel_futures=True)


def _print_table(rows: Sequence[Sequence[str]]) -> None:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    print()
    for row in rows:
        print("   ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip())
