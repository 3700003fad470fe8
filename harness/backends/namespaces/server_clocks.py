"""Decides how the wall clock of an unmodified program is skewed on `local`.

    A program that uses the shared C library runs under libfaketime.  Such programs wait until wall-clock times, as with
    `pthread_cond_timedwait`.  The library translates these times, and a patched vDSO cannot.

    A Go program or a static program ignores that library, and gets a patched vDSO.

The choice is made for each process, so a script may start programs of both kinds.

If such a script runs a Go program, C code inside that program sees twice the offset, because it gets both.
"""

from __future__ import annotations

import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Protocol

from faults.roles import size_of
from harness.backends.kind import Finding
from harness.backends.local.processes import Process
from harness.backends.local.vdso_clock import VdsoClock, clock_patch, descendants, why_no_vdso_clock
from harness.backends.lookups import find_program
from harness.backends.namespaces.faketime import FakeClock, libfaketime, why_ignores
from harness.backends.namespaces.programs import FirstPatch, Launch
from harness.backends.vdso import kernel_image
from harness.subjects.adapter.adapter import WrongAdapter
from harness.subjects.adapter.cluster import cluster_of
from harness.subjects.adapter.recipe import Recipe
from harness.subjects.subject import Subject
from harness.support.errors import HostError

VDSO = "vDSO"
VDSO_REMEDY = "clock skew on Go programs, static programs and images needs x86-64 or arm64, and the right to trace"


class ServerClock(Protocol):
    """The wall clock of one node, through all its restarts.  The methods block, and raise HostError."""

    offset_ns: int

    def prepare(self, launch: Launch) -> Launch:
        """Add what programs of this machine need to start with this clock."""

    def set(self, offset_ns: int) -> None:
        """The node may be dead or paused."""

    def catch_up(self) -> bool:
        """Give the offset to new processes now.  Return False if one refuses, as when strace traces it."""

    def read(self) -> int | None:
        """Return the time (ns) that all processes of the node would read now.  None if there is no proof."""

    def close(self) -> None: ...


class LocalClock:
    """A `ServerClock`.  `process` returns the node's present programs.  libfaketime's files lie in `home`."""

    def __init__(self, subject: Subject, home: Path, process: Callable[[], Process | None]) -> None:
        self.offset_ns = 0
        self._process = process
        needs_library = not all(reasons_against_library(subject).values())
        self._library = FakeClock(home) if needs_library else None
        self._vdso = VdsoClock(self._for_vdso)

    def prepare(self, launch: Launch) -> Launch:
        if self._library:
            return launch._replace(environment=self._library.environment(launch.environment))
        if not self.offset_ns:
            return launch
        writes = [(place, content.hex()) for place, content in clock_patch(self.offset_ns).writes()]
        return launch._replace(vdso=FirstPatch(kernel_image().header.hex(), writes))

    def _for_vdso(self) -> list[int]:
        process = self._process()
        if process is None or process.exit_code() is not None or why_no_vdso_clock():
            return []
        programs = descendants(process.pid)[1:]  # the first one is `init`
        return [pid for pid in programs if self._library is None or _ignores_library(pid)]

    def set(self, offset_ns: int) -> None:
        self.offset_ns = offset_ns
        if self._library:
            self._library.set(offset_ns)
        self._vdso.set(offset_ns)

    def catch_up(self) -> bool:
        self._vdso.offset_shown()
        return not self._vdso.problem

    def read(self) -> int | None:
        process = self._process()
        members = process.members() if process else []
        patched = self._for_vdso()
        offset_ns = self._vdso.offset_shown()
        if patched and offset_ns is None:
            return None
        if self._library and (others := [pid for pid in members if pid not in patched]):
            return self._library.read() if self._library.governs(others) else None
        return None if offset_ns is None else time.time_ns() + offset_ns

    def close(self) -> None:
        self._vdso.close()


def _ignores_library(pid: int) -> bool:
    try:
        return why_ignores(Path(f"/proc/{pid}/exe")) is not None
    except OSError:  # it has ended, or is hidden from this user
        return False


def why_not_offered(subject: Subject) -> str | None:
    if "clock" in subject.offers or subject.kind.in_python:
        return None
    return f"{subject.name} does not offer clock, which skew faults need"


def why_no_skew(subject: Subject) -> str | None:
    """Return why the subject's clocks cannot be skewed here.  A program behind a script shows only in the run."""
    if not_offered := why_not_offered(subject):
        return not_offered
    for program, reason in reasons_against_library(subject).items():
        if reason and not vdso().ok:
            return f"{program} is {reason}, so skew faults must patch its vDSO: {vdso().seen}; see `knhk doctor`"
        if not reason and not libfaketime().ok:
            return f"skew faults need libfaketime: {libfaketime().seen}; see `knhk doctor`"
    return None


def reasons_against_library(subject: Subject) -> dict[str, str | None]:
    """Return for each program that may be skewed why it ignores libfaketime, or None if it does not."""
    with tempfile.TemporaryDirectory() as directory, suppress(WrongAdapter, HostError, OSError):
        programs = _skewed_programs(subject, Path(directory))
        return {program: why_ignores(Path(find_program(program, subject.directory))) for program in programs}
    return {subject.name: None}  # the run reports what is wrong


def _skewed_programs(subject: Subject, directory: Path) -> Iterator[str]:
    """Yield the programs of each role that may be skewed."""
    roles = subject.layout
    hosts = cluster_of(size_of(roles) or 3, (), directory, None, subject.options, roles=roles)
    for node in [role.nodes[0] for role in roles if role.allows("skew")] if roles else [0]:
        for folder in (hosts[node].data, hosts[node].shared):
            folder.mkdir(parents=True, exist_ok=True)
        if (own := subject.on_node(node)).kind.in_python:
            yield sys.executable
        else:
            yield from (program for program, *_ in Recipe(own.adapter_file).commands(hosts[node]))


def vdso() -> Finding:
    problem = why_no_vdso_clock()
    return Finding(problem is None, VDSO, problem or "can be patched, and moves clocks", VDSO_REMEDY)
