"""Chooses the *target* of a run: the backend, and the subject, which is the system under test.

For a new run, `where_to` builds the target from the command's options.  For a replay, `read_replay` reads the stored
plan, and takes the target from the header of the stored history.  The project may have changed since that run:

- The subject file may have moved, or the whole project.  `subject_file_of` looks for it.
- The user may have edited the file, often on the failure's advice, such as a longer `deadline_s`.
  `with_changed_subject` applies such changes to the plan.
- The simulator may have been corrected.  `predates_corrections` says whether that can affect the plan.

A replay never uses another subject or plan silently, because its verdict would then be about something else.  So these
functions also return a line that tells the user what differs.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from checkers.history import Header, HistoryError, SubjectEntry, read_header
from harness.backends.registry import BACKENDS, has_virtual_time
from harness.fit.checks.deadline import planned_deadline_ns, subject_deadline_ns, with_deadline
from harness.fit.fit import RunTarget
from harness.fit.replay.changed_keys import with_changed_keys
from harness.fit.replay.changed_roles import with_changed_roles
from harness.plan.bundled import bundled, large
from harness.plan.limits import SECOND
from harness.plan.plan import Plan
from harness.plan.reading import note_once
from harness.plan.stored_plan import read_plan
from harness.project import find_project
from harness.run.records.packed import read_packed
from harness.run.records.store import HISTORY, PLAN, find
from harness.subjects.misplaced_keys import misplaced_keys
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from harness.support.system import require_posix

MAY_DIFFER = "the simulator has changed since this plan was stored, so the trace may differ from that of the stored run"
NOT_FIXED = "no longer shows, which does not count as fixed: the simulator was corrected after it was stored"
"""The message for a plan that `predates_corrections`."""


class Replay(NamedTuple):
    """A stored plan and its target.  If either differs from the stored run, `instead` is a line that says how."""

    plan: Plan
    where: RunTarget
    instead: str | None = None


def where_to(backend: str, subject: Path | None, transport: str | None = None) -> RunTarget:
    """Return the target that a command's options name.  A `subject` of None is the reference mesh.  Raises BadInput."""
    require_posix(f"backend {backend}")
    if backend not in BACKENDS:
        raise BadInput("--backend", "", f'unknown backend "{backend}"; one of {", ".join(BACKENDS)}')
    loaded = read_subject(subject)
    for note in misplaced_keys(loaded):
        note_once(note)
    if has_virtual_time(backend):
        loaded = loaded.simulated()
    return RunTarget(backend, loaded, transport)  # type: ignore[arg-type]


def read_replay(path: Path, *, backend: str | None, subject: Path | None) -> Replay:
    """Read the plan at `path`, which is a plan's file or a run's directory, and find its target.  Raises BadInput.

    The target is that of the stored run, unless `backend` or `subject` overrides it.  A plan without a history beside
    it runs on the reference mesh in the simulator.  Changes of the subject file are applied to the plan as far as
    possible.
    """
    plan_file = find(path, PLAN)
    stored, where, instead = _read_stored_run(plan_file, backend, subject)
    plan, about_changes = with_changed_subject(stored, where)
    if plan is stored and read_packed(plan_file.parent) is not None:  # the subject file was packed with this plan
        about_changes = None
    return Replay(plan, where, "; ".join(filter(None, [instead, about_changes])) or None)


def with_longer_deadline(plan: Plan, where: RunTarget) -> tuple[Plan, str | None]:
    """Give a stored plan the subject's `deadline_s`, if that was increased after the plan was made.

    Return the plan to run, and a line for the user or None.  A plan may not say which deadline the subject had
    then.  It stays unchanged, and the line says so.
    """
    asked_ns, planned_ns = subject_deadline_ns(where.subject), planned_deadline_ns(plan)
    if asked_ns <= max(planned_ns, plan.subject_deadline_ns or 0):
        return plan, None
    asked = f"`deadline_s` of {where.subject.name} is {asked_ns / SECOND:g} s"
    planned = f"{planned_ns / SECOND:.4g} s"
    is_bundled = plan.campaign in bundled() | large()  # such a plan had at least the subject's deadline
    if plan.subject_deadline_ns is None and not is_bundled:
        return plan, f"{asked}, but this plan keeps its deadline of {planned}; run its campaign again to use that"
    return with_deadline(plan, asked_ns), f"{asked} now, so this run has that deadline in place of the stored {planned}"


def with_changed_subject(plan: Plan, where: RunTarget) -> tuple[Plan, str | None]:
    """Apply the changes of the subject file to a stored plan.  Return the new plan, and a line about them or None.

    This covers the roles, the deadline, and the other keys that the output of a failure may advise to change.
    """
    plan, about_roles = with_changed_roles(plan, where.subject)
    plan, about_deadline = with_longer_deadline(plan, where)
    plan, about_others = with_changed_keys(plan, where.subject, where.backend)
    return plan, "; ".join(filter(None, [about_roles, about_deadline, *about_others])) or None


