"""How hard the property tests look: one of three Hypothesis profiles, chosen by the environment.

`HYPOTHESIS_PROFILE` names one; without it, `CI=true` means `ci`, and anything else `default`.
pytest's own `--hypothesis-profile` outranks both.

No profile has a deadline or a check of speed: on a shared machine such a limit measures the
neighbours. A test leaves `max_examples` to the profile; one that sets its own is out of the
nightly run's reach.
"""

import fcntl
import gc
import multiprocessing
import os
import signal
import sys
from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

from harness.plan.bundled import bundled
from tests.skips import fail_if_unexpected
from tests.timing import Timing
from tests.waiting import PATIENCE_S
from tests.without_shrinking import SEARCH

# A job that a script has in the background ignores SIGINT, and so would every harness that a test starts.
signal.signal(signal.SIGINT, signal.default_int_handler)

DAY_EXAMPLES = 50
NIGHTLY_EXAMPLES = 20_000
UNTIMED = settings(deadline=None, derandomize=False, suppress_health_check=[HealthCheck.too_slow])

settings.register_profile("default", UNTIMED, max_examples=DAY_EXAMPLES)
# Derandomised, so that a change is judged by what it changed and not by the draw of the day.
settings.register_profile("ci", UNTIMED, max_examples=DAY_EXAMPLES, derandomize=True, print_blob=True)
settings.register_profile("nightly", UNTIMED, max_examples=NIGHTLY_EXAMPLES, print_blob=True)

PROFILES = ("default", "ci", "nightly")


def chosen_profile(*, environment: Mapping[str, str]) -> str:
    """Return the profile that an environment asks for; `pytest.UsageError` if there is none such."""
    unnamed = "ci" if environment.get("CI") == "true" else "default"
    name = environment.get("HYPOTHESIS_PROFILE") or unnamed
    if name not in PROFILES:
        raise pytest.UsageError(f"HYPOTHESIS_PROFILE: unknown profile {name!r}; one of {', '.join(PROFILES)}")
    return name


def pytest_configure(config: pytest.Config) -> None:
    """Load the profile before any test module, and so any property, is imported."""
    config.pluginmanager.register(Timing(config))
    if sys.platform != "linux":
        config.pluginmanager.import_plugin("tests.without_linux")
    settings.load_profile(chosen_profile(environment=os.environ))
    # Only a forked worker has the patches of a test.  macOS and Python 3.14 have other defaults.
    multiprocessing.set_start_method("fork", force=True)
    gc.set_threshold(20_000)
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")  # numpy's threads spin at the start of each process


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector):
    """Workers import a file one after the other.  So the first compiles it, and the others find it in the cache."""
    if not (isinstance(collector, pytest.Module) and hasattr(collector.config, "workerinput")):
        return (yield)
    with collector.path.open("rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        return (yield)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item):
    report = yield
    if os.environ.get("CI") == "true" and sys.platform == "linux":  # the jobs on Linux run what other systems skip
        fail_if_unexpected(report, only_quick=item.config.getoption("part") == ["quick"])
    return report


@pytest.fixture(scope="module", autouse=True)
def _frozen_heap() -> None:
    """The garbage collector would otherwise walk all tests and modules again and again: a tenth of the time."""
    gc.collect(1)
    gc.freeze()


@pytest.fixture(scope="module", autouse=True)
def _restored_import_path() -> Iterator[None]:
    """The directory of each subject stays on `sys.path`, and each later run would search all of them several times."""
    before = list(sys.path)
    yield
    sys.path[:] = before


@pytest.fixture(scope="module", autouse=True)
def _forgotten_subjects(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Forget the modules that a file's tests wrote.  Another file may use their names, and would be refused."""
    before = set(sys.modules)
    yield
    temporary = str(tmp_path_factory.getbasetemp())
    for name in sys.modules.keys() - before:
        file = getattr(sys.modules[name], "__dict__", {}).get("__file__")
        if isinstance(file, str) and file.startswith(temporary):
            del sys.modules[name]


@pytest.fixture(autouse=True, scope="session")
def _no_lines_of_progress() -> Iterator[None]:
    """On a busy machine any run may be slow enough for such a line, and many tests compare stderr."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr("harness.support.activity.FIRST_LINE_S", float("inf"))
        yield


@pytest.fixture(autouse=True)
def _patient_start(request: pytest.FixtureRequest) -> None:
    """On a busy machine, a node in a container may need longer to start than the harness allows."""
    if request.node.get_closest_marker("containers"):
        monkeypatch = request.getfixturevalue("monkeypatch")
        monkeypatch.setattr("harness.backends.real.readiness.READY_TIMEOUT_S", PATIENCE_S)


@pytest.fixture
def own_cache(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A new cache of images, also for child processes.  Without it, `clean` would empty the developer's cache."""
    home = tmp_path_factory.mktemp("cache")
    monkeypatch.setenv("XDG_CACHE_HOME", str(home))
    monkeypatch.delenv("KNHK_IMAGE_ARCHIVES", raising=False)
    return home / "knhk"


@pytest.fixture
def children_like_macos(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each Python that the test starts is on macOS: under the imitation, unless the kernel is that of a Mac."""
    if os.uname().sysname == "Linux":
        monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parent / "machines/like_macos"))


@pytest.fixture
def without_shrinking(monkeypatch: pytest.MonkeyPatch) -> None:
    """Commands in this process keep a failed run, but do not search for its smallest schedule."""
    monkeypatch.setattr(SEARCH, lambda *_: None)


@pytest.fixture
def without_excuses(monkeypatch: pytest.MonkeyPatch) -> None:
    """Commands in this process judge times although other tests fill the machine.  That suits a planted defect."""
    monkeypatch.setattr("checkers.evidence.evidence.Evidence.starvation", lambda *_, **__: None)


@pytest.fixture(scope="session")
def nightly() -> bool:
    """Whether there is time for many repetitions of what a few show by day."""
    return chosen_profile(environment=os.environ) == "nightly"


@pytest.fixture(scope="session")
def registers(tmp_path_factory: pytest.TempPathFactory) -> str:
    """The file of the bundled campaign `registers` with a shorter load, for tests that shrink its runs."""
    path = tmp_path_factory.mktemp("campaigns") / "registers.toml"
    path.write_text(bundled()["registers"].read_text() + "\n[load]\nduration_s = 6\n")
    return str(path)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """With several workers, let the files with the fewest and with the most tests take turns.

    The former start processes and wait for them, and the latter compute.  Mixed, they keep all cores busy.
    The checkers' tests come last: they never wait, so they fill the cores while the last long files end.
    """
    if hasattr(config, "workerinput"):
        files = [path for path, _ in Counter(item.path for item in items).most_common()]
        turn = {path: min(rank, len(files) - 1.5 - rank) for rank, path in enumerate(files)}
        turn |= {path: len(files) for path in files if path.is_relative_to(config.rootpath / "tests/checkers")}
        items.sort(key=lambda item: turn[item.path])
