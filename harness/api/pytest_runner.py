"""Runs a test in the runner container, if it needs containers and the user is not root.

Only such tests go there, because other tests may need the network or write files.  For each, the runner gets a pytest
of its own with the same arguments, which runs this one test and writes its reports to a file.  The pytest outside then
passes them on, as if it had run the test.  So all fixtures of the test are made anew, inside.
"""

from __future__ import annotations

import json
import os
import sys
from contextlib import chdir
from tempfile import TemporaryFile
from typing import IO, Any

import pytest

from harness.api.pytest_plugin import CorpusItem, store_of, where_of_options
from harness.api.pytest_projects import project_of
from harness.backends.containers.runner.need import needs_runner
from harness.fit.fit import RunTarget
from harness.support.errors import BadInput, HostError
from harness.support.output import plain_lines

REPORTS = 3
"""The descriptor to which the pytest inside writes."""
OUTPUT_LINES_TOLD = 20


def run_if_needed(item: pytest.Item, next_item: pytest.Item | None, *, variable: str) -> bool:
    """Run the test in the runner and report it.  Return False if this process must run it.

    The environment variable `variable` names the test to the pytest inside, which gives its value to `OneTest`.
    """
    try:
        where = item.where() if isinstance(item, CorpusItem) else where_of_options(item.config, path=item.path)
    except BadInput:  # the test says it
        return False
    if not needs_runner(where.backend, where.subject):
        return False
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    try:
        reports = _run_inside(item, where, variable)
    except (BadInput, HostError) as error:
        failure = plain_lines(str(error).splitlines())
        reports = [pytest.TestReport(item.nodeid, item.location, {}, "failed", failure, "setup")]
    # Earlier tests have left the fixtures that this one would have ended.  pytest has no public call for that.
    teardown = pytest.CallInfo.from_call(lambda: item.session._setupstate.teardown_exact(next_item), "teardown")
    if teardown.excinfo is not None or reports[-1].when != "teardown":
        reports.append(pytest.TestReport.from_item_and_call(item, teardown))
    for report in reports:
        item.ihook.pytest_runtest_logreport(report=report)
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    return True


def _run_inside(item: pytest.Item, where: RunTarget, variable: str) -> list[pytest.TestReport]:
    """Raises HostError if the test has not come to its end."""
    from harness.backends.containers.compose.program import build_for
    from harness.backends.containers.runner.files import files_of
    from harness.backends.containers.runner.launch import run_in_runner

    build_for(where.subject)  # once for the session, and not in the runner of each test
    config = item.config
    readable = [
        config.rootpath,
        item.path.parent,
        *files_of(where.subject),
        *filter(None, [project_of(config, item.path).root]),
    ]
    if replay := config.getoption("--knhk-replay"):
        readable.append((config.invocation_params.dir / replay).parent)
    only = json.dumps([item.nodeid, f"{item.path}::{item.nodeid.partition('::')[2]}"])
    with chdir(config.invocation_params.dir), TemporaryFile() as output, TemporaryFile() as reports:
        ended = run_in_runner(
            [sys.executable, "-m", "pytest", *_arguments(config)],
            readable=readable,
            writable=[store_of(config, item.path)],
            descriptors=(0, output.fileno(), output.fileno(), reports.fileno()),
            environment={variable: only},
        )
        if ended.interrupted:
            raise KeyboardInterrupt
        found = [config.hook.pytest_report_from_serializable(config=config, data=data) for data in _read(reports)]
        if not found or found[-1].when != "teardown":
            output.seek(0)
            last_lines = output.read().decode(errors="replace").splitlines()[-OUTPUT_LINES_TOLD:]
            raise HostError("\n".join([f"pytest in the runner container ended with {ended.code}:", *last_lines]))
    return found


def _read(reports: IO[bytes]) -> list[dict[str, Any]]:
    reports.seek(0)
    found = [json.loads(line) for line in reports if line.endswith(b"\n")]
    for data in found:  # JSON has no tuples, and pytest knows the reason of a skip by that type
        for key in ("longrepr", "location"):
            if isinstance(data[key], list):
                data[key] = tuple(data[key])
    return found


def _arguments(config: pytest.Config) -> list[str]:
    """Return the user's arguments, and after them those that leave all reporting to the pytest outside."""
    given = list(map(str, config.invocation_params.args))
    options = given[: given.index("--")] if "--" in given else given
    options += ["--capture=fd", f"--rootdir={config.rootpath}"]
    if config.pluginmanager.hasplugin("xdist"):
        options.append("--numprocesses=0")
    if config.pluginmanager.hasplugin("pytest_cov"):
        options.append("--no-cov")
    if config.getoption("basetemp"):
        options.append("--basetemp=/pytest")  # the user's is read-only there
    return options


class OneTest:
    """The plugin of the pytest inside."""

    def __init__(self, config: pytest.Config, only: str) -> None:
        self._config = config
        self._nodeid, argument = json.loads(only)
        config.args = [argument]
        os.set_inheritable(REPORTS, False)

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        items[:] = [item for item in items if item.nodeid == self._nodeid][:1]

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        data = self._config.hook.pytest_report_to_serializable(config=self._config, report=report)
        with os.fdopen(REPORTS, "w", closefd=False) as reports:
            print(json.dumps(data, default=str), file=reports)
