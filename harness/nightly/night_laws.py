"""The property tests of a nightly run: starts them in the background, ends them, and says how far they came.

They run in rounds with growing numbers of examples (`law_rounds`), so that a short night also tests every property.
Those of the CRDTs come first.
"""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Literal

import msgspec

from checkers.words import clip
from harness.backends.local.processes import marks
from harness.nightly.record import Properties
from harness.plan.reading import read_lines
from harness.support.places import ROOT, in_checkout

ROUNDS = (5, 25, 100, 500, 2_500, 20_000)
"""The examples per property in each round."""
LAWS_SAID = "laws.txt"
TURNS = "laws.jsonl"
"""The file in the store with one `Turn` in each line."""
RESULTS = "results.jsonl"
EARLIER = "earlier.json"
"""The file in the scratch directory with the examples that each property has had in earlier nights."""
CRDT_TESTS = "tests/knhk_mesh/crdt/"
ONLY_REFERENCE = "these property tests are only for the reference mesh, in a checkout"
ENDING_S = 20.0
"""A night waits so long beyond its time, if a property has not had its first turn."""
ORPHAN_S = 3600
"""So long after the night's time, the tests end themselves.  That matters if the night was killed."""
NAMED_MAX = 5
ERROR_CHARACTERS_MAX = 200
NO_TESTS = 5
"""pytest's exit code if it collects nothing."""
_ERROR = re.compile(r"(E +)?[\w.]*(Error|Exception|ERROR):")

Status = Literal["collected", "passed", "failed", "skipped", "uncollected"]


class Turn(msgspec.Struct, frozen=True):
    """What happened to the property `test` in the round with up to so many `examples`.

    It has passed `tried` examples.  These are fewer if the property has few possible inputs.

    If the outcome is "uncollected", `test` is a file that pytest could not import, and `error` says why.
    """

    test: str
    outcome: Status
    examples: int
    error: str = ""
    tried: int = 0

    @property
    def is_of_crdts(self) -> bool:
        return self.test.startswith(CRDT_TESTS)


@dataclass(frozen=True)
class Laws:
    """Property tests that run.  `until` is the end of the night on the monotonic clock."""

    process: subprocess.Popen[bytes]
    scratch: TemporaryDirectory[str]
    until: float
    output: Path

    def results(self) -> list[Turn]:
        *whole_lines, _ = Path(self.scratch.name, RESULTS).read_bytes().split(b"\n")
        return [msgspec.json.decode(line, type=Turn) for line in whole_lines]


def begin_laws(store: Path, seconds: float, earlier: Mapping[str, int] | None = None) -> Laws | None:
    """Start the property tests for a night with `seconds` left.  Return None without a checkout, which has them.

    `earlier` has the number of examples that each property has had in earlier nights.
    """
    if not in_checkout():
        return None
    seconds = max(0.0, seconds)
    scratch = TemporaryDirectory(prefix="knhk-laws-", ignore_cleanup_errors=True)
    Path(scratch.name, RESULTS).touch()
    Path(scratch.name, EARLIER).write_bytes(msgspec.json.encode(dict(earlier or {})))
    limit_s = int(min(seconds + ORPHAN_S, 2**31 - 1))
    with (store / LAWS_SAID).open("wb") as output:
        process = subprocess.Popen(
            [sys.executable, "-m", "harness.nightly.law_rounds", scratch.name, str(limit_s), *map(str, ROUNDS)],
            cwd=ROOT,
            env={**os.environ, **marks(), "HYPOTHESIS_PROFILE": "nightly", "PYTEST_ADDOPTS": "", "COLUMNS": "200"},
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            process_group=0,
        )
    return Laws(process, scratch, time.monotonic() + seconds, store / LAWS_SAID)


def end_laws(handle: Laws | None) -> tuple[bool | None, str, str]:
    """End the property tests.  Return whether they held, a summary, and the file in the store that has the details.

    The first is None if no property failed, but one had no turn.
    """
    if handle is None:
        return None, f"left out: {ONLY_REFERENCE}", ""
    with handle.scratch:
        try:
            _await_first_round(handle)
            code = handle.process.poll()
        finally:
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(handle.process.pid, signal.SIGKILL)
            handle.process.wait()
        results = handle.results()
        with suppress(OSError):  # the night names a store that cannot be written
            handle.output.with_name(TURNS).write_bytes(msgspec.json.Encoder().encode_lines(results))
        if reason := _why_none_ran(results, code, handle.output):
            return False, f"no property was tried: {reason}", LAWS_SAID
        return *_summary(results, code), LAWS_SAID


