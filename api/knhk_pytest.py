"""The pytest plugin.  Each seed of a campaign is a test item.  `pytest harness/` runs all bundled campaigns,
and those of the public `Mesh`.

    --knhk-backend sim       where the nodes run: sim, local or docker
    --knhk-subject FILE      the mesh to test (default: the project's, else the reference mesh)
    --knhk-seeds N           number of seeds for each campaign (default: 5 in the simulator, 1 on real nodes;
                             2 for the public `Mesh` in the simulator)
    --knhk-seed 0            the first seed
    --knhk-store DIR         directory for runs with an unexpected verdict (default: store)
    --knhk-replay PATH       run this stored plan instead of the campaigns
    --knhk-allow-skips       if the backend is missing, skip all campaigns instead of failing them

A TOML file is a campaign if the command line names it, or if it lies in a folder that `[tool.knhk]` names.  In any
other directory `campaigns`, or in a folder of it, the file must have the keys of a campaign.  The markers below come
from the campaign's faults and cluster.  The known bugs of a corpus run first.  Each file is tested with the project in
which it lies.

pytest loads this module in every project of the environment.  Such a project may have its own package `harness` or
`faults`.  So this module has a unique name, and imports the harness only to run a campaign.  Our packages have their
names only while a campaign is collected or runs, or once a test uses our API: see `knhk_hidden`.
"""

from __future__ import annotations

import os
import re
import tempfile
from collections.abc import Callable, Generator, Iterator
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from _pytest.runner import runtestprotocol

import knhk_hidden
from knhk_hidden import our_names

if TYPE_CHECKING:
    from harness.api.cluster import Cluster

CAMPAIGN_DIRECTORY = "campaigns"
CORPUS_DIRECTORY = "corpus"
MARKERS = {
    "byzantine": "campaigns with Byzantine nodes",
    "clocks": "campaigns with wrong wall clocks",
    "crashes": "campaigns that kill or pause nodes",
    "network": "campaigns that cut, slow or disturb links",
    "quorum": "campaigns with a roster: votes, certificates, partitions",
}
ONLY_TEST = "KNHK_PYTEST_ONLY"
"""In the runner container, this variable names the one test that pytest runs there."""
BUILDS = "KNHK_PYTEST_BUILDS"
"""This variable names a process, and the file in which its session notes the images that it has built."""
_SETTINGS = re.compile(
    rb"(?m)^\W*(?:tool\W*\.\W*knhk\W*[\].=]|knhk\s*(?:=\s*\{|\.)\s*(?:subject|campaigns|corpus|store))"
)
_CAMPAIGN_KEY = re.compile(rb"(?m)^\W*(name|show|workload|fault|cluster|load|check|expect|one_of)s?\W*[=.\]]")
_HEAD_BYTES = 1 << 20
_has_settings = pytest.StashKey[dict[Path, bool]]()

knhk_hidden.give_way()  # now, because pytest imports the first conftest.py before it calls a hook with the options


def pytest_addoption(parser: pytest.Parser) -> None:
    """Register the options that the module's docstring lists."""
    group = parser.getgroup("knhk", "fault campaigns")
    group.addoption("--knhk-backend", default=None, help="where the nodes run: sim (default), local or docker")
    group.addoption("--knhk-seed", type=int, default=0, help="the first seed; default 0")
    group.addoption("--knhk-seeds", type=int, default=None, help="seeds for each campaign; default 5, on real nodes 1")
    group.addoption("--knhk-subject", default=None, help="TOML file of the mesh to test; default: the project's")
    group.addoption("--knhk-store", default=None, help="directory for unexpected runs; default store")
    group.addoption("--knhk-replay", default=None, help="replay this stored run instead of the campaigns")
    group.addoption("--knhk-allow-skips", action="store_true", help="skip all campaigns if the backend is missing")


