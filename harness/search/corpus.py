"""The corpus: bugs that were found once, each with one sentence and the smallest schedule that showed it.

`keep` adds one to the project's corpus.  pytest and `nightly` run them all before the campaigns.

A fixed mesh often leaves its checker nothing to judge: the only write of the schedule is no longer acknowledged.  A
mesh that does nothing looks the same.  So an entry passes only if the mesh also passes a short control run without
faults.

A run on real nodes does not repeat exactly.  `measure` counts how often it shows its bug, and the test runs it
several times.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from itertools import count
from math import prod
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
from msgspec.structs import replace

from checkers.history import CheckEntry, Complete, Invoke
from checkers.verdict import Verdict
from harness.backends.registry import BACKENDS, has_virtual_time
from harness.explain.event_words import EventWords
from harness.explain.render import failing_anomalies
from harness.explain.schedule import schedule_lines
from harness.explain.summary import summary_lines
from harness.fit.abilities import skipped_faults
from harness.fit.fit import SIMULATOR, Where
from harness.fit.obstacles import plan_obstacles
from harness.plan.campaign import Expect
from harness.plan.check import check_plan
from harness.plan.limits import SECOND
from harness.plan.plan import Plan, PlannedOperation
from harness.plan.reading import decode, read_bytes
from harness.plan.workloads import WORKLOADS
from harness.project import Project, find_project
from harness.run.execution import Result, execute, meets, store_outcome
from harness.run.store import VERDICT, RunDirectory, read_verdict, safe_name
from harness.run.where import NOT_FIXED, predates_corrections, read_replay, where_to
from harness.shrink.smallest import AT_ONCE_S, SMALLEST, find_smallest
from harness.subjects.subject import REFERENCE
from harness.support.errors import BadInput, require
from harness.support.named import is_reference
from harness.support.places import ROOT, in_checkout

CORPUS = ROOT / "harness" / "corpus"
"""The known bugs of the reference mesh."""
CONTROL_NS = 2 * SECOND
REPLAYS = 5
RUNS_MIN, RUNS_MAX, MISS_MAX = 3, 10, 0.05
"""A test on real nodes has so many runs that it misses its bug with a probability of MISS_MAX, within these limits."""


class Entry(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A known bug in one sentence, its anomalies, such as "durability/lost-write", and a plan that showed them.

    `subject` is None for the project's subject and "" for the reference mesh.  Otherwise it is the subject's file,
    relative to the entry.  A bug that the simulator does not show has another `backend`, and the whole plan,
    unless `shrink` has made that smaller.  There, `shown` of `replays` runs showed the bug when it was kept.
    """

    bug: str
    anomalies: list[str]
    plan: Plan
    subject: str | None = None
    backend: str = "sim"
    replays: int = 0
    shown: int = 0

    @property
    def runs(self) -> int:
        """The number of runs of one test."""
        if has_virtual_time(self.backend):
            return 1
        return next((runs for runs in range(RUNS_MIN, RUNS_MAX) if self.miss(runs) <= MISS_MAX), RUNS_MAX)

    def is_shown(self, verdict: Verdict) -> bool:
        return not set(self.anomalies).isdisjoint(failing_anomalies(verdict))

    def miss(self, runs: int) -> float:
        """The probability that so many runs all miss the unfixed bug, by Laplace's rule of succession."""
        return prod((self.replays - self.shown + 1 + run) / (self.replays + 2 + run) for run in range(runs))


def keep(run: Path, bug: str) -> Path:
    """Add the smallest schedule of `run` to the project's corpus, and return the new file.  Raises BadInput.

    `bug` is one sentence, by default the names of the anomalies.
    """
    project = find_project()
    shown = _smallest(run)
    plan, where, _ = read_replay(shown, backend=None, subject=None)
    anomalies = _unexpected(plan, read_verdict(shown))
    is_our_bug = where.subject is REFERENCE and project.root is None and in_checkout()
    folder = CORPUS if is_our_bug else project.corpus
    subject = _subject_field(where.subject.file, project, folder)
    entry = Entry(bug or f"{', '.join(anomalies)} in {plan.campaign}", anomalies, plan, subject, where.backend)
    return _write(entry, folder)


def _subject_field(subject_file: Path | None, project: Project, folder: Path) -> str | None:
    """Return `Entry.subject` for an entry in `folder`."""
    projects_file = project.subject.resolve() if project.subject else None
    if subject_file == projects_file:
        return None
    if subject_file is None:
        return ""
    return os.path.relpath(subject_file, folder.resolve())


