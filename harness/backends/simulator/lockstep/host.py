"""What all simulated machines have in common whose node is a real program under the supervisor."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from random import Random
from typing import Any, Protocol

from harness.backends.backend import Answer, Op
from harness.backends.simulator.backend import SimulatorBackend
from harness.backends.simulator.disk import Lost
from harness.backends.simulator.host import WALL_START_NS, Host, MakeNode, Mesh, SansIO, Transmit
from harness.backends.simulator.lockstep.kernel.account import Account, joined
from harness.backends.simulator.lockstep.kernel.stalls import ThreadStop
from harness.backends.simulator.lockstep.kernel.waits import NameFiles
from harness.backends.simulator.messages import text_label
from harness.backends.simulator.view import ThreadsView
from harness.backends.supervision.exits import Exits
from harness.backends.supervision.role_start import Failure
from harness.plan.limits import SECOND
from harness.plan.plan import Plan
from harness.plan.scheduling import Scheduling
from harness.subjects.adapter.adapter import name_of
from harness.subjects.adapter.log import Log
from harness.subjects.subject import Subject
from knhk_mesh.effects import Record


class Supervised(Protocol):
    """A `kernel.program.Program`, or several that form one node."""

    @property
    def is_stuck(self) -> bool: ...
    def account(self) -> Account: ...
    def view_threads(self, name_files: NameFiles, *, asks_runtimes: bool) -> ThreadsView: ...
    def pause(self) -> None: ...
    def resume(self) -> None: ...
    def stop_thread(self, stop: ThreadStop) -> None: ...
    def release_thread(self, stop: ThreadStop) -> None: ...
    def kill(self) -> None: ...
    def set_wall_offset(self, offset_ns: int) -> None: ...
    def set_scheduling(self, scheduling: Scheduling) -> None: ...


class LockstepHost(Host):
    """Pauses, kills and skews act on `program`.  `log` has what the programs of all its lives have printed."""

    has_heap = False

    def __init__(self, number: int, make_node: MakeNode, **machine: Any) -> None:
        super().__init__(number, make_node, **machine)
        self.log = Log(self._tell_at)
        self.crash: str | None = None
        """Why the node has ended by itself, if it has."""
        self.program: Supervised | None = None
        self._account_at_crash = joined([])
        self._scheduling: Scheduling | None = None
        self._thread_stops: dict[str, ThreadStop] = {}  # by their faults
        self._released_thread_at: int | None = None

    def _tell_at(self, name: str, at: int, data: dict[str, Any]) -> None:
        self._observer(self.number, name, at, self.wall_start_ns + at, data)

    def note_refused_write(self, path: str) -> None:
        if path not in self._refused_writes:
            self.log.write("harness", f"{path} is read-only, because it is outside the node's disk", self._loop.now)
        super().note_refused_write(path)

    def _is_starting(self) -> bool:
        return self.why_not_ready() is not None

    def _program_offset_ns(self) -> int:
        """Return how far the wall clock is ahead of one that began at WALL_START_NS, as that of a program does."""
        return self.wall_start_ns - WALL_START_NS + self.wall_offset_ns

    def why_not_ready(self) -> str | None:
        """The load begins when no host has a reason."""
        raise NotImplementedError

    def advice_on_start(self) -> list[str]:
        """Return clauses with the likely mistake of a node that has crashed during the set-up, or is not ready."""
        return []

    def adopt(self, program: Supervised | None) -> None:
        """Call this with the program of a new life, before it runs."""
        self.program = program
        if program is not None:
            program.set_wall_offset(self._program_offset_ns())
            if self._scheduling is not None:
                program.set_scheduling(self._scheduling)
            for stop in self._thread_stops.values():
                program.stop_thread(stop)

    def set_scheduling(self, scheduling: Scheduling) -> None:
        """It holds for the present life, and for all later ones."""
        self._scheduling = scheduling
        if self.program is not None:
            self.program.set_scheduling(scheduling)

    def clone(self, transmit: Transmit) -> Host:
        twin = super().clone(transmit)
        assert isinstance(twin, LockstepHost)
        twin._scheduling = self._scheduling
        return twin

    def end_run(self) -> None:
        """End all its processes, because the run is over."""
        self.end_programs()

    def end_programs(self) -> None:
        """End the processes of its node.  Nothing is recorded."""
        program, self.program = self.program, None
        if program is not None:
            program.kill()

    def kill(self, fate: str, *, spares_disk: bool = False) -> Lost:
        self.end_programs()
        return super().kill(fate, spares_disk=spares_disk)

    def set_wall_offset(self, fault: str, offset_ns: int) -> None:
        super().set_wall_offset(fault, offset_ns)
        if self.program is not None:
            self.program.set_wall_offset(self._program_offset_ns())

    def pause(self) -> None:
        super().pause()
        if self.program is not None:
            self.program.pause()

    def defer(self, call: Callable[..., None], *arguments: object) -> None:
        """Make the call when the pause ends."""
        self._waiting.append((call, arguments))

    def resume(self) -> None:
        """The program wakes after all that has waited is in its input, as a real process does."""
        super().resume()
        if self.program is not None:
            self.program.resume()

    def stop_thread(self, fault: str, readings: int) -> None:
        """If this life ends before a thread has stopped, or the node is dead, a thread of the next life stops."""
        stop = self._thread_stops[fault] = ThreadStop(readings)
        if self.program is not None:
            self.program.stop_thread(stop)

    def release_thread(self, fault: str) -> bool:
        stop = self._thread_stops.pop(fault)
        self._released_thread_at = self._loop.now
        if self.program is not None:
            self.program.release_thread(stop)
        return stop.has_hit

    def is_stopping_a_thread(self) -> bool:
        return bool(self._thread_stops)

    def has_stopped_a_thread_within(self, span_ns: int) -> bool:
        if self._thread_stops:
            return True
        return self._released_thread_at is not None and self._loop.now - self._released_thread_at < span_ns

    def account(self) -> Account:
        """Return what its programs are doing, or what they were doing when the node crashed."""
        return self._account_at_crash if self.program is None else self.program.account()

    def view_threads(self, *, asks_runtimes: bool) -> ThreadsView:
        if self.program is None:
            return ThreadsView()
        return self.program.view_threads(self._name_files, asks_runtimes=asks_runtimes)

    def _name_files(self, files: list[str]) -> list[str]:
        return ["a socket" if file.startswith("socket:") else file for file in files]

    def log_account(self) -> None:
        for line in self.account().lines():
            self._tell_at("log", self._loop.now, {"level": "harness", "text": line})

    def close_log(self) -> None:
        self.log.close()

    def crashed(self, why: str) -> None:
        """The node has ended by itself, or has broken its protocol.  It stays dead."""
        self._account_at_crash = self.account()
        self.kill("keep")
        self.killed = False
        self.crash = why
        self.tell("crashed", {"error": why})

    def _crashed(self, error: Exception) -> None:
        """The program is in another process, so an exception in a call of the node is ours."""
        raise error


class LockstepMesh(Mesh):
    """Its `make_host` returns a LockstepHost.  The nodes' files lie below `directory`, which is empty."""

    label: Callable[[bytes], str] = staticmethod(text_label)
    """Puts a frame into words."""
    has_another_way_to_start = False
    """Whether a failed set-up begins again in a new process, where the backend gives it another mesh."""

    def __init__(self, plan: Plan, subject: Subject, directory: Path) -> None:
        self.plan = plan
        self.subject = subject
        self.directory = directory
        self.exits = Exits()
        self.agents = [name_of(node).encode() for node in range(plan.cluster.nodes)]

    def join(self, backend: SimulatorBackend) -> None:
        """Is called before any host is made."""
        self.backend = backend

    def is_late(self, node: int, now: int) -> bool:
        """Whether a node that is not ready yet has had its time."""
        return now > self.subject.start_s * SECOND

    def about_wall_start(self) -> str:
        """Say when the wall clocks start, and what to do if a certificate is not valid then."""
        return f"the simulated wall clocks start on {self.plan.start_date}; make the certificate when the program runs"

    def start_failure(self) -> Failure | None:
        """Return why a node cannot start, if it has waited in vain for another one."""
        return None

    def end_set_up(self) -> None:
        """Is called when all nodes are ready.  The warm-up or the load comes next."""

    def last_look(self, done: Callable[[], None]) -> None:
        """Is called when the run is over, before the nodes end."""
        done()

    def end_run(self) -> None:
        """End the programs that belong to no node."""

    def make_node(self, number: int, random: Random, records: list[Record]) -> SansIO:
        raise AssertionError("a host starts its programs by itself")

    def stranger(self, number: int) -> tuple[bytes, MakeNode]:
        raise AssertionError("no backend with supervised programs supports strangers")

    def to_request(self, ask: Op) -> Op:
        return ask

    def to_answer(self, result: Answer) -> Answer:
        return result