def pytest_configure(config: pytest.Config) -> None:
    """Register the markers, and refuse wrong options."""
    for name, meaning in MARKERS.items():
        config.addinivalue_line("markers", f"{name}: {meaning}")
    option = config.getoption
    seeds = option("--knhk-seeds")
    if (seeds is not None and seeds < 1) or option("--knhk-seed") < 0:
        raise pytest.UsageError("--knhk-seeds is at least 1 and --knhk-seed at least 0")
    if sum(str(word).partition("=")[0] == "--knhk-subject" for word in config.invocation_params.args) > 1:
        raise pytest.UsageError("--knhk-subject: is given twice; run pytest once for each subject")
    _share_builds(config)
    config.stash[_has_settings] = {}
    if _has_project(config):
        with our_names():
            from harness.api.pytest_projects import use_project

            use_project(config)
    if any(option(name) is not None for name in ("--knhk-backend", "--knhk-subject", "--knhk-replay")):
        with our_names():
            from harness.api.pytest_plugin import check_options

            check_options(config)
    if ONLY_TEST not in os.environ and not hasattr(config, "workerinput"):
        config.pluginmanager.register(_Conclusion())
        config.pluginmanager.register(_FailedSeeds())
    if ONLY_TEST in os.environ:
        with our_names():
            from harness.api.pytest_runner import OneTest

            config.pluginmanager.register(OneTest(config, os.environ.pop(ONLY_TEST)))


def _share_builds(config: pytest.Config) -> None:
    """Let the workers of pytest-xdist build each image once.  The file exists only after the first build."""
    patch = pytest.MonkeyPatch()
    config.add_cleanup(patch.undo)
    if hasattr(config, "workerinput") and BUILDS in os.environ:
        patch.setenv(BUILDS, f"{os.getpid()}:{os.environ[BUILDS].partition(':')[2]}")
    elif ONLY_TEST not in os.environ:
        file = Path(tempfile.gettempdir(), f"knhk-builds-{os.urandom(8).hex()}")
        config.add_cleanup(lambda: file.unlink(missing_ok=True))
        patch.setenv(BUILDS, f"{os.getpid()}:{file}")


def pytest_collect_file(file_path: Path, parent: pytest.Collector) -> pytest.Collector | None:
    """Return the collector for a campaign's file."""
    if file_path.suffix not in (".toml", ".json") or not _is_ours(file_path, parent):
        return None
    with our_names():
        from harness.api.pytest_plugin import campaign_file, corpus_file

        return (campaign_file if file_path.suffix == ".toml" else corpus_file)(file_path, parent)


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector) -> Generator[None, object, object]:
    """Read a campaign's file with our packages in place."""
    with _names_for(collector):
        return (yield)


def _names_for(node: pytest.Item | pytest.Collector) -> AbstractContextManager[None]:
    return our_names() if _is_our_node(node) else nullcontext()


def _is_our_node(node: pytest.Item | pytest.Collector) -> bool:
    return type(node).__module__ == "harness.api.pytest_plugin"


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> bool | None:
    """Run a test of ours in the runner container, if it needs that, and a batch of seeds.  None leaves it to pytest."""
    if not _is_our_node(item) and "knhk_cluster" not in getattr(item, "fixturenames", ()):
        return None
    with our_names():
        from harness.api.pytest_runner import run_if_needed

        if run_if_needed(item, nextitem, variable=ONLY_TEST):
            return True
    if getattr(item, "is_batch", False):
        _run_batch(item, nextitem)
        return True
    return None


def _run_batch(item: Any, nextitem: pytest.Item | None) -> None:
    """Run several seeds, and only then pass the reports on.  Even that of the setup must name the seed that failed."""
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    for report in runtestprotocol(item, log=False, nextitem=nextitem):
        vars(report)["knhk_failed_seed"] = item.failed_seed
        item.ihook.pytest_runtest_logreport(report=report)
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)


