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
from functools import partial
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
from msgspec.structs import replace

from harness.backends.registry import BACKENDS, has_virtual_time
from harness.explain.event_words import EventWords
from harness.explain.schedule import schedule_lines
from harness.explain.summary import summary_lines
from harness.fit.fit import SIMULATOR, RunTarget
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.reading import read_bytes
from harness.project import Project, find_project, project_of_file
from harness.run.execution import Result, execute, store_outcome
from harness.run.records.store import HISTORY, PLAN, VERDICT, RunDirectory, read_verdict, safe_name
from harness.run.target import NOT_FIXED, predates_corrections, read_replay, where_to
from harness.search.known_bugs.accepted import AcceptedBugs
from harness.search.known_bugs.corpus_entry import CorpusEntry as CorpusEntry
from harness.search.known_bugs.corpus_entry import best_evidence, entry_from_run, unexpected_anomalies
from harness.search.known_bugs.corpus_entry import read_entry as read_entry
from harness.search.known_bugs.find_cover import find_cover
from harness.search.known_bugs.retest import Retest, State, retest
from harness.shrink.shrink import BUDGET_S
from harness.shrink.smallest import AT_ONCE_S, SMALLEST, UNFINISHED, find_smallest
from harness.subjects.subject import REFERENCE, Subject
from harness.support.errors import BadInput, require
from harness.support.places import ROOT, in_checkout

CORPUS = ROOT / "harness" / "corpus"
"""The known bugs of the reference mesh."""
REPLAYS = 5
_KEYS = ("bug", "anomalies", "before_shrinking")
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
    entry = replace(entry_from_run(shown), subject=_subject_field(where.subject.file, project, folder))
    path = _file_for(entry, folder)
    if path.exists():
        require(bool(accepted), str(path), "", "is there already")
    else:
        _save(replace(entry, bug=bug or entry.bug), path)
    if accepted:
        accept(path, accepted, bug)
    return path


def accept(path: Path, reason: str, bug: str = "") -> None:
    """Accept the bug in a file of the corpus, and store its cover.  `bug` replaces its sentence.  Raises BadInput."""
    entry, project = read_entry(path), find_project()
    entry = replace(entry, accepted=reason, bug=bug or entry.bug)
    _save(entry, path)  # the search for its cover may be interrupted
    where = entry_target(entry, path, project)
    if not BACKENDS[where.backend].setup_obstacle(where.subject):
        _save(replace(entry, covers=find_cover(entry, where, project.campaigns()) or entry.covers), path)


def accepted_bugs(project: Project, subject: Subject) -> AcceptedBugs:
    """Return the accepted bugs of a subject.  A damaged file accepts nothing, and fails its own test."""
    found = {}
    for path in (path for folder in corpus_folders(project, subject.file) for path in json_files(folder)):
        with suppress(BadInput):
            if b'"accepted"' not in read_bytes(path):  # most files can be passed over without a check of their plans
                continue
            entry = read_entry(path)
            if entry.accepted and entry_target(entry, path, project).subject.file == subject.file:
                found[entry_name(path)] = entry
    return AcceptedBugs(found)


def corpus_folders(project: Project, subject: Path | None) -> list[Path]:
    """Return the project's corpus, and that of the project in which the subject file lies."""
    own = project_of_file(subject, project) if subject is not None else None
    return [project.corpus] if own is None or own.root == project.root else [project.corpus, own.corpus]


def entry_name(path: Path) -> str:
    """Return what summaries call a file of the corpus.  That does not depend on the current directory."""
    return f"{path.resolve().parent.name}/{path.name}"


def _subject_field(subject_file: Path | None, project: Project, folder: Path) -> str | None:
    """Return `CorpusEntry.subject` for an entry in `folder`."""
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
    where = entry_target(entry, path, find_project())
    problem = BACKENDS[where.backend].setup_obstacle(where.subject)
    if problem := problem or "; ".join(plan_obstacles(entry.plan, where.backend, where.subject)):
        yield f"not measured: {problem}"
        return
    for number in range(1, REPLAYS + 1):
        verdict = execute(entry.plan, backend=where.backend, subject=where.subject).verdict
        shown = entry.is_reproduced_by(verdict)
        entry = replace(entry, replays=entry.replays + 1, shown=entry.shown + shown)
        _save(entry, path)
        if shown:
            yield f"  replay {number}: shows the bug"
        else:
            yield f"  replay {number}: does not show the bug ({verdict.validity})"
    yield f"its test fails if one of {entry.runs_per_test} runs shows the bug; {_odds(entry)}"
    if not entry.shown:
        yield "if you have fixed the bug already, delete that file, and keep the failure again with the old code"


def caveat(entry: CorpusEntry, where: RunTarget = SIMULATOR) -> str | None:
    """Return one line about how little a pass of this entry proves; None if the run repeats exactly."""
    if has_virtual_time(entry.backend):
        return f"the bug {NOT_FIXED}" if predates_corrections(entry.plan, where) else None
    return f"{entry.runs_per_test} runs on real nodes did not show the bug, which does not prove a fix; {_odds(entry)}"


