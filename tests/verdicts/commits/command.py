"""Plays sequences of commits, and names each wrong result."""

from __future__ import annotations

from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from importlib import import_module
from multiprocessing import get_context
from textwrap import indent

from verdicts.commits.sequence import play

LOADED_ONCE = ("harness.cli.commands", "harness.cli.search_commands", "harness.api.pytest_plugin")


def play_sequences(seeds: range, jobs: int) -> int:
    """Print each sequence's result, and the totals.  Return the exit code."""
    for module in LOADED_ONCE:
        import_module(module)
    wrong = Counter[str]()
    commands = 0
    with ProcessPoolExecutor(jobs, get_context("fork")) as pool:
        for number, outcome in enumerate(pool.map(play, seeds), start=1):
            result = f"WRONG {outcome.wrong}" if outcome.wrong else "right"
            print(f"[{number}/{len(seeds)}] sequence {outcome.seed}: {result} ({outcome.seconds} s)", flush=True)
            commands += outcome.commands
            if outcome.wrong:
                wrong[outcome.wrong] += 1
                print(indent("\n".join([*outcome.steps, "", outcome.output]), "    "), flush=True)
    totals = "; ".join(f"wrong {colour}s: {wrong[colour]}" for colour in ("green", "red", "unknown"))
    print(f"\nsequences: {len(seeds)}, with {commands} commands; {totals}")
    return 1 if wrong else 0
