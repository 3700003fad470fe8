"""A program that runs the property tests in rounds, each with more examples.  `night_laws` starts and ends it.

The properties of the CRDTs are one round ahead of the others: they have two rounds before the others have their first.
A night may end in the middle of a round.  So each round begins with the properties that have had the fewest examples,
in earlier nights and in this one together.

Each result goes into a file at once, so the program can be killed at any time.  Each round is a new process, because
Hypothesis fixes a property's settings when its module is imported.
"""

from __future__ import annotations

import gc
import multiprocessing
import os
import random
import signal
import sys
from collections import Counter
from collections.abc import Generator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, NamedTuple

import msgspec
import pytest

from harness.nightly.night_laws import CRDT_TESTS, EARLIER, RESULTS, Status, Turn, error_line, examples_passed
from harness.plan.reading import read_lines
from harness.support.output import say


class Step(NamedTuple):
    """A planned round: for the properties of the CRDTs, or for all others."""

    of_crdts: bool
    examples: int


@dataclass(frozen=True, eq=False)
class Round:
    """One run of pytest, and its plugin.  With `shrink`, it repeats only these failed properties and shrinks them."""

    scratch: Path
    paths: tuple[str, ...]
    examples: int
    seed: int
    shrink: frozenset[str] = frozenset()
    so_far: Mapping[str, int] = field(default_factory=dict)
    """The examples that each property has had before this round."""
    tried: Counter[str] = field(default_factory=Counter)
    """The examples that each property has passed in this round."""

    def run(self) -> int:
        """Return pytest's exit code."""
        say(f"{'shrinking' if self.shrink else 'round'}: {self.examples} examples, seed {self.seed}")
        arguments = [*self.paths, "-m", "hypothesis", "-q", "--tb=no", "-p", "no:cacheprovider", "--rootdir=."]
        arguments += [f"--hypothesis-seed={self.seed}", f"--basetemp={self.scratch / 'tmp'}"]
        gc.freeze()  # pytest and Hypothesis collect garbage several times, and need not visit our modules
        process = multiprocessing.get_context("fork").Process(target=lambda: sys.exit(pytest.main(arguments, [self])))
        process.start()
        process.join()
        return process.exitcode or 0

    def pytest_sessionstart(self) -> None:
        from hypothesis import Phase, settings  # pytest must import it first, to rewrite its assertions

        # Shrinking takes minutes, and the end of the night would lose a failure that is not recorded before.
        phases = [Phase.explicit, Phase.generate, Phase.target, *([Phase.shrink] if self.shrink else [])]
        chosen = settings(max_examples=self.examples, phases=phases, derandomize=False, report_multiple_bugs=False)
        settings.register_profile("round", chosen)
        settings.load_profile("round")

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        if self.shrink:
            items[:] = [item for item in items if item.nodeid in self.shrink]
        random.Random(self.seed).shuffle(items)  # among properties with equally many examples, chance decides
        items.sort(key=lambda item: self.so_far.get(item.nodeid, 0))
        for item in items:
            self._record(item.nodeid, "collected")

    @pytest.hookimpl(wrapper=True, trylast=True)  # inside Hypothesis's own plugin, which sets the collector too
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None, None, None]:
        from hypothesis.statistics import collector

        def count(statistics: Mapping[str, Any]) -> None:
            cases = statistics.get("generate-phase", {}).get("test-cases", ())
            self.tried[item.nodeid] += sum(case["status"] == "valid" for case in cases)

        with collector.with_value(count):  # type: ignore[arg-type]
            return (yield)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self._record_failure(report, "uncollected")

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            self._record_failure(report, "failed")
        elif report.skipped or report.when == "call":
            self._record(report.nodeid, "skipped" if report.skipped else "passed")

    def _record_failure(self, report: pytest.CollectReport | pytest.TestReport, outcome: Status) -> None:
        say("", f"FAILED {report.nodeid}", *report.longreprtext.splitlines())
        self._record(report.nodeid, outcome, error_line(report.longreprtext))

    def _record(self, test: str, outcome: Status, error: str = "") -> None:
        tried = self.tried[test] if outcome == "passed" else 0
        with (self.scratch / RESULTS).open("ab") as file:
            file.write(msgspec.json.encode(Turn(test, outcome, self.examples, error, tried)) + b"\n")


def steps(rounds: Sequence[int]) -> list[Step]:
    """Return the rounds in their order.  The CRDTs stay one round ahead."""
    planned = [Step(of_crdts=True, examples=rounds[0])]
    for number, examples in enumerate(rounds):
        if number + 1 < len(rounds):
            planned.append(Step(of_crdts=True, examples=rounds[number + 1]))
        planned.append(Step(of_crdts=False, examples=examples))
    return planned


def _paths(step: Step, results: Sequence[Turn]) -> tuple[str, ...]:
    """Return what pytest must collect.  To collect all tests takes seconds, so only one round does that."""
    if step.of_crdts:
        return (CRDT_TESTS,)
    files = {result.test.partition("::")[0] for result in results if not result.is_of_crdts}
    return tuple(sorted(files)) or ("tests", f"--ignore={CRDT_TESTS}")


def main(scratch: Path, limit_s: int, *rounds: int) -> int:
    """Run the rounds until one fails.  After `limit_s`, kill the group of processes that this one leads."""
    signal.signal(signal.SIGALRM, lambda *_: os.killpg(os.getpid(), signal.SIGKILL))
    signal.alarm(limit_s)
    earlier = Counter(msgspec.json.decode((scratch / EARLIER).read_bytes(), type=dict[str, int]))
    results: list[Turn] = []
    for step in steps(rounds):
        if step.of_crdts and not Path(CRDT_TESTS).is_dir():
            continue
        so_far = earlier + Counter(examples_passed(results))
        current = Round(scratch, _paths(step, results), step.examples, random.getrandbits(32), so_far=so_far)
        code = current.run()
        results = read_lines(scratch / RESULTS, Turn)
        if code == pytest.ExitCode.TESTS_FAILED and (failed := {r.test for r in results if r.outcome == "failed"}):
            replace(current, shrink=frozenset(failed)).run()
        if code:
            return code
    return 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), *map(int, sys.argv[2:])))
