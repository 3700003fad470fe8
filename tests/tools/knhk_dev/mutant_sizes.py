"""How small the schedules become that show the planted bugs: `mutants --shrink`.

Each bug that a campaign finds is planted, the campaign runs until a seed finds it, and this run is shrunk.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from harness.shrink.smallest import Found
from harness.support.errors import EXIT_VALID, BadInput
from harness.support.output import record, say, say_table
from knhk_dev.launcher import Launcher
from knhk_dev.mutants import PlantedBug, chosen_bugs, sweep_planted

SMALL = 10
"""A schedule with at most so many events can be read at a glance."""


class Size(NamedTuple):
    """The size of the smallest schedule that shows a planted bug, or the reason why there is none."""

    bug: PlantedBug
    found: Found | None
    trouble: str = ""


def shrink_mutants(directory: Path, *, names: Sequence[str], seeds: int, jobs: int) -> int:
    """Find a failed run of each planted bug, shrink it, and print how small the schedules become.

    `jobs` bugs are tried at a time.  Bugs that no campaign finds in the simulator are left out.
    """
    bugs = [bug for bug in chosen_bugs(directory, names) if bug.path == "campaign"]
    if not bugs:
        raise BadInput(str(directory), "", "no campaign finds these bugs in the simulator")
    launcher = Launcher(directory)
    sizes = list(launcher.each(lambda bug: _size(launcher, bug, seeds), bugs, jobs, "planted bugs"))
    ordered = sorted(sizes, key=lambda size: size.found.events if size.found else sys.maxsize)
    say_table(("bug", "anomaly", "events", "nodes", "runs", "s", "CPU s"), map(_cells, ordered), numbers_from=2)
    for size in sizes:
        record({"bug": size.bug.name, "smallest": size.found})
    small = sum(one.found is not None and one.found.events <= SMALL for one in sizes)
    say(f"{small} of {len(sizes)} bugs show in at most {SMALL} events")
    return EXIT_VALID


def _size(launcher: Launcher, bug: PlantedBug, seeds: int) -> Size:
    with TemporaryDirectory(prefix="knhk-") as store:
        result = sweep_planted(launcher, bug, seeds, "--store", store)
        if isinstance(result, str):
            return Size(bug, None, result)
        if result.shown is None or not result.shown.anomalies or result.shown.kept is None:
            return Size(bug, None, "not caught")
        found = launcher.decoded(bug.name, ["shrink", result.shown.kept], Found)
        return Size(bug, None, found) if isinstance(found, str) else Size(bug, found)


def _cells(size: Size) -> tuple[object, ...]:
    bug, found, trouble = size
    if found is None:
        return bug.name, trouble, *["-"] * 5
    return bug.name, found.anomaly, found.events, found.nodes, found.runs, round(found.wall_s), round(found.cpu_s)
