"""Which backend runs which kind of subject.  This registry is the only list of backends."""

from __future__ import annotations

from harness.backends.docker.kind import DOCKER
from harness.backends.kind import BackendKind
from harness.backends.local.kind import LOCAL
from harness.backends.namespaces.image_kind import IMAGES, NO_IMAGE
from harness.backends.namespaces.kind import PROCESSES
from harness.backends.simulator.kind import CLASSES, NO_COMMAND, PROGRAMS, SIMULATOR
from harness.subjects.kinds import ASYNCIO, CLASS, CONTRACT, REFERENCE_MESH, SERVER, SubjectKind
from harness.subjects.subject import Subject

_TABLE: dict[SubjectKind, dict[str, BackendKind]] = {
    REFERENCE_MESH: {"sim": SIMULATOR, "local": LOCAL, "docker": DOCKER},
    CONTRACT: {"sim": NO_COMMAND, "local": LOCAL, "docker": DOCKER},
    CLASS: {"sim": CLASSES, "local": LOCAL, "docker": DOCKER},
    SERVER: {"sim": NO_COMMAND, "local": PROCESSES, "docker": IMAGES},
    ASYNCIO: {"sim": PROGRAMS, "local": PROCESSES, "docker": NO_IMAGE},
}


def _for_all_kinds(name: str) -> BackendKind:
    """Return the column `name` as one backend, which passes each question on to the row of its subject."""
    column = [row[name] for row in _TABLE.values()]

    def of(subject: Subject) -> BackendKind:
        return _TABLE[subject.simulated().kind if column[0].virtual_time else subject.kind][name]

    return column[0]._replace(
        make=lambda plan, subject, artifacts: of(subject).make(plan, subject, artifacts),
        support=lambda plan, subject: of(subject).support(plan, subject),
        cannot=lambda plan, subject: of(subject).cannot(plan, subject),
        missing=lambda subject: of(subject).missing(subject),
        examine=lambda: (found for examine in dict.fromkeys(kind.examine for kind in column) for found in examine()),
        ready={way: needs for kind in column for way, needs in kind.ready.items()},
    )


BACKENDS: dict[str, BackendKind] = {name: _for_all_kinds(name) for name in _TABLE[REFERENCE_MESH]}


def has_virtual_time(backend: str) -> bool:
    """Return whether runs on `backend` repeat exactly.  For a backend that is unknown here, return False."""
    return backend in BACKENDS and BACKENDS[backend].virtual_time