def _read_stored_run(plan_file: Path, backend: str | None, subject: Path | None) -> Replay:
    """Return the stored plan and its target, before any changes of the subject file are applied."""
    plan = read_plan(plan_file)
    history = plan_file.with_name(HISTORY)
    if read_packed(plan_file.parent) is not None:  # the paths of a packed plan are relative to its folder
        plan = replace(plan, python_path=tuple(str((plan_file.parent / name).resolve()) for name in plan.python_path))
    if not history.is_file():
        return Replay(plan, where_to(backend or "sim", subject))
    header = _read_header(history)
    where = where_to(backend or header.backend, subject or subject_file_of(header, history))
    return Replay(plan, where, _describe_other_target(header, where, plan_file, subject))


def _describe_other_target(header: Header, where: RunTarget, plan_file: Path, subject: Path | None) -> str | None:
    """Return a line if the replay may have another subject or backend than the stored run."""
    current = f"{where.subject.name} on {where.backend}"
    if header.subject is None:
        return f"the stored run does not name its subject; this one is of {current}"
    stored = f"{header.subject.name} on {header.backend}"
    # The path in a packed run's header is relative to the run's folder.
    stored_file = header.subject.file and str(plan_file.parent.resolve() / header.subject.file)
    if str(where.subject.file or "") != stored_file:
        current += f" ({subject or where.subject.file})"
    return None if stored == current else f"the stored run was of {stored}; this one is of {current}"


def is_replayable(run: Path) -> bool:
    """Return whether `knhk replay` can rerun this run.

    On a full disk, its plan or its history's header may be missing.
    """
    if run.is_file():
        return True
    try:
        _read_header(run / HISTORY)
    except BadInput:
        return False
    return (run / PLAN).is_file()


def may_have_other_trace(plan: Plan, where: RunTarget) -> bool:
    """Return whether the simulator has changed since the plan last ran."""
    return has_virtual_time(where.backend) and bool(plan.corrections)


def predates_corrections(plan: Plan, where: RunTarget) -> bool:
    """Return whether a correction of the simulator, and not a fix, may make this plan pass."""
    concerns_subject = "all" in plan.corrections or ("disks" in plan.corrections and where.subject.kind.has_adapter)
    return has_virtual_time(where.backend) and concerns_subject


def _read_header(history: Path) -> Header:
    try:
        return read_header(history)
    except HistoryError as error:
        raise BadInput("", "", str(error)) from None
    except OSError as error:
        raise BadInput(str(history), "", f"cannot be read: {error.strerror}") from None


def subject_file_of(header: Header, history: Path) -> Path | None:
    """Return the current path of the stored run's subject file, or None for the reference mesh.  Raises BadInput.

    A file that is found at another path must have the stored subject's name.  The run's own project is the exception:
    there, the subject may have been renamed, or the project may now name another subject file.
    """
    entry = header.subject
    if entry is None:
        raise BadInput(str(history), "subject", "is not named; --subject FILE says which mesh `knhk replay` runs")
    if not entry.file:
        return None
    project = find_project(history.parent)
    if project.root is not None and entry.in_project and (project.root / entry.in_project).is_file():
        return project.root / entry.in_project
    for path in _candidate_paths(entry, history):
        if os.access(path, os.R_OK) and (str(path) == entry.file or _has_subject_name(path, entry.name)):
            return path
    if project.subject is not None and history.resolve().is_relative_to(project.store.resolve()):
        return project.subject
    message = (
        f"{entry.name} was described by {entry.file}, which is gone; --subject FILE names another for `knhk replay`"
    )
    raise BadInput(str(history), "subject", message)


def _candidate_paths(entry: SubjectEntry, history: Path) -> Iterator[Path]:
    """Yield where the subject file may be now, the best place first.  The project may have moved, or be a copy."""
    roots = [*history.resolve().parents, Path.cwd(), *Path.cwd().parents]
    if entry.in_project:
        yield from (root / entry.in_project for root in roots)
    yield Path(entry.file)
    parts = Path(entry.file).parts
    # Try ever shorter endings of the stored path below each root: a/b/subject.toml, b/subject.toml, subject.toml.
    yield from (root.joinpath(*parts[first:]) for first in range(1, len(parts)) for root in roots)
    yield from filter(None, [find_project().subject])


def _has_subject_name(path: Path, name: str) -> bool:
    try:
        return read_subject(path).name == name
    except BadInput:
        return False
