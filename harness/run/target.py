"""Decides on which backend and with which mesh a plan runs.  The options say this, or the history of a stored run.

A replay must not silently use another mesh, because its verdict would be about the wrong program.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from checkers.history import Header, HistoryError, SubjectEntry, read_header
from faults.planned import PlannedFault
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
from harness.subjects.option_choices import as_tables
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput, require
from harness.support.system import require_posix

DISK_FAULTS = {"disk-full", "disk-io", "disk-sync", "kill-lose-unsynced", "kill-torn", "crash-points"}
FIRST_WITH_CHOICES = (0, 7)
MAY_DIFFER = "the simulator was corrected after this plan was stored, so the replay may differ from the stored run"
NOT_FIXED = "no longer shows, which does not count as fixed: the simulator was corrected after it was stored"


class Replay(NamedTuple):
    """A stored plan, and where to run it.  `instead` is one line if this differs from the stored run."""

    plan: Plan
    where: RunTarget
    instead: str | None = None


def where_to(backend: str, subject: Path | None, transport: str | None = None) -> RunTarget:
    """Return the backend, the mesh and the transport that the options of a command name.  Raises BadInput."""
    require_posix(f"backend {backend}")
    if backend not in BACKENDS:
        raise BadInput("--backend", "", f'unknown backend "{backend}"; one of {", ".join(BACKENDS)}')
    found = read_subject(subject)
    for note in misplaced_keys(found):
        note_once(note)
    return RunTarget(backend, found.simulated() if has_virtual_time(backend) else found, transport)  # type: ignore[arg-type]


def read_replay(path: Path, *, backend: str | None, subject: Path | None) -> Replay:
    """Return the plan at `path`, to run as the stored run did, unless `backend` or `subject` says otherwise.

    A plan without a history beside it runs with the reference mesh in the simulator.  The plan follows a changed
    subject file as far as it can.  Raises BadInput.
    """
    found = find(path, PLAN)
    stored, where, instead = _as_stored(found, backend, subject)
    plan, about_changes = with_changed_subject(stored, where)
    if plan is stored and read_packed(found.parent) is not None:  # the subject file was packed with this plan
        about_changes = None
    return Replay(plan, where, "; ".join(filter(None, [instead, about_changes])) or None)


def with_longer_deadline(plan: Plan, where: RunTarget) -> tuple[Plan, str | None]:
    """Return the plan to run in place of a stored one, and a line for the user.

    If the subject's `deadline_s` was raised after the plan was made, the plan gets it.  Otherwise the stored plan
    itself is returned.  There is then a line only if the plan is too old to tell whether a longer `deadline_s` is new.
    """
    asked_ns, planned_ns = subject_deadline_ns(where.subject), planned_deadline_ns(plan)
    if asked_ns <= max(planned_ns, plan.subject_deadline_ns or 0):
        return plan, None
    asked = f"`deadline_s` of {where.subject.name} is {asked_ns / SECOND:g} s"
    planned = f"{planned_ns / SECOND:.4g} s"
    is_bundled = plan.campaign in bundled() | large()  # such a plan had at least the subject's deadline
    if plan.subject_deadline_ns is None and not is_bundled:
        return plan, f"{asked}, but this older plan keeps its deadline of {planned}; run its campaign again to use that"
    return with_deadline(plan, asked_ns), f"{asked} now, so this run has that deadline in place of the stored {planned}"


def with_changed_subject(plan: Plan, where: RunTarget) -> tuple[Plan, str | None]:
    """Do what `with_longer_deadline` does, and the same for the roles and for the other keys that a run may advise."""
    plan, about_roles = with_changed_roles(plan, where.subject)
    plan, about_deadline = with_longer_deadline(plan, where)
    plan, about_others = with_changed_keys(plan, where.subject, where.backend)
    return plan, "; ".join(filter(None, [about_roles, about_deadline, *about_others])) or None


def _as_stored(found: Path, backend: str | None, subject: Path | None) -> Replay:
    plan = read_plan(found)
    history = found.with_name(HISTORY)
    if read_packed(found.parent) is not None:
        plan = replace(plan, python_path=tuple(str((found.parent / name).resolve()) for name in plan.python_path))
    if not history.is_file():
        return Replay(plan, where_to(backend or "sim", subject))
    header = _header(history)
    where = where_to(backend or header.backend, subject or subject_file_of(header, history))
    instead = _other_subject(header, where, found, subject)
    if not where.subject.option_choices or not _predates_choices(header) or plan.settings:
        return Replay(plan, where, instead)
    plan = replace(plan, settings=as_tables(where.subject.option_choices))
    names = ", ".join(setting.name for setting in plan.settings)
    as_written = f"the stored run is older than choices in options, so the adapter gets the whole table of {names}"
    return Replay(plan, where, "; ".join(filter(None, [instead, as_written])))


def _predates_choices(header: Header) -> bool:
    """Whether the run was made when `one_of` in a subject's options was a key like any other."""
    version = re.findall(r"\d+", header.versions.get("knhk-harness", ""))
    return "subject_keys" not in header.plan and tuple(map(int, version)) < FIRST_WITH_CHOICES


