"""A plugin of pytest that divides the tests by their measured time.

tests/slow.txt lists the test functions whose cases take more than SLOW_S on average.  Their tests get the mark `slow`,
so `make test` leaves them out.  `--record-slow` renews the list for the tests that ran.

That option also names the functions that it has added to the list.  Without it, a slow test gets no comment.  Tests
with real nodes or with the mark `smoke` are not timed: their part does not depend on their time.
"""

from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

import pytest

LIST = "tests/slow.txt"
HEADING = "# Tests that are too slow for `make test`. `make test-times` writes this file; see tests/timing.py."
SLOW_S = 0.05
NAMED_MAX = 10


@dataclass
class Measured:
    """The time of one test function, with its fixtures."""

    cases: int = 0
    seconds: float = 0.0

    def is_slow(self, *, was_slow: bool) -> bool:
        """A listed test must become twice as fast, or each measurement would move the tests near the limit."""
        limit_s = SLOW_S / 2 if was_slow else SLOW_S
        return self.seconds > self.cases * limit_s


def function_of(nodeid: str) -> str:
    return nodeid.partition("[")[0]


def read_list(path: Path) -> set[str]:
    lines = path.read_text().splitlines() if path.exists() else []
    return {line.strip() for line in lines if line.strip() and not line.startswith("#")}


class Timing:
    """With several workers, each worker marks its tests, and the controller gets all reports."""

    def __init__(self, config: pytest.Config) -> None:
        self.config = config
        self.listed = read_list(config.rootpath / LIST)
        self.measured: dict[str, Measured] = defaultdict(Measured)
        self.not_passed: set[str] = set()

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        if function_of(item.nodeid) in self.listed:
            item.add_marker("slow")

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if "real_nodes" in report.keywords or "smoke" in report.keywords:
            return
        function = function_of(report.nodeid)
        self.measured[function].seconds += report.duration
        if report.when == "setup":
            self.measured[function].cases += 1
        if not report.passed:
            self.not_passed.add(function)

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        if self.config.getoption("record_slow", False):
            slow = self._record()
            self._show_new(slow - self.listed, terminalreporter)
            terminalreporter.line(f"{LIST} lists {len(slow)} test functions")

    def _record(self) -> set[str]:
        """Write the list, and return its functions."""
        slow = {function for function in self.listed if self._exists(function)}
        for function, measured in self.measured.items():
            if measured.is_slow(was_slow=function in self.listed):
                slow.add(function)
            elif function not in self.not_passed:  # a test that failed or was skipped did only part of its work
                slow.discard(function)
        (self.config.rootpath / LIST).write_text("\n".join([HEADING, *sorted(slow), ""]))
        return slow

    def _exists(self, function: str) -> bool:
        file, name, *_ = function.split("::")
        path = self.config.rootpath / file
        return path.is_file() and name in path.read_text()

    def _show_new(self, functions: set[str], terminal: pytest.TerminalReporter) -> None:
        if not functions:
            return
        new = sorted(functions, key=lambda function: self.measured[function].seconds, reverse=True)
        terminal.section("new slow tests")
        for function in new[:NAMED_MAX]:
            terminal.line(f"{self.measured[function].seconds:5.1f} s  {function}")
        if len(new) > NAMED_MAX:
            terminal.line(f"and {len(new) - NAMED_MAX} more")
        terminal.line("`make test` now leaves these out. If you can, make them faster instead.")
