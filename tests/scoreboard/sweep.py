"""One try: a sweep of one bug with one worker, into an empty store.

The time is that of the processor, for the command and all its processes, until a run has its invalid verdict.  So a
busy machine changes it little, and shrinking does not count.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
import psutil

from harness.run.records.store import VERDICT
from harness.support.errors import EXIT_INVALID

from .bugs import Bug
from .checkout import linked_copy

SLOWDOWN_MAX = 4
"""The sweep is given so many times its limit in real time, and is ended when it has had the limit."""
LOOK_S = 0.2
MEMORY_MAX = 4 << 30


class Try(msgspec.Struct, omit_defaults=True):
    """The sweep has run for `seconds`.  After a find, `found_by` has the campaign, or else the sweep's result."""

    bug: str
    first_seed: int
    seconds: float = 0.0
    found_by: str = ""
    had_unknown: bool = False
    trouble: str = ""
    """Why the sweep ended early without a find."""

    def found_within(self, limit_s: float) -> bool:
        return bool(self.found_by) and self.seconds <= limit_s

    def decides(self, limit_s: float) -> bool:
        return bool(self.found_by or self.trouble) or self.seconds >= limit_s


def try_once(bug: Bug, checkout: Path, first_seed: int, limit_s: float, stop: threading.Event) -> Try:
    result = Try(bug.full_name, first_seed)
    with TemporaryDirectory(ignore_cleanup_errors=True) as scratch:
        folder = linked_copy(checkout, Path(scratch, "checkout"))
        command = [sys.executable, *bug.plant(folder), "--until-caught", "--jobs", "1", "--backend", "sim"]
        command += ["--for", f"{limit_s * SLOWDOWN_MAX:.0f}s", "--seed", str(first_seed), "--store", "store"]
        environment = os.environ | {"PYTHONPATH": f"{folder}{os.pathsep}{folder / 'api'}", "TMPDIR": scratch}
        with Path(scratch, "output").open("w") as output:
            sweep = psutil.Popen(command, cwd=scratch, env=environment, stdout=output, stderr=subprocess.STDOUT)
        try:
            while not result.decides(limit_s) and not stop.wait(LOOK_S):
                _look(sweep, Path(scratch), result)
        finally:
            for process in _with_children(sweep):
                with suppress(psutil.Error):
                    process.kill()
            sweep.wait()
    return result


def _look(sweep: psutil.Popen, scratch: Path, result: Try) -> None:
    seconds = 0.0
    for process in _with_children(sweep):
        with suppress(psutil.Error):
            times = process.cpu_times()
            seconds += times.user + times.system + times.children_user + times.children_system
            if process.memory_info().rss > MEMORY_MAX:
                result.trouble = "it took too much memory"
    result.seconds = round(max(result.seconds, seconds), 1)
    exit_code = sweep.poll()
    for path in scratch.glob(f"store/*/*/{VERDICT}"):
        with suppress(OSError, ValueError):  # the sweep is writing or removing it
            validity = json.loads(path.read_text())["validity"]
            result.had_unknown |= validity == "unknown"
            if validity == "invalid":
                result.found_by = path.parent.parent.name
    if exit_code is None or result.found_by:
        return
    lines = (scratch / "output").read_text().splitlines() or [""]
    headline = next((line for line in lines if line.startswith("result:")), "")
    if exit_code == EXIT_INVALID and headline:
        result.found_by = headline
    else:
        result.trouble = f"exit code {exit_code}: {headline or lines[-1]}"


def _with_children(process: psutil.Process) -> list[psutil.Process]:
    try:
        return [process, *process.children(recursive=True)]
    except psutil.Error:
        return []
