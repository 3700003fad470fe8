"""Finds out what this machine can run, and how to get what is missing.  Each backend adds its own findings.

Only in a checkout does a remedy name `make` or `compose/`, because an installed harness has neither.
"""

from __future__ import annotations

import importlib.util
import os
import platform
import statistics
import sys
import time
from collections.abc import Iterable, Iterator

from harness.backends.docker.kind import DOCKER
from harness.backends.kind import Finding
from harness.backends.registry import BACKENDS
from harness.support.places import in_checkout
from harness.support.system import NO_POSIX, USE_LINUX, has_posix, is_linux

PYTHON_MIN = (3, 11)
PACKAGES = ("aioquic", "aiohttp", "cryptography", "docker", "hdrh", "msgspec", "nacl", "toxiproxy")
TIMER_LATE_MS_MAX = 5.0
PYTHON, PACKAGES_THERE, SYSTEM = "python", "packages", "system"
ONLY_ON_LINUX = "servers, their images, compose projects, Maelstrom programs and --backend local need it"


def examine() -> Iterator[Finding]:
    """Examine Python, the packages, the timers and what each backend needs.  Yield each finding at once."""
    yield _python()
    yield _packages()
    if not has_posix():
        yield Finding(False, SYSTEM, "has no fcntl and no resource limits", NO_POSIX, needed=True)
        return
    yield Finding(True, SYSTEM, platform.system())
    yield _time()
    if is_linux():
        for kind in BACKENDS.values():
            yield from kind.examine()
    else:  # no package or setting would help the other backends
        yield Finding(False, "Linux", ONLY_ON_LINUX, USE_LINUX)
        yield from DOCKER.examine()


def lines(finding: Finding) -> Iterator[str]:
    """Yield a finding as lines of text."""
    yield f"{'ok  ' if finding.ok else 'NO  '}{finding.what:14} {finding.seen}"
    if not finding.ok and finding.remedy:
        yield f"    {'':14} {finding.remedy}"


def ready_lines(findings: Iterable[Finding]) -> Iterator[str]:
    """Yield a line for each way to run campaigns, which says whether the findings make it possible."""
    ok = {finding.what for finding in findings if finding.ok}
    for kind in BACKENDS.values():
        for way, needs in kind.ready.items():
            yield f"campaigns on {way}: {'yes' if ok.issuperset((PYTHON, PACKAGES_THERE, SYSTEM, *needs)) else 'no'}"


def _python() -> Finding:
    version = platform.python_version()
    ok = sys.version_info >= PYTHON_MIN
    return Finding(ok, PYTHON, f"{version}, {os.cpu_count()} cores", "needs Python 3.11 or newer", needed=True)


def _packages() -> Finding:
    missing = [one for one in PACKAGES if importlib.util.find_spec(one) is None]
    seen = "missing: " + ", ".join(missing) if missing else "all there"
    remedy = "make setup" if in_checkout() else "pip check names what to install"
    return Finding(not missing, PACKAGES_THERE, seen, remedy, needed=True)


def _time() -> Finding:
    """Measure how late this machine wakes a process that sleeps.  Planned times drift by this much."""
    late: list[float] = []
    for _ in range(50):
        due = time.perf_counter() + 0.005
        time.sleep(0.005)
        late.append((time.perf_counter() - due) * 1000)
    worst = max(late)
    seen = f"a sleep of 5 ms is {statistics.median(late):.2f} ms late at the median, {worst:.2f} ms at worst"
    return Finding(worst <= TIMER_LATE_MS_MAX, "time", seen, "timings will drift: look for what else uses the cores")