def _odds(entry: CorpusEntry) -> str:
    if not entry.replays:
        return "how often the bug repeats was not measured"
    odds = (
        f"in about {entry.miss_probability(entry.runs_per_test):.0%} of the tests"
        if entry.shown
        else "most of the time, perhaps always"
    )
    return f"{entry.shown} of {entry.replays} replays showed it when it was kept, so the unfixed bug passes {odds}"


def _smallest(run: Path, *, must_finish: bool) -> Path:
    """Return the run of the smallest schedule, after a search if there was none.  Return `run` if none is found.

    The smallest schedule of an accepted bug decides which faults it covers.  So its search `must_finish`.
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


def _file_for(entry: CorpusEntry, folder: Path) -> Path:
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


def _save(entry: CorpusEntry, path: Path) -> None:
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(dir=path.parent) as folder:
            draft = Path(folder, "draft")
            draft.write_bytes(_encoded(entry))
            draft.replace(path)
    except OSError as error:
        raise BadInput(str(path), "", f"cannot be written: {error.strerror}") from None


def _encoded(entry: CorpusEntry) -> bytes:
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
    """Return the known bugs in a folder and below it, also the damaged ones."""
    return [path for path in json_files(folder) if is_entry(path)]


def other_files(folder: Path) -> list[Path]:
    """Return the JSON files of the folder that are no known bugs, such as the inputs of a fuzzer."""
    return [path for path in json_files(folder) if not is_entry(path)]


def json_files(folder: Path) -> list[Path]:
    return sorted(path for path in folder.rglob("*.json") if not path.is_dir())


def is_entry_file(path: Path) -> bool:
    """Whether a path on the command line names a known bug, and not a run, one of its files, or a copy of a plan."""
    if not path.is_file() or path.name in (PLAN, HISTORY, VERDICT):
        return False
    keys = _keys_of(path)
    return not keys.isdisjoint(_KEYS) if keys else find_project(path.parent).lists(path)


def is_entry(path: Path) -> bool:
    """Whether a file of a corpus is a known bug.  An empty or damaged one counts, so that `read_entry` names it."""
    keys = _keys_of(path)
    return not keys or not keys.isdisjoint(_KEYS)


def _keys_of(path: Path) -> set[str] | None:
    """Return the keys at the top of a JSON file, or None if it cannot be read as JSON.  Any other value has one key."""
    try:
        content = msgspec.json.decode(read_bytes(path))
    except (BadInput, msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return None
    return set(content) if isinstance(content, dict) else {""}


def entry_target(entry: CorpusEntry, path: Path, project: Project) -> RunTarget:
    """Return the backend and the subject that the entry in the file `path` is about.  Raises BadInput."""
    if entry.subject is not None:
        return where_to(entry.backend, path.parent / entry.subject if entry.subject else None)
    if path.resolve().parent == CORPUS:
        return where_to(entry.backend, None)
    project = project_of_file(path, project) or project
    is_of_mesh = entry.plan.subject_keys is None and entry.plan.subject_deadline_ns is None
    problem = "is a bug of a project's subject, but no [tool.knhk] names one; --subject FILE does"
    require(project.subject is not None or is_of_mesh, str(path), "", problem)
    return where_to(entry.backend, project.subject)


def relapse(
    entry: CorpusEntry,
    where: RunTarget = SIMULATOR,
    store: Path | None = None,
    shown: Callable[[Result], None] | None = None,
) -> list[str]:
    """Run the plan of a known bug.  Return no lines if all of its runs pass, else an explanation.

    A real run that shows the bug is kept in `store`, because another run may not show it.  `shown` is told of
    a run that shows the bug.
    """
    result = retest(entry, where)
    if result.state == "shows" and result.run is not None and shown is not None:
        shown(result.run)
    return retest_lines(entry, result, store)


def retest_entry(entry: CorpusEntry, path: Path, where: RunTarget, accepted: AcceptedBugs, *, among: int = 1) -> Retest:
    """Test the bug in the file `path`, which is one `among` so many.  Raises BadInput.

    Another bug that is `accepted` does not fail this test.
    """
    if entry.accepted:
        accepted.bugs.setdefault(entry_name(path), entry)  # an option may have named another subject
        return accepted.retest(entry_name(path), where)
    return retest(entry, where, partial(accepted.accepts, where=where), among=among)


def retest_lines(entry: CorpusEntry, result: Retest, store: Path | None = None) -> list[str]:
    """Explain why the test of a known bug has not passed.  A real run that shows the bug is kept in `store`."""
    if result.state == "gone":
        return []
    lines = [f"{HEADLINES[result.state]}: {entry.bug}", *result.obstacles]
    if describe_nearby := result.describe_nearby():
        lines.append(describe_nearby)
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
