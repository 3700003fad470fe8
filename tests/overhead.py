"""A pytest plugin that reduces pytest's own work.  tests/conftest.py loads it.

The suite has about ten thousand quick tests, and most of them take less time than pytest needs to collect and report
them.  With pytest-xdist, each worker also collects all tests, and sends each report to the controller.
"""

import fcntl
import gc
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from _pytest.runner import runtestprotocol

GC_THRESHOLD = 50_000
"""The number of new objects after which the garbage collector runs.  Python's default is 700."""


def pytest_configure(config: pytest.Config) -> None:
    gc.set_threshold(GC_THRESHOLD)
    if config.getoption("brief_reports") and _is_worker(config):
        config.pluginmanager.register(BriefReports())


def _is_worker(config: pytest.Config) -> bool:
    return hasattr(config, "workerinput")


@contextmanager
def _locked(path: Path) -> Iterator[None]:
    with path.open("rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector):
    """Let the workers import a file one at a time.  The first compiles it, and the others find it in the cache."""
    if not (isinstance(collector, pytest.Module) and _is_worker(collector.config)):
        return (yield)
    with _locked(collector.path):
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config):
    """Let the workers run this hook one at a time.  In it, Hypothesis parses our modules and caches their constants."""
    if not _is_worker(config):
        return (yield)
    with _locked(Path(__file__)):
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Collect the tests without the garbage collector, because nearly all new objects live until the end."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


class BriefReports:
    """Sends the controller one report for a test that has passed, in place of three reports and two notifications.

    A test that fails or is skipped keeps all its reports.  `--durations` and `--junitxml` need all reports of all
    tests, so this is an option: `--brief-reports`.
    """

    def pytest_runtest_protocol(self, item: pytest.Item, nextitem: pytest.Item | None) -> bool:
        reports = runtestprotocol(item, log=False, nextitem=nextitem)
        if all(report.passed for report in reports):
            reports = [report for report in reports if report.when == "call"]
        for report in reports:
            item.ihook.pytest_runtest_logreport(report=report)
        return True
