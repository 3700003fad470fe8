"""Measures a simulated program with coverage.py, if the harness's process is measured, as under pytest-cov.

The program runs in forks that end by `os._exit`, where coverage.py would neither start nor save by itself.  So the
subject's process starts it with the harness's settings, before the first import.  Each run inherits it, and saves a
data file of its own beside that of the harness.  pytest-cov and `coverage combine` join such files.
"""

from __future__ import annotations

import sys
import threading
from contextlib import chdir
from pathlib import Path
from typing import Any, NamedTuple

from harness.backends.simulator.aio import running
from harness.subjects.adapter.adapter import MODULE_PREFIX

OPTIONS = ("branch", "source", "source_pkgs", "include", "omit")
"""A command line can set these, so the configuration file is not enough."""
_coverage: Any = None


class CoverageSettings(NamedTuple):
    directory: Path
    """The relative paths in `arguments` begin here."""
    arguments: dict[str, Any]
    """Of `coverage.Coverage`."""


def current_settings() -> CoverageSettings | None:
    """Return how this process is being measured; None if it is not."""
    coverage_class = getattr(sys.modules.get("coverage"), "Coverage", None)
    current = coverage_class and coverage_class.current()
    if not current or not current.get_option("run:data_file"):
        return None
    data_file = Path(current.get_data().base_filename())
    arguments = {name: current.get_option(f"run:{name}") for name in OPTIONS}
    arguments |= {"config_file": current.config.config_file or False, "data_file": str(data_file)}
    # A test may have changed the current directory since the measurement began.
    return CoverageSettings(Path(sys.modules["coverage.files"].relative_directory()), arguments)


def start(settings: CoverageSettings) -> None:
    """Call this before the patches are installed, so that coverage.py gets real locks."""
    global _coverage
    import coverage

    class OutsideOfNodes(coverage.Coverage):
        def _should_trace(self, filename: str, frame: Any) -> Any:
            """This looks at files in the middle of a node's step.  The simulator must not take that for the node."""
            if frame and frame.f_globals.get("__name__", "").startswith(MODULE_PREFIX):
                frame = None  # the adapter then has the name of its file, as in --cov=adapter
            node, running.node = running.node, None
            try:
                return super()._should_trace(filename, frame)
            finally:
                running.node = node

    with chdir(settings.directory):
        _coverage = OutsideOfNodes(data_suffix=True, **settings.arguments)
        # The harness's process warns if the whole session has measured nothing.
        _coverage.set_option(
            "run:disable_warnings", ["no-data-collected", "module-not-imported", "module-not-measured"]
        )
        _coverage.start()


def measure_this_thread() -> None:
    """coverage.py follows only the threads that `threading` starts, and the simulator has its own."""
    if _coverage is not None:
        sys.settrace(threading.gettrace())


def save() -> None:
    """Call this while no node runs."""
    if _coverage is not None:
        _coverage.save()
