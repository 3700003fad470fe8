"""Describes the backend `sim` for a command: which faults it has for it, and which plans it can run."""

from __future__ import annotations

from pathlib import Path

from harness.backends.backend import Backend
from harness.backends.simulator.kind import simulator_obstacles
from harness.backends.simulator.lockstep.proxy import LockstepBackend
from harness.backends.simulator.lockstep.servers.kind import CAPABILITIES, ONLY_REAL, REMEDY, SERVERS
from harness.backends.support import Support, support_of
from harness.plan.plan import Plan
from harness.subjects.subject import Subject


def _make(plan: Plan, subject: Subject, artifacts: Path | None) -> Backend:
    from harness.backends.simulated_commands.host import CommandMesh

    return LockstepBackend(plan, subject, CommandMesh)


def _support(plan: Plan, subject: Subject) -> Support:
    """The simulator could change any program's clock.  But a command has the same claims on each backend."""
    only_real = (*ONLY_REAL, "wrong-key", "byzantine")
    against = dict.fromkeys(only_real, f"a command in virtual time gets no {{faults}}; {REMEDY}")
    if not subject.claims_skew:
        against["skew"] = f"{subject.name} does not offer clock, which {{faults}} need"
    return support_of("sim", subject, CAPABILITIES, against)


def _obstacles(plan: Plan, subject: Subject) -> list[str]:
    obstacles = simulator_obstacles(plan, subject)
    if plan.cluster.transport not in subject.transports:
        obstacles.append(f"{subject.name} has no {plan.cluster.transport} links")
    if plan.cluster.roster:
        obstacles.append(f"the simulator fetches no events of a command, which a roster needs; {REMEDY}")
    if plan.cluster.start_as == "previous":
        obstacles.append(f"a command in virtual time cannot start as its previous version; {REMEDY}")
    return obstacles


COMMANDS = SERVERS._replace(make=_make, support=_support, obstacles=_obstacles)
