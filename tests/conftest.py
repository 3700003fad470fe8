"""The settings and fixtures that all tests share.

One of three Hypothesis profiles says how many examples a property tries.  `HYPOTHESIS_PROFILE` names the profile.
Without it, `CI=true` means `ci`, and anything else means `default`.  pytest's `--hypothesis-profile` overrides both.

No profile has a deadline or a check of speed, because on a shared machine such a limit measures the other programs.
A test leaves `max_examples` to the profile.  Otherwise the nightly run could not try more examples.
"""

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
    config.pluginmanager.import_plugin("tests.overhead")
    if sys.platform != "linux":
        config.pluginmanager.import_plugin("tests.without_linux")
    settings.load_profile(chosen_profile(environment=os.environ))
    # Only a forked worker has the patches of a test.  macOS and Python 3.14 have other defaults.
    multiprocessing.set_start_method("fork", force=True)
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")  # numpy's threads spin at the start of each process


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item):
    report = yield
    if os.environ.get("CI") == "true" and sys.platform == "linux":  # the jobs on Linux run what other systems skip
        fail_if_unexpected(report, only_quick=item.config.getoption("part") == ["quick"])
    return report


@pytest.fixture(scope="module", autouse=True)
def _isolated_file(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Prepare the process for the tests of one file, and afterwards undo their imports.

    This is one fixture and not several, because pytest looks up each autouse fixture again for each test.
    """
    # The garbage collector would otherwise walk all tests and modules again and again: a tenth of the time.
    gc.collect(1)
    gc.freeze()
    import_path, modules = list(sys.path), set(sys.modules)
    with pytest.MonkeyPatch.context() as monkeypatch:
        # On a busy machine any run may be slow enough for a line of progress, and many tests compare stderr.
        monkeypatch.setattr("harness.support.activity.FIRST_LINE_S", float("inf"))
        # A `Mesh` without a secret keeps one there, and would otherwise write to the developer's home folder.
        monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path_factory.getbasetemp() / "state"))
        yield
    # The directory of each subject stays on `sys.path`, and each later run would search all of them several times.
    sys.path[:] = import_path
    _unload_modules(sys.modules.keys() - modules, folder=tmp_path_factory.getbasetemp())


def _unload_modules(names: set[str], *, folder: Path) -> None:
    """Unload the modules that tests wrote into `folder`.  Another file may use their names, and would be refused."""
    for name in names:
        file = getattr(sys.modules[name], "__dict__", {}).get("__file__")
        if isinstance(file, str) and file.startswith(str(folder)):
            del sys.modules[name]


@pytest.fixture
def _patient_start(monkeypatch: pytest.MonkeyPatch) -> None:
    """On a busy machine, a node in a container may need longer to start than the harness allows."""
    monkeypatch.setattr("harness.backends.real.readiness.READY_TIMEOUT_S", PATIENCE_S)


def pytest_itemcollected(item: pytest.Item) -> None:
    """Give `_patient_start` to each test with containers.  As an autouse fixture, it would slow down all tests."""
    if item.get_closest_marker("containers"):
        item.fixturenames = ["_patient_start", *item.fixturenames]  # the cases of a function share the old list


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


@pytest.fixture
def tools_on_path():
    """Let the processes that a test starts import `knhk_dev`."""
    from knhk_dev.commands import on_python_path

    with on_python_path():
        yield
