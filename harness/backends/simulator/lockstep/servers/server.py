"""One life of a node's server: the adapter's `init_commands` one after the other, and then all its commands at once.

As on real nodes, the server has ended when a program fails, or when no program is left.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from harness.backends.simulator.lockstep.kernel.account import Account, joined
from harness.backends.simulator.lockstep.kernel.stalls import ThreadStop
from harness.backends.simulator.lockstep.kernel.waits import NameFiles
from harness.backends.simulator.lockstep.servers.program import Machine, NodeProgram
from harness.backends.simulator.view import ThreadsView
from harness.plan.scheduling import Scheduling

SUCCESS = "exit code 0"


class Server:
    """`on_end` gets the reason if the server ends by itself."""

    def __init__(
        self,
        machine: Machine,
        *,
        steps: list[list[str]],
        commands: list[list[str]],
        environment: dict[str, str],
        ids: tuple[int, int] | None,
        on_end: Callable[[str], None],
    ) -> None:
        self.programs: list[NodeProgram] = []
        self.steps = steps
        """The steps that have not ended yet."""
        self._machine = machine
        self._commands = commands
        self._environment = environment
        self._ids = ids
        self._on_end = on_end
        self._of_ended_programs: list[Account] = []
        self._is_paused = False
        self._is_dead = False
        self._wall_offset_ns = 0
        self._scheduling = Scheduling()
        self._thread_stops: list[ThreadStop] = []
        self._is_terminated = False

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

    def start(self) -> None:
        """Start the next step, or else the commands."""
        if self._is_dead:
            return
        for command in self.steps[:1] or self._commands:
            self.programs.append(self._launch(command))

    def _launch(self, command: list[str]) -> NodeProgram:
        def on_exit(how: str) -> None:
            self._machine.loop.at(0, partial(self._ended, program, how))

        machine = self._machine
        program = NodeProgram(machine, command, self._environment, machine.place.data, on_exit=on_exit, ids=self._ids)
        program.supervised.set_wall_offset(self._wall_offset_ns)
        program.supervised.set_scheduling(self._scheduling)
        for stop in self._thread_stops:
            program.supervised.stop_thread(stop)
        if self._is_paused:
            program.supervised.pause()
        return program

    def _ended(self, program: NodeProgram, how: str) -> None:
        if self._is_dead:
            return
        program.kill()
        self.programs.remove(program)
        self._of_ended_programs.append(program.supervised.account())
        if self._is_terminated:  # an exit code after SIGTERM is no failure
            if not self.programs:
                self._on_end(how)
        elif self.steps and how == SUCCESS:
            del self.steps[0]
            self.start()
        elif self.steps:
            self._on_end(f"init_commands: {self.steps[0][0]} ended with {how}: {program.last_words}")
        elif how != SUCCESS or not self.programs:
            self._on_end(f"{how}: {program.last_words}")

    def set_wall_offset(self, offset_ns: int) -> None:
        self._wall_offset_ns = offset_ns
        for program in self.programs:
            program.supervised.set_wall_offset(offset_ns)

    def set_scheduling(self, scheduling: Scheduling) -> None:
        self._scheduling = scheduling
        for program in self.programs:
            program.supervised.set_scheduling(scheduling)

    def terminate(self) -> None:
        """Send SIGTERM to all programs.  `on_end` is called when the last one has ended."""
        self._is_terminated = True
        for program in self.programs:
            program.supervised.terminate()

    def pause(self) -> None:
        self._is_paused = True
        for program in self.programs:
            program.supervised.pause()

    def resume(self) -> None:
        self._is_paused = False
        for program in self.programs:
            program.supervised.resume()

    def stop_thread(self, stop: ThreadStop) -> None:
        self._thread_stops.append(stop)
        for program in self.programs:
            program.supervised.stop_thread(stop)

    def release_thread(self, stop: ThreadStop) -> None:
        self._thread_stops.remove(stop)
        for program in self.programs[:]:  # a crash point may kill the server meanwhile
            program.supervised.release_thread(stop)

    def kill(self) -> None:
        self._is_dead = True
        for program in self.programs:
            program.kill()
        self.programs.clear()