@pytest.fixture
def knhk_cluster(request: pytest.FixtureRequest) -> Iterator[Callable[..., Cluster]]:
    """Makes a `knhk.Cluster` with the subject, backend, seed and store of the options or the project."""
    if (hidden := hidden_package(request.config.rootpath)) is not None:
        pytest.fail(hidden, pytrace=False)
    from harness.api.pytest_cluster import Clusters

    clusters = request.node.knhk_clusters = Clusters(request.node)
    yield clusters.make
    clusters.close()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    """End the clusters of a test within the test, so that their verdicts are part of its result."""
    with _names_for(item), getattr(item, "knhk_clusters", nullcontext()):
        return (yield)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Run the known bugs first."""
    items.sort(key=lambda item: not getattr(item, "known_bug", False))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add to the report what the item has tested."""
    with _names_for(item):
        report = yield
    if report.when == "call" and (coverage := getattr(item, "knhk_coverage", None)):
        vars(report)["knhk_coverage"] = coverage  # pytest-xdist passes further attributes on
        vars(report)["knhk_ledger"] = getattr(item, "knhk_ledger", "")
        vars(report)["knhk_project"] = getattr(item, "knhk_project", "")
    return report


class _FailedSeeds:
    """Reports a failed batch under the node id of its first failed seed, so that `--lf` runs only this seed.

    With pytest-xdist, the controller does so.  A worker must report each item under its own id.
    """

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        report.nodeid = getattr(report, "knhk_failed_seed", None) or report.nodeid


class _Conclusion:
    """Judges the campaigns' items together, after the last one.  With pytest-xdist, the controller does so."""

    def __init__(self) -> None:
        self._reports: list[pytest.TestReport] = []

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if getattr(report, "knhk_ledger", ""):
            self._reports.append(report)

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtestloop(self, session: pytest.Session) -> Generator[None, object, object]:
        ended = yield
        if self._reports:
            with our_names():
                from harness.api.pytest_plugin import further_failures

                failures = further_failures(self._reports, session.config)
            session.testscollected += len(failures)
            for failure in failures:
                session.config.hook.pytest_runtest_logreport(report=failure)
        return ended


def pytest_terminal_summary(terminalreporter: Any) -> None:
    """Say what the campaigns have tested, and which tries were repeated."""
    reports = [
        report for group in terminalreporter.stats.values() for report in group if getattr(report, "knhk_coverage", "")
    ]
    if reports:
        with our_names():
            from harness.api.pytest_plugin import summary_lines
            from harness.support.pythons import untested_python

            lines = summary_lines(reports, verbose=terminalreporter.verbosity > 0)
        terminalreporter.section("knhk")
        if warning := untested_python():
            terminalreporter.line(warning)
        for line in lines:
            terminalreporter.line(line)


def _is_ours(path: Path, parent: pytest.Collector) -> bool:
    """Whether a TOML file is a campaign, or a JSON file a known bug.  One typo in a campaign does not change that."""
    if _has_project(parent.config) or _is_in_project(path.parent, parent.config):
        with our_names():
            from harness.api.pytest_projects import is_of_project

            if is_of_project(path, parent.config):
                return True
    named = parent.session.isinitpath(path)
    if path.suffix == ".json":
        head = _head(path) if named or path.parent.name == CORPUS_DIRECTORY else b""
        return all(key in head for key in (b'"bug"', b'"anomalies"', b'"plan"'))
    if named or CAMPAIGN_DIRECTORY not in path.parent.parts[-2:]:
        return named
    keys = set(_CAMPAIGN_KEY.findall(_head(path)))
    return len(keys) > 1 and not keys.isdisjoint((b"show", b"workload", b"fault"))


def _has_project(config: pytest.Config) -> bool:
    return any(_is_in_project(folder, config) for folder in (config.rootpath, config.invocation_params.dir))


def _is_in_project(folder: Path, config: pytest.Config) -> bool:
    """Whether the folder or one above it seems to have `[tool.knhk]`.  Only then is the harness imported."""
    known = config.stash[_has_settings]
    if folder not in known:
        has_own = bool(_SETTINGS.search(_head(folder / "pyproject.toml")))
        known[folder] = has_own or (folder != folder.parent and _is_in_project(folder.parent, config))
    return known[folder]


def _head(path: Path) -> bytes:
    """Return the beginning of a file, without the zeros of UTF-16; nothing if it cannot be read."""
    try:
        with path.open("rb") as stream:
            return stream.read(_HEAD_BYTES).replace(b"\0", b"")
    except OSError:
        return b""


def hidden_package(root: Path) -> str | None:
    """Return one line if the project has a package with the same name as one of ours, else None."""
    return knhk_hidden.take_names(root, root / "src")
