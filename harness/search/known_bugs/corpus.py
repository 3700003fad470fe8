"""Adds known bugs to the corpus, finds them there, and tests them.

The *corpus* is a project's folder of regression tests.  Each JSON file is one `CorpusEntry`: a bug that was found once,
with one sentence and its *smallest schedule*, which is the failed plan after shrinking.  An *accepted* bug is one that
the team lives with.  It fails nothing, and its *cover* says which failures of a search count as that bug.

- `knhk keep` calls `keep` or `accept`, and then `measure`.
- pytest, a timed sweep and a nightly run list the files with `entry_files`, and test each with `retest_entry`, before
  they run any campaign.  The module `retest` decides whether the bug is gone.

A run on real nodes cannot be replayed exactly.  So `measure` counts how often a replay reproduces such a bug, and its
test runs the plan several times.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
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
from harness.run.execution import execute, store_outcome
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
"""The corpus of the reference mesh.  Its bugs are skipped for other subjects."""
REPLAYS = 5
"""The number of replays with which `measure` estimates how often a bug on real nodes reproduces."""
_ENTRY_KEYS = ("bug", "anomalies", "before_shrinking")
"""A JSON object with any of these keys is taken for a corpus entry."""
HEADLINES: dict[State, str] = {
    "shows": "a known bug shows",
    "fails otherwise": "a known bug could not be tested, because the subject fails otherwise",
    "unknown": "a known bug could not be tested, because the verdict is unknown",
    "cannot run": "a known bug could not be tested",
}
"""The first line of the output for each way in which the test of a known bug does not pass."""


# Adding a bug


def keep(run: Path, bug: str, accepted: str = "") -> Path:
    """Add the smallest schedule of the stored `run` to the project's corpus, and return its file.  Raises BadInput.

    `bug` is one sentence about the bug; "" gives the names of the anomalies.  `accepted` is the reason to accept the
    bug.  It is an error if the corpus has this schedule already, unless the call accepts it.
    """
    project = find_project()
    smallest_run = _shrunk_run(run, must_finish=bool(accepted))
    where = read_replay(smallest_run, backend=None, subject=None).where
    is_bug_of_our_mesh = where.subject is REFERENCE and project.root is None and in_checkout()
    folder = CORPUS if is_bug_of_our_mesh else project.corpus
    entry = replace(entry_from_run(smallest_run), subject=_subject_field(where.subject.file, project, folder))
    path = _file_for(entry, folder)
    if path.exists():
        require(bool(accepted), str(path), "", "is there already")
    else:
        _save(replace(entry, bug=bug or entry.bug), path)
    if accepted:
        accept(path, accepted, bug)
    return path


def accept(path: Path, reason: str, bug: str = "") -> None:
    """Accept the bug in a corpus file, and store its cover there.  `bug` replaces its sentence.  Raises BadInput."""
    entry, project = read_entry(path), find_project()
    entry = replace(entry, accepted=reason, bug=bug or entry.bug)
    _save(entry, path)  # save now, because the search for the cover takes long, and may be interrupted
    where = entry_target(entry, path, project)
    if BACKENDS[where.backend].setup_obstacle(where.subject):
        return
    cover = find_cover(entry, where, project.campaigns())
    _save(replace(entry, covers=cover or entry.covers), path)


def measure(path: Path) -> Iterator[str]:
    """Replay a bug on real nodes, and store in its file how often it reproduces.  Yield progress lines for the user.

    Do nothing for a simulated bug, or for one that was measured before.
    """
    entry = read_entry(path)
    if has_virtual_time(entry.backend) or entry.replays:
        return
    yield f"a bug on real nodes may not reproduce: {REPLAYS} replays measure how often it does (Ctrl-C keeps the file)"
    where = entry_target(entry, path, find_project())
    obstacle = BACKENDS[where.backend].setup_obstacle(where.subject)
    obstacle = obstacle or "; ".join(plan_obstacles(entry.plan, where.backend, where.subject))
    if obstacle:
        yield f"not measured: {obstacle}"
        return
    for number in range(1, REPLAYS + 1):
        verdict = execute(entry.plan, backend=where.backend, subject=where.subject).verdict
        is_reproduced = entry.is_reproduced_by(verdict)
        entry = replace(entry, replays=entry.replays + 1, shown=entry.shown + int(is_reproduced))
        _save(entry, path)
        if is_reproduced:
            yield f"  replay {number}: shows the bug"
        else:
            yield f"  replay {number}: does not show the bug ({verdict.validity})"
    yield f"its test fails if one of {entry.runs_per_test} runs shows the bug; {_describe_odds(entry)}"
    if not entry.shown:
        yield "if you have fixed the bug already, delete that file, and keep the failure again with the old code"


def _shrunk_run(run: Path, *, must_finish: bool) -> Path:
    """Return the directory of the run's smallest schedule, and shrink the run first if needed.  Raises BadInput.

    Return `run` if shrinking finds nothing.  With `must_finish`, an unfinished shrink goes on, with a larger budget.
    An accepted bug needs that, because its smallest schedule decides which faults it covers.
    """
    if must_finish and run.resolve().name == SMALLEST and (run.resolve().parent / VERDICT).is_file():
        run = run.resolve().parent
    evidence = best_evidence(run)
    must_resume = must_finish and (evidence / UNFINISHED).exists()
    if evidence != run and not must_resume:
        return evidence
    plan, where, _ = read_replay(run, backend=None, subject=None)
    anomalies = unexpected_anomalies(plan, read_verdict(evidence))
    require(bool(anomalies), str(run), "", "shows no anomaly")
    if run.resolve().name == SMALLEST:
        return run
    find_smallest(plan, anomalies, where=where, beside=run, budget_s=BUDGET_S if must_finish else AT_ONCE_S)
    return best_evidence(run)


def _subject_field(subject_file: Path | None, project: Project, folder: Path) -> str | None:
    """Return the value of `CorpusEntry.subject` for an entry in `folder`."""
    project_subject = project.subject.resolve() if project.subject else None
    if subject_file == project_subject:
        return None
    if subject_file is None:
        return ""
    return os.path.relpath(subject_file, folder.resolve())


def _file_for(entry: CorpusEntry, folder: Path) -> Path:
    """Return the file that has this schedule already, or else a free name such as "halves-lost-write-2.json"."""
    name = safe_name(f"{entry.plan.campaign}-{entry.anomalies[0].partition('/')[2]}")
    for number in count(1):
        path = folder / (f"{name}.json" if number == 1 else f"{name}-{number}.json")
        if not os.path.lexists(path):
            break
        existing = read_entry(path)
        if (existing.plan, existing.subject, existing.backend) == (entry.plan, entry.subject, entry.backend):
            break
    return path


def _save(entry: CorpusEntry, path: Path) -> None:
    """Write the entry's file atomically.  Raises BadInput."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(dir=path.parent) as folder:
            draft = Path(folder, "draft")
            draft.write_bytes(_encode(entry))
            draft.replace(path)
    except OSError as error:
        raise BadInput(str(path), "", f"cannot be written: {error.strerror}") from None


