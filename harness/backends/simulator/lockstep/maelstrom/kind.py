"""Describes the backend `sim` for Maelstrom programs.  The supervisor is imported only where it is used."""

from __future__ import annotations

from pathlib import Path

from harness.backends.backend import Backend
from harness.backends.simulator.kind import SIMULATOR
from harness.backends.simulator.lockstep.kind import VIRTUAL_TIME, examine, machine_obstacle, obstacles
from harness.backends.simulator.lockstep.proxy import LockstepBackend
from harness.backends.support import Support
from harness.plan.plan import Plan
from harness.subjects.subject import Subject


def _make(plan: Plan, subject: Subject, artifacts: Path | None) -> Backend:
    from harness.backends.simulator.lockstep.maelstrom.host import MaelstromMesh

    return LockstepBackend(plan, subject, MaelstromMesh)


def _support(plan: Plan, subject: Subject) -> Support:
    return {**SIMULATOR.support(plan, subject), "pause-thread": None}


MAELSTROM_PROGRAMS = SIMULATOR._replace(
    make=_make,
    support=_support,
    obstacles=obstacles,
    setup_obstacle=machine_obstacle,
    examine=examine,
    ready={"sim with a Maelstrom program": (VIRTUAL_TIME,)},
)