def measure(path: Path) -> Iterator[str]:
    """Replay an entry for real nodes, and store how often it shows its bug.  Yield lines for the user meanwhile."""
    entry = read_entry(path)
    if has_virtual_time(entry.backend):
        return
    yield f"a run on real nodes may not repeat: {REPLAYS} replays measure how often it does (Ctrl-C keeps the file)"
    where = where_of(entry, path, find_project())
    problem = BACKENDS[where.backend].setup_obstacle(where.subject)
    if problem := problem or "; ".join(plan_obstacles(entry.plan, where.backend, where.subject)):
        yield f"not measured: {problem}"
        return
    for number in range(1, REPLAYS + 1):
        verdict = execute(entry.plan, backend=where.backend, subject=where.subject).verdict
        shown = entry.is_shown(verdict)
        entry = replace(entry, replays=entry.replays + 1, shown=entry.shown + shown)
        _save(entry, path)
        if shown:
            yield f"  replay {number}: shows the bug"
        else:
            yield f"  replay {number}: does not show the bug ({verdict.validity})"
    yield f"its test fails if one of {entry.runs} runs shows the bug; {_odds(entry)}"


def caveat(entry: Entry, where: Where = SIMULATOR) -> str | None:
    """Return one line about how little a pass of this entry proves; None if the run repeats exactly."""
    if has_virtual_time(entry.backend):
        return f"the bug {NOT_FIXED}" if predates_corrections(entry.plan, where) else None
    return f"{entry.runs} runs on real nodes did not show the bug, which does not prove a fix; {_odds(entry)}"


def _odds(entry: Entry) -> str:
    if not entry.replays:
        return "how often the bug repeats was not measured"
    odds = f"in about {entry.miss(entry.runs):.0%} of the tests" if entry.shown else "most of the time, perhaps always"
    return f"{entry.shown} of {entry.replays} replays showed it when it was kept, so the unfixed bug passes {odds}"


def _unexpected(plan: Plan, verdict: Verdict) -> list[str]:
    return [name for name in failing_anomalies(verdict) if name.partition("/")[2] not in plan.expect.allowed]


def _smallest(run: Path) -> Path:
    """Return the run of the smallest schedule, after a search if there was none.  Return `run` if none is found."""
    if (run / SMALLEST / VERDICT).is_file() and failing_anomalies(read_verdict(run / SMALLEST)):
        return run / SMALLEST
    plan, where, _ = read_replay(run, backend=None, subject=None)
    anomalies = _unexpected(plan, read_verdict(run))
    require(bool(anomalies), str(run), "", "shows no anomaly")
    if run.resolve().name == SMALLEST:
        return run
    found = find_smallest(plan, anomalies, where=where, beside=run, budget_s=AT_ONCE_S)
    return run / SMALLEST if found else run


def _write(entry: Entry, folder: Path) -> Path:
    name = safe_name(f"{entry.plan.campaign}-{entry.anomalies[0].partition('/')[2]}")
    for number in count(1):
        path = folder / (f"{name}.json" if number == 1 else f"{name}-{number}.json")
        if not os.path.lexists(path):
            break
        is_same_entry = replace(read_entry(path), bug=entry.bug, replays=0, shown=0) == entry
        require(not is_same_entry, str(path), "", "is there already")
    _save(entry, path)
    return path


def _save(entry: Entry, path: Path) -> None:
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(dir=path.parent) as folder:
            draft = Path(folder, "draft")
            draft.write_bytes(msgspec.json.format(msgspec.json.encode(entry), indent=1) + b"\n")
            draft.replace(path)
    except OSError as error:
        raise BadInput(str(path), "", f"cannot be written: {error.strerror}") from None


def read_entry(path: Path) -> Entry:
    """Read a known bug from a file of the corpus.  Raises BadInput."""
    entry = decode(read_bytes(path), Entry, msgspec.json.decode, source=path.name, kind="an entry of the corpus")
    check_plan(entry.plan, path.name)
    require(entry.backend in BACKENDS, path.name, "backend", f"is one of {', '.join(BACKENDS)}")
    require(0 <= entry.shown <= entry.replays, path.name, "shown", "is a number from 0 to replays")
    return entry


def entry_files(folder: Path) -> list[Path]:
    """Return the known bugs in a folder.  The folder may also hold other JSON files, such as those of a fuzzer."""
    return [path for path in sorted(folder.glob("*.json")) if is_entry(path)]