def _encode(entry: CorpusEntry) -> bytes:
    """Return the entry as JSON for people: the short fields first, then the plan, both indented.

    The plan before shrinking is very long, so it comes last, on one line.
    """
    fields = msgspec.to_builtins(replace(entry, before_shrinking=None))
    fields["plan"] = fields.pop("plan")  # move it to the end
    text = msgspec.json.format(msgspec.json.encode(fields), indent=1)
    if entry.before_shrinking is None:
        return text + b"\n"
    unclosed_text = text.removesuffix(b"\n}")
    return b'%s,\n "before_shrinking": %s\n}\n' % (unclosed_text, msgspec.json.encode(entry.before_shrinking))


# Finding the bugs


def corpus_folders(project: Project, subject: Path | None) -> list[Path]:
    """Return the project's corpus, and also that of another project if the subject file lies there."""
    subject_project = project_of_file(subject, project) if subject is not None else None
    if subject_project is None or subject_project.root == project.root:
        return [project.corpus]
    return [project.corpus, subject_project.corpus]


def entry_files(folder: Path) -> list[Path]:
    """Return the corpus entries in a folder and below it, including damaged ones."""
    return [path for path in json_files(folder) if is_entry(path)]


def other_files(folder: Path) -> list[Path]:
    """Return the JSON files in a folder and below it that are no corpus entries, such as the inputs of a fuzzer."""
    return [path for path in json_files(folder) if not is_entry(path)]


def json_files(folder: Path) -> list[Path]:
    return sorted(path for path in folder.rglob("*.json") if not path.is_dir())


def is_entry(path: Path) -> bool:
    """Return whether a file in a corpus folder is an entry.

    An empty or damaged file counts as one, so that `read_entry` reports it, and no test vanishes silently.
    """
    keys = _top_level_keys(path)
    return not keys or not keys.isdisjoint(_ENTRY_KEYS)


