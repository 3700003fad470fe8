"""One life of a node's server: the adapter's `init_commands` one after the other, and then all its commands at once.

As on real nodes, the server has ended when a program fails, or when no program is left.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from harness.backends.simulator.lockstep.servers.group import ProgramGroup
from harness.backends.simulator.lockstep.servers.program import Machine, NodeProgram

SUCCESS = "exit code 0"


class Server(ProgramGroup):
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
        super().__init__()
        self.steps = steps
        self.directory = machine.place.data
        """Where its programs start."""
        self._machine = machine
        self._commands = commands
        self._environment = environment
        self._ids = ids
        self._on_end = on_end
        self._is_terminated = False

    def start(self) -> None:
        """Start the next step, or else the commands."""
        if self._is_dead:
            return
        for command in self.steps[:1] or self._commands:
            self._launch(command)

    def _launch(self, command: list[str]) -> None:
        def on_exit(how: str) -> None:
            self._machine.loop.at(0, partial(self._ended, program, how))

        program = self._make_program(command, on_exit)
        self._add(program)

    def _make_program(self, command: list[str], on_exit: Callable[[str], None]) -> NodeProgram:
        return NodeProgram(self._machine, command, self._environment, self.directory, on_exit=on_exit, ids=self._ids)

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

    def terminate(self) -> None:
        """Send SIGTERM to all programs.  `on_end` is called when the last one has ended."""
        self._is_terminated = True
        for program in self.programs:
            program.supervised.terminate()