def _other_subject(header: Header, where: RunTarget, found: Path, subject: Path | None) -> str | None:
    """Return a line if the replay may have another subject or backend than the stored run."""
    now = f"{where.subject.name} on {where.backend}"
    if header.subject is None:
        known = header.backend == where.backend == "sim" and subject is None
        return None if known else f"the stored run does not name its subject; this one is of {now}"
    was = f"{header.subject.name} on {header.backend}"
    stored_file = header.subject.file and str(found.parent.resolve() / header.subject.file)  # a packed one is relative
    if str(where.subject.file or "") != stored_file:
        now += f" ({subject or where.subject.file})"
    return None if was == now else f"the stored run was of {was}; this one is of {now}"


def is_replayable(run: Path) -> bool:
    """Whether `replay` would repeat this run.  A full store may have lost its plan, or the header with its subject."""
    if run.is_file():
        return True
    try:
        _header(run / HISTORY)
    except BadInput:
        return False
    return (run / PLAN).is_file()


def predates_corrections(plan: Plan, where: RunTarget) -> bool:
    """Whether the simulator may run this plan otherwise than when the plan was made.

    Some corrections for asyncio programs, such as the order of a pool's jobs, hold for old plans too.  They came with
    `own_clocks`, which each later plan has.  So do the corrections of the simulated disks, which came with
    `drawn_listings`.  These concern each plan of a server, because it may now use native AIO in place of threads.
    """
    kind = where.subject.kind
    if not has_virtual_time(where.backend) or not kind.has_adapter:
        return False
    if kind.in_python and not plan.machines.own_clocks:
        return True
    if plan.drawn_listings:
        return False
    return not kind.in_python or any(map(_tests_disks, plan.faults))


def _tests_disks(planned: PlannedFault) -> bool:
    """Whether the fault can fail a sync or cut the power."""
    return not DISK_FAULTS.isdisjoint(planned.fault.needs())


def _header(history: Path) -> Header:
    try:
        return read_header(history)
    except HistoryError as error:
        raise BadInput("", "", str(error)) from None
    except OSError as error:
        raise BadInput(str(history), "", f"cannot be read: {error.strerror}") from None


def subject_file_of(header: Header, history: Path) -> Path | None:
    """Return the file that describes the stored run's subject now; None for the reference mesh.  Raises BadInput.

    Within the run's own project, the subject may have another name by now, and the project's subject another file.
    """
    entry = header.subject
    if entry is None:  # 678abb5 named no subject; only the reference mesh had Byzantine nodes
        ours = header.backend == "sim" or any(name.startswith("byzantine") for name in header.capabilities)
        require(ours, str(history), "subject", "is not named; --subject FILE says which mesh `knhk replay` runs")
        return None
    if not entry.file:
        return None
    project = find_project(history.parent)
    if project.root is not None and entry.in_project and (project.root / entry.in_project).is_file():
        return project.root / entry.in_project
    for path in _places(entry, history):
        if os.access(path, os.R_OK) and (str(path) == entry.file or _is_named(path, entry.name)):
            return path
    if project.subject is not None and history.resolve().is_relative_to(project.store.resolve()):
        return project.subject
    said = f"{entry.name} was described by {entry.file}, which is gone; --subject FILE names another for `knhk replay`"
    raise BadInput(str(history), "subject", said)


def _places(entry: SubjectEntry, history: Path) -> Iterator[Path]:
    """Yield where the subject file may be now, the best place first.  The project may have moved, or be a copy."""
    roots = [*history.resolve().parents, Path.cwd(), *Path.cwd().parents]
    if entry.in_project:
        yield from (root / entry.in_project for root in roots)
    yield Path(entry.file)
    parts = Path(entry.file).parts
    yield from (root.joinpath(*parts[first:]) for first in range(1, len(parts)) for root in roots)
    yield from filter(None, [find_project().subject])


def _is_named(path: Path, name: str) -> bool:
    try:
        return read_subject(path).name == name
    except BadInput:
        return False
