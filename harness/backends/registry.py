"""Which backend runs which kind of subject.  This registry is the only list of backends."""

from __future__ import annotations

from collections.abc import Callable

from harness.backends.containers.compose.kind import PROJECTS
from harness.backends.containers.image_kind import IMAGES
from harness.backends.containers.leftovers import clean_engine
from harness.backends.containers.runner.need import needs_runner
from harness.backends.docker.kind import DOCKER
from harness.backends.kind import BackendKind
from harness.backends.local.kind import LOCAL
from harness.backends.maelstrom.kind import PIPES
from harness.backends.namespaces.kind import PROCESSES
from harness.backends.simulated_commands.kind import COMMANDS
from harness.backends.simulated_containers.kind import SERVERS_OR_IMAGES, SIMULATED_PROJECTS
from harness.backends.simulator.kind import CLASSES, PROGRAMS, SIMULATOR
from harness.backends.simulator.lockstep.maelstrom.kind import MAELSTROM_PROGRAMS
from harness.plan.plan import Plan
from harness.subjects.kinds import ASYNCIO, CLASS, COMPOSE, CONTRACT, MAELSTROM, REFERENCE_MESH, SERVER, SubjectKind
from harness.subjects.subject import Subject
from harness.support.container_limits import container_remedy
from harness.support.system import USE_LINUX, is_linux


def _needs_containers(subject: Subject) -> str:
    return f"{subject.name} is a compose project, whose services need their images"


def _has_no_image(subject: Subject) -> str:
    return f"{subject.name} is {subject.kind.noun}, which does not run in containers"


def _is_in_python(subject: Subject) -> str:
    return f"{subject.name} is an asyncio program, which runs in this Python and in no image"


def _refusing(backend: BackendKind, reason: Callable[[Subject], str]) -> BackendKind:
    return _with_advice(backend._replace(setup_obstacle=reason, hosts=lambda subject: False))


def _with_advice(backend: BackendKind) -> BackendKind:
    """Return a backend that says where else a subject can run, if it can run none of the subject's plans."""

    def obstacles(plan: Plan, subject: Subject) -> list[str]:
        if reason := backend.setup_obstacle(subject):
            return [refusal(reason, where_else(subject))]
        return backend.obstacles(plan, subject)

    return backend._replace(obstacles=obstacles)


_TABLE: dict[SubjectKind, dict[str, BackendKind]] = {
    REFERENCE_MESH: {"sim": SIMULATOR, "local": LOCAL, "docker": DOCKER},
    CONTRACT: {"sim": _with_advice(COMMANDS), "local": LOCAL, "docker": DOCKER},
    CLASS: {"sim": CLASSES, "local": LOCAL, "docker": DOCKER},
    SERVER: {"sim": _with_advice(SERVERS_OR_IMAGES), "local": PROCESSES, "docker": IMAGES},
    ASYNCIO: {"sim": PROGRAMS, "local": PROCESSES, "docker": _refusing(IMAGES, _is_in_python)},
    COMPOSE: {
        "sim": _with_advice(SIMULATED_PROJECTS),
        "local": _refusing(PROCESSES, _needs_containers),
        "docker": PROJECTS,
    },
    MAELSTROM: {
        "sim": _with_advice(MAELSTROM_PROGRAMS),
        "local": PIPES,
        "docker": _refusing(DOCKER, _has_no_image),
    },
}


def _for_all_kinds(name: str) -> BackendKind:
    """Return the column `name` as one backend, which passes each question on to the row of its subject."""
    column = [row[name] for row in _TABLE.values()]

    def of(subject: Subject) -> BackendKind:
        return _TABLE[subject.simulated().kind if column[0].virtual_time else subject.kind][name]

    return column[0]._replace(
        make=lambda plan, subject, artifacts: of(subject).make(plan, subject, artifacts),
        support=lambda plan, subject: of(subject).support(plan, subject),
        obstacles=lambda plan, subject: of(subject).obstacles(plan, subject),
        setup_obstacle=lambda subject: of(subject).setup_obstacle(subject),
        hosts=lambda subject: of(subject).hosts(subject),
        examine=lambda: (found for examine in dict.fromkeys(kind.examine for kind in column) for found in examine()),
        ready={way: needs for kind in column for way, needs in kind.ready.items()},
    )


BACKENDS: dict[str, BackendKind] = {name: _for_all_kinds(name) for name in _TABLE[REFERENCE_MESH]}
BACKENDS["docker"] = BACKENDS["docker"]._replace(clean=clean_engine)  # `DOCKER` knows nothing of runner containers


def has_virtual_time(backend: str) -> bool:
    """Return whether runs on `backend` repeat exactly.  For a backend that is unknown here, return False."""
    return backend in BACKENDS and BACKENDS[backend].virtual_time


def where_else(subject: Subject, *, option: str = "--backend", only_real: bool = False) -> str:
    """Return advice for a user whose backend cannot run `subject`: the backends that can here, or what would help."""
    hosts = [name for name, kind in BACKENDS.items() if kind.hosts(subject) and not (only_real and kind.virtual_time)]
    obstacles = {name: obstacle_here(name, subject) for name in hosts}
    if usable := [name for name in hosts if not obstacles[name]]:
        return f"use {option} {' or '.join(usable)}"
    if not is_linux():
        return USE_LINUX
    real = next(name for name in hosts if not has_virtual_time(name))
    return f"{option} {real} would run it, but {obstacles[real]}"


def refusal(reason: str, advice: str) -> str:
    """Join the two.  Advice is left out if it would only ask for the same options of a container again."""
    remedy = container_remedy()
    if not reason.endswith(remedy):
        return f"{reason}; {advice}"
    if advice.endswith(remedy):
        return reason
    return f"{reason}. Without these options, {advice}"


def obstacle_here(backend: str, subject: Subject) -> str | None:
    """Return one line if a command could not run `subject` on `backend`.  A command starts the runner by itself."""
    needs_only_an_engine = backend == "docker" and not subject.kind.has_adapter
    if not has_virtual_time(backend) and not needs_only_an_engine and not is_linux():
        return f"real nodes need Linux; {USE_LINUX}"
    if needs_runner(backend, subject):
        return None
    return BACKENDS[backend].setup_obstacle(subject)


def obstacle_unless_named(backend: str, subject: Subject) -> str | None:
    """Return one line if the harness must not choose this backend by itself, although the user may be able to."""
    if obstacle := BACKENDS[backend].setup_obstacle(subject):
        return obstacle
    if has_virtual_time(backend) and subject.simulated().kind.real_by_default:
        return f"{subject.name} runs in virtual time only with --backend {backend}"
    return None
