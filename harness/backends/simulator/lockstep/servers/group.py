"""The programs that form one node.  Pauses, skews and stalls hold for all of them, also for one that starts later."""

from __future__ import annotations

from harness.backends.simulator.lockstep.kernel.account import Account, joined
from harness.backends.simulator.lockstep.kernel.stalls import ThreadStop
from harness.backends.simulator.lockstep.kernel.waits import NameFiles
from harness.backends.simulator.lockstep.servers.program import NodeProgram
from harness.backends.simulator.view import ThreadsView
from harness.plan.scheduling import Scheduling


class ProgramGroup:
    """One life of a node, from its start until its kill."""

    def __init__(self) -> None:
        self.programs: list[NodeProgram] = []
        self.steps: list[list[str]] = []
        """The commands that must end before the node really starts, and have not ended yet."""
        self._of_ended_programs: list[Account] = []
        self._is_paused = False
        self._is_dead = False
        self._wall_offset_ns = 0
        self._scheduling: Scheduling | None = None
        self._thread_stops: list[ThreadStop] = []

    def start(self) -> None:
        raise NotImplementedError

    def terminate(self) -> None:
        """Ask the node to end by itself, as by SIGTERM."""
        raise NotImplementedError

    def _add(self, program: NodeProgram) -> None:
        self.programs.append(program)
        program.set_wall_offset(self._wall_offset_ns)
        if self._scheduling is not None:
            program.supervised.set_scheduling(self._scheduling)
        for stop in self._thread_stops:
            program.supervised.stop_thread(stop)
        if self._is_paused:
            program.supervised.pause()

    @property
    def is_stuck(self) -> bool:
        return any(program.supervised.is_stuck for program in self.programs)

    def account(self) -> Account:
        return joined([*self._of_ended_programs, *(program.supervised.account() for program in self.programs)])

    def view_threads(self, name_files: NameFiles, *, asks_runtimes: bool) -> ThreadsView:
        views = [program.supervised.view_threads(name_files, asks_runtimes=asks_runtimes) for program in self.programs]
        return ThreadsView(
            waiters=[waiter for view in views for waiter in view.waiters],
            stacks="\n\n".join(view.stacks for view in views if view.stacks),
            notes=[note for view in views for note in view.notes],
        )

    def set_wall_offset(self, offset_ns: int) -> None:
        self._wall_offset_ns = offset_ns
        for program in self.programs:
            program.set_wall_offset(offset_ns)

    def set_scheduling(self, scheduling: Scheduling) -> None:
        self._scheduling = scheduling
        for program in self.programs:
            program.supervised.set_scheduling(scheduling)

    def pause(self) -> None:
        self._is_paused = True
        for program in self.programs:
            program.supervised.pause()

    def resume(self) -> None:
        self._is_paused = False
        for program in self.programs[:]:  # a crash point may kill the server meanwhile
            program.supervised.resume()

    def stop_thread(self, stop: ThreadStop) -> None:
        self._thread_stops.append(stop)
        for program in self.programs:
            program.supervised.stop_thread(stop)

    def release_thread(self, stop: ThreadStop) -> None:
        self._thread_stops.remove(stop)
        for program in self.programs[:]:
            program.supervised.release_thread(stop)

    def kill(self) -> None:
        self._is_dead = True
        self._end_programs()

    def _end_programs(self) -> None:
        for program in self.programs:
            program.kill()
        self.programs.clear()
