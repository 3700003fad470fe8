"""Whether a failed run shows only bugs that the team has accepted.

`likeness` says what can show that two failures are one.  A run that has none of an accepted bug's anomalies costs
nothing here.  Any other one is shrunk at once, unless the place of its crash decides.  That happens in the worker that
made the run, so that each command which searches gets the same answer.

A run may show an accepted bug and a new one together.  So it is also shrunk for each anomaly that the accepted bugs
have not had.  Whatever stays in doubt is not accepted.

If the smallest schedule has further kinds of steps than the accepted one, it must also fail without them, itself or as
a nearby schedule.  If shrinking has used up its share of a sweep, the campaign of such runs waits.
"""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from functools import partial
from itertools import chain
from pathlib import Path
from shutil import rmtree

from msgspec.structs import replace

from harness.backends.registry import has_virtual_time
from harness.explain.render import is_repeated
from harness.explain.schedule import targets
from harness.fit.fit import Where
from harness.fit.obstacles import plan_obstacles
from harness.outcome.seed_result import SeedResult
from harness.run.execution import Result, execute
from harness.run.store import remove_run
from harness.search.known_bug import Entry, unexpected_anomalies
from harness.search.likeness import Shape, crash_places, only_steps_of, shape_of
from harness.search.nearby import nearby_schedules
from harness.search.stored_failures import settle
from harness.shrink.shrink import BUDGET_S
from harness.shrink.smallest import SMALLEST, Smallest, find_smallest
from harness.shrink.target import Target
from harness.support.errors import BadInput
from harness.workers.pool import tell_past_heal

AcceptedBugs = Mapping[str, Entry]
"""The accepted bugs of one subject, by their files."""
LONGEST_S = 240.0
"""For shrinking a slow server.  A sweep whose time is over waits longer than this for a run."""
_LINE_NUMBER = re.compile(r":\d+")


def compared(result: SeedResult, run: Result, where: Where, accepted: AcceptedBugs, *, keeps_run: bool) -> SeedResult:
    """Return the result of a failed run after its comparison with the accepted bugs.

    If the run is accepted, its directory goes, unless the search `keeps_run`.
    """
    tell_past_heal(True)  # a search whose time is over must wait for the answer
    begun_at = time.monotonic()
    directory = Path(result.kept) if result.kept is not None else None
    file = accepted_bug_of(run, where, accepted, directory)
    result = replace(result, compared_s=time.monotonic() - begun_at)
    if file is None:
        return result
    result = replace(result, as_expected=True, accepted=file, lines=[], summary=[])
    if directory is None:
        return result
    if keeps_run:
        settle(directory, f"is the accepted bug {file}", accepted=file)
        return result
    remove_run(directory)
    return replace(result, kept=None)


def accepted_bug_of(run: Result, where: Where, accepted: AcceptedBugs, beside: Path | None = None) -> str | None:
    """Return the file of the accepted bug that `run` shows, or None if the run may show any other bug.

    If the run is stored in `beside`, that directory gets the smallest schedule which has decided.
    """
    anomalies = targets(unexpected_anomalies(run.plan, run.verdict), run.verdict)
    similar = {file: bug for file, bug in accepted.items() if not _anomalies_of(bug).isdisjoint(anomalies)}
    if not similar:
        return None
    try:
        return _compare(run, anomalies, where, similar, beside)
    except BadInput:  # a smaller plan or an accepted one cannot run, which must not lose the failure
        return None


def _compare(run: Result, anomalies: list[str], where: Where, bugs: AcceptedBugs, beside: Path | None) -> str | None:
    places = crash_places(run.verdict)
    matches = []
    for place in places:
        matches.append(_bug_at(place, where, bugs))
        if matches[-1] is None:
            return None
    known = set().union(*map(_anomalies_of, bugs.values()))
    leading, *others = anomalies
    new = [name for name in others if name not in known and not is_repeated(run.verdict, name.partition("/")[2])]
    for target in (*new, leading):
        if target in places.values():
            continue
        matches.append(_bug_of_same_shape(run, target, where, bugs, beside))
        if matches[-1] is None:
            return None
    return matches[-1]


def _anomalies_of(bug: Entry) -> set[str]:
    return {*bug.anomalies, *bug.seen_with}


def _bug_at(place: str, where: Where, bugs: AcceptedBugs) -> str | None:
    for file, bug in bugs.items():
        if place in bug.crash_places or _has_moved_to(place, bug, where):
            return file
    return None


def _has_moved_to(place: str, bug: Entry, where: Where) -> bool:
    """An edit above a crash changes its line.  The bug's own schedule shows where that crash is now."""
    without_lines = [_LINE_NUMBER.sub("", earlier) for earlier in bug.crash_places]
    if without_lines and _LINE_NUMBER.sub("", place) not in without_lines:
        return False
    if not has_virtual_time(bug.backend) or plan_obstacles(bug.plan, bug.backend, where.subject):
        return False
    replay = execute(bug.plan, backend=bug.backend, subject=where.subject, repeat=False)
    return crash_places(replay.verdict).get(place) in bug.anomalies


def _bug_of_same_shape(run: Result, target: str, where: Where, bugs: AcceptedBugs, beside: Path | None) -> str | None:
    if beside is not None:  # the search for another anomaly has ended there
        rmtree(beside / SMALLEST, ignore_errors=True)
    smallest = find_smallest(
        run.plan, [target], where=where, beside=beside, budget_s=BUDGET_S, longest_s=LONGEST_S, jobs=1
    )
    if smallest is None or not smallest.finished:
        return None
    shape = shape_of(smallest.outcome.plan)
    for file, bug in bugs.items():
        if shape.is_like(shape_of(bug.plan)):
            return file
    return next((file for file, bug in bugs.items() if _can_be_cut_to(shape_of(bug.plan), smallest, where)), None)


def _can_be_cut_to(shape: Shape, smallest: Smallest, where: Where) -> bool:
    """Whether the schedule also fails without the kinds of steps that `shape` lacks.

    A shrink keeps a step that only decides the timing, such as a pause that lets another node lead.  Without that step,
    the schedule fails only with other times or on other nodes.
    """
    plan, backend = only_steps_of(shape, smallest.outcome.plan), smallest.outcome.history.header.backend
    if not shape.is_like(shape_of(plan)) or plan_obstacles(plan, backend, where.subject):
        return False
    run = partial(execute, backend=backend, subject=where.subject, repeat=False)
    wanted = Target.of(smallest.target, smallest.outcome.verdict)
    first = run(plan)
    others = (run(nearby.plan) for nearby in nearby_schedules(first, None))
    return any(wanted.is_shown(tried.verdict) for tried in chain([first], others))