def is_entry(path: Path) -> bool:
    """Whether the file begins like an entry.  A file that cannot be read counts as one, so that it fails aloud."""
    try:
        with path.open("rb") as stream:
            head = stream.read(1 << 16)
    except OSError:
        return True
    return b'"bug"' in head or b'"anomalies"' in head


def where_of(entry: Entry, path: Path, project: Project) -> Where:
    """Return the backend and the subject that the entry in the file `path` is about."""
    if entry.subject is None:
        return where_to(entry.backend, None if path.resolve().parent == CORPUS else project.subject)
    return where_to(entry.backend, path.parent / entry.subject if entry.subject else None)


def relapse(
    entry: Entry, where: Where = SIMULATOR, store: Path | None = None, shown: Callable[[Result], None] | None = None
) -> list[str]:
    """Run the plan of a known bug.  Return no lines if all of its runs pass, else an explanation.

    A real run that shows the bug is kept in `store`, because another run may not show it.  `shown` is told of
    a run that shows the bug.
    """
    plan = entry.plan
    obstacles = plan_obstacles(plan, where.backend, where.subject)
    if not obstacles and len(plan.checks) == 1:  # a shrunk plan has one checker, and needs each of its faults
        obstacles = [reason for _, reason in skipped_faults(plan, where.backend, where.subject)]
    if obstacles:
        return [f"a known bug could not be tested: {entry.bug}", *obstacles]
    if all(check.name != "crashes" for check in plan.checks):
        plan = replace(plan, checks=(*plan.checks, CheckEntry("crashes")))
    other_failure: list[str] = []
    for _ in range(entry.runs):
        outcome = execute(plan, backend=where.backend, subject=where.subject)
        if entry.is_shown(outcome.verdict):
            if shown is not None:
                shown(outcome)
            return _relapse_lines(entry, plan, outcome, where, store)
        if has_virtual_time(where.backend) and not _unexpected(plan, outcome.verdict) and _came_to_its_end(outcome):
            plan = _control(plan)
            outcome = execute(plan, backend=where.backend, subject=where.subject)
        if not meets(plan.expect, outcome.verdict):
            headline = f"a known bug could not be tested, because the mesh fails otherwise: {entry.bug}"
            other_failure = [headline, *summary_lines(outcome.history, outcome.verdict)]
    return other_failure


def _relapse_lines(entry: Entry, plan: Plan, outcome: Result, where: Where, store: Path | None) -> list[str]:
    lines = [f"a known bug shows: {entry.bug}", *summary_lines(outcome.history, outcome.verdict)]
    lines += ["its schedule:", *schedule_lines(plan, EventWords(outcome.history))]
    if store is not None and not has_virtual_time(where.backend):
        directory = RunDirectory.in_store(store, plan.campaign, plan.seed)
        store_outcome(outcome, directory)
        lines.append(f"run: {directory.path}")
    return lines


def _came_to_its_end(outcome: Result) -> bool:
    """Whether the nodes answered all final reads, and each checker of a user has decided."""
    if any(is_reference(found.checker) and found.validity == "unknown" for found in outcome.verdict.results):
        return False
    events = outcome.history.events
    final = {event.op for event in events if isinstance(event, Invoke) and event.final and event.object}
    return final <= {event.op for event in events if isinstance(event, Complete) and event.outcome == "ok"}


def _control(plan: Plan) -> Plan:
    """Return a plan without faults for the same cluster, in which one node writes and reads each object."""
    operations: list[PlannedOperation] = []
    node = plan.core[0]
    for entry in plan.objects:
        if entry.type in WORKLOADS:
            steps = [WORKLOADS[entry.type].a_write, ("read", None)]
        else:  # we know no write of another type, so the plan's own operations serve
            steps = [(op.action, op.value) for op in plan.operations if op.object == entry.name]
        client = entry.name
        for action, value in steps:
            operations.append(
                PlannedOperation(len(operations), CONTROL_NS // 2, client, node, entry.name, entry.type, action, value)
            )
    checks = [CheckEntry("crashes")]
    if any(entry.compared for entry in plan.objects):
        checks.append(CheckEntry("convergence"))
    if operations:
        checks.append(CheckEntry("exposure"))
    return replace(
        plan, operations=tuple(operations), faults=(), load_ns=CONTROL_NS, checks=tuple(checks), expect=Expect()
    )