def is_entry_file(path: Path) -> bool:
    """Return whether a path on the command line is a corpus entry, and not a stored run or a plan.

    `is_entry` knows that its file is in a corpus folder, but this path may be anywhere.  So an empty or damaged file
    counts as an entry only if it lies in a project's corpus, or in one of its folders of campaigns.
    """
    if not path.is_file() or path.name in (PLAN, HISTORY, VERDICT):
        return False
    if keys := _top_level_keys(path):
        return not keys.isdisjoint(_ENTRY_KEYS)
    return find_project(path.parent).lists(path)


def _top_level_keys(path: Path) -> set[str] | None:
    """Return the keys of the JSON object in a file.  Return {""} for any other JSON value, and None for no JSON."""
    try:
        content = msgspec.json.decode(read_bytes(path))
    except (BadInput, msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return None
    return set(content) if isinstance(content, dict) else {""}


def entry_name(path: Path) -> str:
    """Return the name of a corpus file in summaries, such as "corpus/lost.json", whatever the current directory."""
    return f"{path.resolve().parent.name}/{path.name}"


def entry_target(entry: CorpusEntry, path: Path, project: Project) -> RunTarget:
    """Return the backend and the subject on which to test the entry from the file `path`.  Raises BadInput."""
    if entry.subject is not None:
        return where_to(entry.backend, path.parent / entry.subject if entry.subject else None)
    if path.resolve().parent == CORPUS:
        return where_to(entry.backend, None)
    project = project_of_file(path, project) or project
    is_of_reference_mesh = entry.plan.subject_keys is None and entry.plan.subject_deadline_ns is None
    problem = "is a bug of a project's subject, but no [tool.knhk] names one; --subject FILE does"
    require(project.subject is not None or is_of_reference_mesh, str(path), "", problem)
    return where_to(entry.backend, project.subject)


def accepted_bugs(project: Project, subject: Subject) -> AcceptedBugs:
    """Return the accepted bugs of a subject.  A damaged file accepts nothing, and fails its own test."""
    entries = {}
    paths = [path for folder in corpus_folders(project, subject.file) for path in json_files(folder)]
    for path in paths:
        with suppress(BadInput):
            if b'"accepted"' not in read_bytes(path):  # this spares most files the slow check of their plans
                continue
            entry = read_entry(path)
            if entry.accepted and entry_target(entry, path, project).subject.file == subject.file:
                entries[entry_name(path)] = entry
    return AcceptedBugs(entries)


# Testing a bug


def retest_entry(entry: CorpusEntry, path: Path, where: RunTarget, accepted: AcceptedBugs, *, among: int = 1) -> Retest:
    """Test the entry from the file `path`.  A run that shows another, `accepted` bug is no failure.  Raises BadInput.

    `among` is the number of bugs that the command tests in all.  The more there are, the fewer variations of its plan
    each of them gets.
    """
    if entry.accepted:
        accepted.bugs.setdefault(entry_name(path), entry)  # it is missing if --subject names another subject
        return accepted.retest(entry_name(path), where)
    return retest(entry, where, partial(accepted.accepts, where=where), among=among)


def retest_lines(entry: CorpusEntry, result: Retest, store: Path | None = None) -> list[str]:
    """Return why the test of a known bug has not passed, or no lines if it has.

    A run on real nodes that reproduces the bug is saved in `store`, because the next run may not reproduce it.
    """
    if result.state == "gone":
        return []
    lines = [f"{HEADLINES[result.state]}: {entry.bug}", *result.obstacles]
    if about_nearby := result.describe_nearby():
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


def caveat(entry: CorpusEntry, where: RunTarget = SIMULATOR) -> str | None:
    """Return a line that says why a pass of this entry does not prove a fix, or None if its replay is exact."""
    if not has_virtual_time(entry.backend):
        passed = f"{entry.runs_per_test} runs on real nodes did not show the bug"
        return f"{passed}, which does not prove a fix; {_describe_odds(entry)}"
    if predates_corrections(entry.plan, where):
        return f"the bug {NOT_FIXED}"
    return None


def _describe_odds(entry: CorpusEntry) -> str:
    """Return a sentence about how often the test of a bug on real nodes passes although the bug is not fixed."""
    if not entry.replays:
        return "how often the bug reproduces was not measured"
    if entry.shown:
        odds = f"in about {entry.miss_probability(entry.runs_per_test):.0%} of the tests"
    else:
        odds = "most of the time, perhaps always"
    return f"{entry.shown} of {entry.replays} replays showed it when it was kept, so the unfixed bug passes {odds}"
