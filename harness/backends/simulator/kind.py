"""Describes the backend `sim` for each kind of subject: how to make a cluster, and which plans can run on it."""

from __future__ import annotations

from pathlib import Path

from faults.planned import Trigger
from harness.backends.backend import Backend
from harness.backends.kind import BackendKind
from harness.backends.simulator.aio.proxy import AsyncioBackend
from harness.backends.simulator.backend import SimulatorBackend
from harness.backends.simulator.faults import CAPABILITIES
from harness.backends.simulator.invariants import KEY, Invariants
from harness.backends.simulator.python_mesh import PythonMesh
from harness.backends.support import DAMAGE, Support, other_protocol, support_of
from harness.plan.plan import Plan
from harness.subjects.sans_io.watchdog.interrupt import Hung, guarded
from harness.subjects.subject import REFERENCE, Subject, class_of, previous_of, subject_obstacles
from harness.support.errors import BadInput

NEEDS = "needs a Python class, see docs/guides/own-mesh.md"


def _of_class(plan: Plan, subject: Subject, artifacts: Path | None) -> Backend:
    previous = class_of(previous_of(subject)) if _has_previous(subject) else None
    mesh = PythonMesh(plan, class_of(subject), previous)
    try:
        invariants = guarded(lambda: Invariants(plan, subject)) if plan.invariants else None
    except Hung as error:
        raise BadInput(subject.source, KEY, str(error)) from None
    return SimulatorBackend(plan, mesh, invariants=invariants)


def _has_previous(subject: Subject) -> bool:
    """Whether one simulation can host both versions."""
    kinds = {version.simulated().kind for version in (subject, previous_of(subject))} if subject.previous else ()
    return len(kinds) == 1 and subject.simulated().kind.in_python


def _support(plan: Plan, subject: Subject) -> Support:
    has = {*CAPABILITIES} - ({"upgrade"} if not _has_previous(subject) else set())
    subject = subject.simulated()
    has.update(DAMAGE if subject.kind.has_adapter else ())  # the journal of a class is ours, and has no files
    against = {} if "byzantine" in subject.kind.offers else {"byzantine": other_protocol(subject)}
    against["restart"] = f"{subject.name} has no process in the simulator, so it cannot get SIGTERM"
    return support_of("sim", subject, has, against)


def simulator_obstacles(plan: Plan, subject: Subject) -> list[str]:
    if plan.cluster.start_as == "previous" and subject.previous and not _has_previous(subject):
        return [f"{subject.previous} is a command, and the simulator {NEEDS}"]
    telemetry = ["the sim backend collects no telemetry"] if "telemetry" in plan.cluster.observe else []
    kind = subject.simulated().kind
    triggers = [fault.start for fault in plan.faults if isinstance(fault.start, Trigger)]
    steps = {trigger.after for trigger in triggers if "trigger" in trigger.needs()}.difference(kind.triggers)
    noun = kind.noun if kind.hosted else "a program"
    untold = [f"{subject.name} is {noun}, which has no trigger after {step}" for step in sorted(steps)]
    return [*subject_obstacles(plan, subject), *telemetry, *untold]


def _class_setup_obstacle(subject: Subject) -> str | None:
    class_of(subject)  # raises BadInput
    return None


def _class_obstacles(plan: Plan, subject: Subject) -> list[str]:
    class_of(subject)
    return simulator_obstacles(plan, subject)


def _is_a_command(plan: Plan, subject: Subject) -> list[str]:
    return [f"{subject.name} is a command, and the simulator {NEEDS}"]


# A planted bug is in the command of the reference mesh, which the simulator would not run.
SIMULATOR = BackendKind(
    make=lambda plan, subject, artifacts: SimulatorBackend(plan),
    support=_support,
    obstacles=lambda plan, subject: (simulator_obstacles if subject == REFERENCE else _is_a_command)(plan, subject),
    virtual_time=True,
    setup_obstacle=lambda subject: None if subject == REFERENCE else f"it {NEEDS}",
    ready={"sim": ()},
)
CLASSES = SIMULATOR._replace(make=_of_class, obstacles=_class_obstacles, setup_obstacle=_class_setup_obstacle)
PROGRAMS = SIMULATOR._replace(
    make=lambda plan, subject, artifacts: AsyncioBackend(plan, subject),
    obstacles=simulator_obstacles,
    setup_obstacle=lambda subject: None,
)