def read_properties(store: Path, *, ok: bool | None) -> Properties:
    """Return what the property tests have done.  `ok` is the first value that `end_laws` has returned."""
    turns = read_lines(store / TURNS, Turn)
    of_crdts = [turn for turn in turns if turn.is_of_crdts]
    ended_in_crdts = not turns or turns[-1].is_of_crdts
    failed = sorted({turn.test for turn in of_crdts if turn.outcome == "failed"})
    return Properties(
        crdt=examples_passed(of_crdts),
        others=examples_passed(turn for turn in turns if not turn.is_of_crdts),
        failed=failed,
        broke_off=ok is False and ended_in_crdts and not failed,
    )


def examples_passed(turns: Iterable[Turn]) -> dict[str, int]:
    """Return the examples of each property in all rounds together.  A property without a turn has 0."""
    examples: Counter[str] = Counter()
    for turn in turns:
        if turn.outcome != "uncollected":
            examples[turn.test] += turn.tried
    return dict(sorted(examples.items()))


def _why_none_ran(results: list[Turn], code: int | None, output: Path) -> str:
    """Return why pytest ended before the first property.  Return nothing if it did not."""
    if any(result.outcome not in ("collected", "uncollected") for result in results):
        return ""
    if uncollected := _uncollected(results):
        return uncollected
    if results or code is None:
        return ""
    if code == NO_TESTS:
        return "pytest found no Hypothesis test in tests/"
    return f"pytest ended with exit code {code}: {error_line(output.read_text(errors='replace'))}"


def _uncollected(results: list[Turn]) -> str:
    files = [result for result in results if result.outcome == "uncollected"]
    if not files:
        return ""
    more = f" (and {len(files) - 1} more)" if len(files) > 1 else ""
    return f"pytest cannot collect {files[0].test}{more}: {files[0].error}"


def error_line(report: str) -> str:
    """Return the line of pytest's report that names the error."""
    lines = [line.strip() for line in report.splitlines() if line.strip()]
    errors = [line.removeprefix("E ").strip() for line in lines if _ERROR.match(line)]
    return clip((errors or lines or ["no output"])[-1], ERROR_CHARACTERS_MAX)


def _await_first_round(laws: Laws) -> None:
    """Wait for properties that have had no turn, unless the night ends before its time, as after Ctrl-C."""
    while -1 < time.monotonic() - laws.until < ENDING_S and laws.process.poll() is None:
        results = laws.results()
        if _others_have_begun(results) and not _without_turn(results):
            return
        time.sleep(0.1)


def _others_have_begun(results: list[Turn]) -> bool:
    """Whether pytest has collected the properties that are not those of the CRDTs."""
    return not all(result.is_of_crdts for result in results)


def _without_turn(results: list[Turn]) -> set[str]:
    return {result.test for result in results} - {result.test for result in results if result.outcome != "collected"}


def _summary(results: list[Turn], code: int | None) -> tuple[bool | None, str]:
    """`code` is the exit code of the tests, or None if they still ran."""
    examples = examples_passed(results)
    failed = sorted({result.test for result in results if result.outcome == "failed"})
    held = {result.test for result in results if result.outcome == "passed"}.difference(failed)
    waiting = _without_turn(results)
    words = f"{len(held)} of {len(examples)} properties held" if examples else "no property was tried"
    if held:
        words += f", in {sum(examples[test] for test in held):,} examples"
    if waiting:
        words += f"; {len(waiting)} had no full turn"
    if skipped := set(examples).difference(held, failed, waiting):
        words += f"; {len(skipped)} skipped"
    if failed:
        more = ", ..." if len(failed) > NAMED_MAX else ""
        return False, f"{words}; {len(failed)} FAILED: {', '.join(failed[:NAMED_MAX])}{more}"
    if uncollected := _uncollected(results):
        return False, f"{words}; {uncollected}"
    if code:
        return False, f"{words}; pytest broke off with exit code {code}"
    if examples and not _others_have_begun(results):
        return None, f"{words}; these are the CRDTs' properties, and the time was over before the others began"
    return (True if held and not waiting else None), words
