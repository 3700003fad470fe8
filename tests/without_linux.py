"""A plugin of pytest that skips what needs Linux.  tests/conftest.py loads it only on other systems.

A test or a whole file is skipped if it fails because a part of Linux is missing: a name like `os.O_PATH`, or a file in
/proc.  But the test must have asked for that part itself, or have called one of the modules in `ONLY_ON_LINUX`.  If it
has come there through any other module of ours, it fails, because a user of that system would meet the same crash.

Tests in which the harness starts real nodes are skipped, too.  A test that needs Linux in any other way says so with
`@pytest.mark.linux("for what")`.
"""

import traceback
from pathlib import Path

import pytest

from harness.support.places import ROOT

SYSTEM_MODULES = ("errno", "fcntl", "mmap", "os", "resource", "select", "signal", "socket", "time")
PRODUCT = ("api/", "checkers/", "faults/", "harness/", "knhk_")
ONLY_ON_LINUX = (
    "faults/relay_udp/",
    "faults/switch/",
    "harness/backends/containers/",
    "harness/backends/local/",
    "harness/backends/maelstrom/",
    "harness/backends/namespaces/",
    "harness/backends/simulated_containers/",
    "harness/backends/simulator/lockstep/",
    "harness/backends/vdso.py",
)


def missing_part(error: BaseException) -> str | None:
    """Return the part of Linux whose absence has caused the error."""
    if isinstance(error, AttributeError) and getattr(error.obj, "__name__", None) in SYSTEM_MODULES:
        return f"{error.obj.__name__}.{error.name}"
    if isinstance(error, ImportError) and error.name in SYSTEM_MODULES:
        return f"a name in {error.name}"
    if isinstance(error, FileNotFoundError) and str(error.filename).startswith("/proc"):
        return "/proc"
    return None


def called_module(error: BaseException) -> str | None:
    """Return the file of the product that the test has called.  Our plugin of pytest comes before the test."""
    is_in_test = False
    for frame, _ in traceback.walk_tb(error.__traceback__):
        file = str(Path(frame.f_code.co_filename)).removeprefix(f"{ROOT}/")
        if file.startswith("tests/"):
            is_in_test = True
        elif is_in_test and file.startswith(PRODUCT):
            return file
    return None


def reason_to_skip(error: BaseException) -> str | None:
    if isinstance(error, pytest.Collector.CollectError) and error.__cause__:
        error = error.__cause__
    module = called_module(error)
    if module and not module.startswith(ONLY_ON_LINUX):
        return None
    part = missing_part(error)
    return f"needs Linux: this system lacks {part}" if part else None


def skip_if_linux_is_missing(report, call: pytest.CallInfo, path: Path) -> None:
    if call.excinfo and (reason := reason_to_skip(call.excinfo.value)):
        report.outcome = "skipped"
        report.longrepr = (str(path), 1, f"Skipped: {reason}")


@pytest.hookimpl(trylast=True)  # conftest.py completes the marks
def pytest_itemcollected(item: pytest.Item) -> None:
    if mark := item.get_closest_marker("linux"):
        item.add_marker(pytest.mark.skip(reason=f"needs Linux {mark.args[0]}"))
    elif item.get_closest_marker("real_nodes") and not item.nodeid.startswith("tests/knhk_mesh/"):
        item.add_marker(pytest.mark.skip(reason="needs Linux for real nodes"))


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector):
    report = yield
    if report.failed:
        skip_if_linux_is_missing(report, report.call, collector.path)
        if report.skipped:
            del report.call  # pytest would offer its exception to a debugger
    return report


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo):
    report = yield
    if report.failed:
        skip_if_linux_is_missing(report, call, item.path)
    return report
