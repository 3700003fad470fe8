"""The corpus: bugs that were found once, each with one sentence and the smallest schedule that showed it.

`keep` adds one to the project's corpus.  pytest, a timed sweep and `nightly` run them all before the campaigns.

`known_bug` has the format of a file, and `retest` says whether its bug is gone.

A run on real nodes does not repeat exactly.  `measure` counts how often it shows its bug, and the test runs it
several times.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
from msgspec.structs import replace

from harness.backends.registry import BACKENDS, has_virtual_time
from harness.explain.event_words import EventWords
from harness.explain.render import failing_anomalies
from harness.explain.schedule import schedule_lines
from harness.explain.summary import summary_lines
from harness.fit.fit import SIMULATOR, Where
from harness.fit.obstacles import plan_obstacles
from harness.plan.reading import read_bytes
from harness.project import Project, find_project
from harness.run.execution import Result, execute, store_outcome
from harness.run.store import HISTORY, PLAN, VERDICT, RunDirectory, read_verdict, safe_name
from harness.run.where import NOT_FIXED, predates_corrections, read_replay, where_to
from harness.search.accepted import AcceptedBugs, accepted_bug_of
from harness.search.known_bug import Entry as Entry
from harness.search.known_bug import best_evidence, entry_of_run, unexpected_anomalies
from harness.search.known_bug import read_entry as read_entry
from harness.search.retest import Retest, State, retest
from harness.shrink.shrink import BUDGET_S
from harness.shrink.smallest import AT_ONCE_S, SMALLEST, UNFINISHED, find_smallest
from harness.subjects.subject import REFERENCE, Subject
from harness.support.errors import BadInput, require
from harness.support.places import ROOT, in_checkout

CORPUS = ROOT / "harness" / "corpus"
"""The known bugs of the reference mesh."""
REPLAYS = 5
HEADLINES: dict[State, str] = {
    "shows": "a known bug shows",
    "fails otherwise": "a known bug could not be tested, because the subject fails otherwise",
    "unknown": "a known bug could not be tested, because the verdict is unknown",
    "cannot run": "a known bug could not be tested",
}


def keep(run: Path, bug: str, accepted: str = "") -> Path:
    """Add the smallest schedule of `run` to the project's corpus, and return its file.  Raises BadInput.

    `bug` is one sentence, by default the names of the anomalies.  `accepted` is the reason to accept the bug.  With it,
    the corpus may have the schedule already.
    """
    project = find_project()
    shown = _smallest(run, must_finish=bool(accepted))
    where = read_replay(shown, backend=None, subject=None).where
    is_our_bug = where.subject is REFERENCE and project.root is None and in_checkout()
    folder = CORPUS if is_our_bug else project.corpus
    entry = replace(entry_of_run(shown), subject=_subject_field(where.subject.file, project, folder), accepted=accepted)
    path = _file_for(entry, folder)
    if path.exists():
        require(bool(accepted), str(path), "", "is there already")
        accept(path, accepted, bug)
    else:
        _save(replace(entry, bug=bug or entry.bug, seen_with=_other_anomalies(entry, where)), path)
    return path


def _other_anomalies(entry: Entry, where: Where) -> list[str]:
    """Only one checker judges a smallest schedule.  Return what the others find there, if the bug still shows."""
    if entry.before_shrinking is None or plan_obstacles(entry.plan, where.backend, where.subject):
        return []
    plan = replace(entry.plan, checks=entry.before_shrinking.checks)
    with suppress(BadInput):  # without them, a comparison with this bug only takes longer
        verdict = execute(plan, backend=where.backend, subject=where.subject, repeat=False).verdict
        if entry.is_shown(verdict):
            return [name for name in failing_anomalies(verdict) if name not in entry.anomalies]
    return []


def accept(path: Path, reason: str, bug: str = "") -> None:
    """Accept the bug in a file of the corpus.  `bug` replaces its sentence.  Raises BadInput."""
    entry = read_entry(path)
    _save(replace(entry, accepted=reason, bug=bug or entry.bug), path)


def accepted_bugs(project: Project, subject: Subject) -> dict[str, Entry]:
    """Return the accepted bugs of a subject by their files.  A damaged file accepts nothing, and fails its own test."""
    found = {}
    for path in entry_files(project.corpus):
        with suppress(BadInput):
            if b'"accepted"' not in read_bytes(path):  # most files can be passed over without a check of their plans
                continue
            entry = read_entry(path)
            if entry.accepted and where_of(entry, path, project).subject.file == subject.file:
                found[name_of(path)] = entry
    return found


def name_of(path: Path) -> str:
    """Return what summaries call a file of the corpus.  That does not depend on the current directory."""
    return f"{path.resolve().parent.name}/{path.name}"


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
    if has_virtual_time(entry.backend) or entry.replays:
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


def _smallest(run: Path, *, must_finish: bool) -> Path:
    """Return the run of the smallest schedule, after a search if there was none.  Return `run` if none is found.

    Other failures are compared with an accepted one by their smallest schedules.  So its search `must_finish`.
    """
    if must_finish and run.resolve().name == SMALLEST and (run.resolve().parent / VERDICT).is_file():
        run = run.resolve().parent
    shown = best_evidence(run)
    if shown != run and not (must_finish and (shown / UNFINISHED).exists()):
        return shown
    plan, where, _ = read_replay(run, backend=None, subject=None)
    anomalies = unexpected_anomalies(plan, read_verdict(shown))
    require(bool(anomalies), str(run), "", "shows no anomaly")
    if run.resolve().name == SMALLEST:
        return run
    find_smallest(plan, anomalies, where=where, beside=run, budget_s=BUDGET_S if must_finish else AT_ONCE_S)
    return best_evidence(run)


def _file_for(entry: Entry, folder: Path) -> Path:
    """Return the file that has this schedule already, or else a new one."""
    name = safe_name(f"{entry.plan.campaign}-{entry.anomalies[0].partition('/')[2]}")
    for number in count(1):
        path = folder / (f"{name}.json" if number == 1 else f"{name}-{number}.json")
        if not os.path.lexists(path):
            break
        other = read_entry(path)
        if (other.plan, other.subject, other.backend) == (entry.plan, entry.subject, entry.backend):
            break
    return path


def _save(entry: Entry, path: Path) -> None:
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(dir=path.parent) as folder:
            draft = Path(folder, "draft")
            draft.write_bytes(_encoded(entry))
            draft.replace(path)
    except OSError as error:
        raise BadInput(str(path), "", f"cannot be written: {error.strerror}") from None


def _encoded(entry: Entry) -> bytes:
    """What a person reads or edits comes before the plans.  The plan before shrinking is long, and has one line."""
    fields = msgspec.to_builtins(replace(entry, before_shrinking=None))
    fields["plan"] = fields.pop("plan")
    text = msgspec.json.format(msgspec.json.encode(fields), indent=1)
    if entry.before_shrinking is None:
        return text + b"\n"
    return b'%s,\n "before_shrinking": %s\n}\n' % (
        text.removesuffix(b"\n}"),
        msgspec.json.encode(entry.before_shrinking),
    )


def entry_files(folder: Path) -> list[Path]:
    """Return the known bugs in a folder.  The folder may also hold other JSON files, such as those of a fuzzer."""
    return [path for path in sorted(folder.glob("*.json")) if is_entry(path)]


def is_entry_file(path: Path) -> bool:
    """Whether a path on the command line names a known bug, and not a run, one of its files, or a copy of a plan."""
    return path.is_file() and path.name not in (PLAN, HISTORY, VERDICT) and is_entry(path) and not _is_plan(path)


def _is_plan(path: Path) -> bool:
    """A plan has the words of an entry, too, but further down."""
    try:
        return "operations" in msgspec.json.decode(read_bytes(path), type=dict[str, msgspec.Raw])
    except (BadInput, msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return False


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
    result = retest(entry, where)
    if result.state == "shows" and result.run is not None and shown is not None:
        shown(result.run)
    return retest_lines(entry, result, store)


def retest_entry(entry: Entry, where: Where, accepted: AcceptedBugs) -> Retest:
    """Test a bug of the corpus.  Another bug that is `accepted` does not fail this test.  Raises BadInput."""

    def is_another_accepted_bug(run: Result) -> bool:
        if entry.accepted and entry.is_shown(run.verdict):
            return False
        return accepted_bug_of(run, where, accepted) is not None

    return retest(entry, where, is_another_accepted_bug)


def retest_lines(entry: Entry, result: Retest, store: Path | None = None) -> list[str]:
    """Explain why the test of a known bug has not passed.  A real run that shows the bug is kept in `store`."""
    if result.state == "gone":
        return []
    lines = [f"{HEADLINES[result.state]}: {entry.bug}", *result.obstacles]
    if about_nearby := result.about_nearby():
        lines.append(about_nearby)
    run = result.run
    if run is None:
        return lines
    lines += summary_lines(run.history, run.verdict)
    if result.state == "shows":
        lines += ["its schedule:", *schedule_lines(run.plan, EventWords(run.history))]
        if store is not None and not has_virtual_time(entry.backend):
            directory = RunDirectory.in_store(store, run.plan.campaign, run.plan.seed)
            store_outcome(run, directory)
            lines.append(f"run: {directory.path}")
    return lines
