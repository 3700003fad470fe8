"""The bugs that a nightly run knows before it begins: those in the corpus, and the failures of the last one."""

from __future__ import annotations

import time
from contextlib import suppress
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from harness.backends.registry import has_virtual_time
from harness.explain.render import failing_anomalies
from harness.explain.schedule import fingerprint
from harness.fit.fit import Where
from harness.nightly.record import Night, Part, ReturnedBug
from harness.outcome.evidence import broken_claims, claims_about_faults, facts_of_plan, facts_of_run
from harness.outcome.ledger import Ledger
from harness.outcome.outcome import Judged
from harness.outcome.seed_result import SeedResult
from harness.plan.limits import SECOND
from harness.plan.reading import read_lines
from harness.plan.stored_plan import read_plan
from harness.project import Project
from harness.run.execution import Result, execute, store_outcome
from harness.run.store import COUNTED, PLAN, Counted, RunDirectory, read_verdict
from harness.run.where import predates_corrections, where_to
from harness.search.corpus import CORPUS, Entry, caveat, entry_files, read_entry, relapse, where_of
from harness.search.coverage import Coverage
from harness.search.seed import seed_result
from harness.shrink.smallest import SMALLEST, UNFINISHED, knhk
from harness.subjects.claims import claims_of
from harness.support.errors import BadInput
from harness.support.output import say

KNOWN_BUGS_S = 5.0
"""The known bugs get so long even in the shortest nightly run."""
REPEATED_MAX = 50


class KnownBugRuns:
    """Takes the runs in which a known bug shows again.  Each breaks its claims, and has a page in the report."""

    def __init__(self, store: Path, ledger: Ledger, coverage: Coverage) -> None:
        self.returned: list[ReturnedBug] = []
        self._store, self._ledger, self._coverage = store, ledger, coverage

    def take_from_corpus(self, entry: Entry, where: Where, outcome: Result) -> None:
        """The run is the headline, and is not among the counted runs.  Raises BadInput."""
        directory = RunDirectory.in_store(self._store, outcome.plan.campaign, outcome.plan.seed)
        store_outcome(outcome, directory)
        folder = directory.path.relative_to(self._store).as_posix()
        self.returned.append(ReturnedBug(entry.bug, folder, knhk("replay", directory.path)))
        run = _with_broken_claims(outcome, where, directory)
        self._ledger.break_claims(run.claims_broken, outcome.plan.campaign, run)

    def take_from_last_night(self, where: Where, outcome: Result, directory: RunDirectory) -> None:
        """The run counts like any other failed run, as it does in the report's table of campaigns."""
        run = _with_broken_claims(outcome, where, directory)
        self._ledger.add(Judged(outcome.plan.campaign, run))
        self._coverage.add(outcome.plan.campaign, where, run)


def _with_broken_claims(outcome: Result, where: Where, directory: RunDirectory) -> SeedResult:
    run = seed_result(outcome, str(directory.path), [])
    claims = claims_of(where.subject)
    broken = broken_claims(claims, outcome, facts_of_run(outcome, run.kinds))
    if has_virtual_time(where.backend):  # the plan is a smallest schedule, so the bug needs each of its faults
        broken += claims_about_faults(claims, facts_of_plan(outcome.plan, simulated=True))
    return replace(run, claims_broken=list(dict.fromkeys(broken)))


def run_corpus(project: Project, subject: Path | None, until: float, runs: KnownBugRuns | None = None) -> Part:
    """Run the known bugs of this subject, and name those that would not end before the monotonic time `until`."""
    until = max(until, time.monotonic() + KNOWN_BUGS_S)
    results, caveats, late, unproven = [], [], [], False
    for path in [*entry_files(CORPUS), *entry_files(project.corpus)]:
        try:
            entry = read_entry(path)
            where = where_of(entry, path, project)
            if where.subject.file != (subject and subject.resolve()):
                continue
            real_s = 0 if has_virtual_time(entry.backend) else entry.runs * entry.plan.load_ns / SECOND
            if time.monotonic() + real_s > until:
                late.append(path.stem)
            else:
                shown = partial(runs.take_from_corpus, entry, where) if runs is not None else None
                results.append(relapse(entry, where, project.store, shown))
                caveats += [f"{path.stem}: {doubt}"] if (doubt := caveat(entry, where)) else []
                unproven |= not results[-1] and predates_corrections(entry.plan, where)
        except BadInput as error:
            results.append([str(error)])
    left_out = [f"left out for lack of time: {', '.join(late)}; pytest runs all"] if late else []
    if not results:
        return Part("known bugs", None, "".join(left_out) or "the corpus has none of this subject")
    failed = [lines[0] for lines in results if lines]
    said = failed or [f"{len(results)} tried, and none is back", *caveats]
    return Part("known bugs", not failed, "; ".join([*said, *left_out]), partial=bool(late) or unproven)


def still_there(
    last: Path, store: Path, subject: Path | None, runs: KnownBugRuns | None = None
) -> tuple[dict[str, tuple[str, str]], set[str]]:
    """Repeat the smallest schedules of the last night, and store those that fail.  Return `seen_in` and `not_fixed`."""
    where = where_to("sim", subject)
    found: dict[str, tuple[str, str]] = {}
    not_fixed = set()
    for path in sorted(last.glob(f"*/*-*/{SMALLEST}/{PLAN}"))[:REPEATED_MAX]:
        try:
            plan = read_plan(path)
            verdict = execute(plan, subject=where.subject).verdict
            seen = fingerprint(plan, verdict)
            if predates_corrections(plan, where):
                not_fixed.add(fingerprint(plan, read_verdict(path.parent)))
            if failing_anomalies(verdict) and seen not in found:
                found[seen] = plan.campaign, where.backend
                run = RunDirectory.in_store(store, plan.campaign, plan.seed)
                outcome = execute(plan, subject=where.subject, directory=run)
                if runs is not None:
                    runs.take_from_last_night(where, outcome, run)
                for_next_night = RunDirectory(run.path / SMALLEST)
                execute(plan, subject=where.subject, directory=for_next_night)
                if path.with_name(UNFINISHED).exists():
                    with suppress(OSError):
                        (run.path / SMALLEST / UNFINISHED).touch()
        except BadInput as error:
            say(f"cannot be repeated: {error}")
    return found, not_fixed


def untested_failures(last: Night, store: Path, passed: set[tuple[str, str]]) -> dict[str, tuple[str, str]]:
    """Return the failures that `last` left open, and whose campaign has not run on their backend tonight.

    `passed` has the campaigns and backends whose runs were stored instead of counted.
    Return all if the store of `last` is missing, because their smallest schedules were not repeated then.
    """
    left_open = last.untested | last.seen_in
    if not store.with_name(last.name).is_dir():
        return left_open
    tested = passed | {(one.campaign, one.backend) for one in read_lines(store / COUNTED, Counted)}
    return {failure: place for failure, place in left_open.items() if place not in tested}
