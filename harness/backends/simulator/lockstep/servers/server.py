"""One life of a node's server: the adapter's `init_commands` one after the other, and then all its commands at once.

As on real nodes, the server has ended when a program fails, or when no program is left.  Its restart
policy may then start all commands again.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from harness.backends.simulator.lockstep.servers.group import ProgramGroup
from harness.backends.simulator.lockstep.servers.program import Machine, NodeProgram
from harness.backends.supervision.exits import Exit, OnRestart
from harness.plan.limits import SECOND
from harness.subjects.restart_policy import NEVER, RESTART_DELAY_S, RestartPolicy

SUCCESS = "exit code 0"


class Server(ProgramGroup):
    """`on_end` gets the reason if the server ends by itself, and no policy starts it again."""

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
        self.restarts = 0
        self._started_at = 0
        self._policy = NEVER
        self._on_restart: OnRestart = lambda exit: None
        self._has_ended = False
        self.steps = steps
        self.directory = machine.place.data
        """Where its programs start."""
        self._machine = machine
        self._commands = commands
        self._environment = environment
        self._ids = ids
        self._on_end = on_end
        self._is_terminated = False

    def set_policy(self, policy: RestartPolicy, on_restart: OnRestart) -> None:
        self._policy, self._on_restart = policy, on_restart

    def start(self) -> None:
        """Start the next step, or else the commands."""
        if self._is_dead:
            return
        self._started_at = self._machine.loop.now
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
        if self._is_dead or program not in self.programs:  # it may have ended together with a program that failed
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
            self._end_or_restart(f"{how}: {program.last_words}", has_failed=how != SUCCESS)

    def _end_or_restart(self, reason: str, *, has_failed: bool) -> None:
        if not self._policy.allows(int(has_failed), self.restarts):
            self._has_ended = True
            self._on_end(reason)
            return
        self._end_programs()
        self._of_ended_programs.clear()
        self.restarts += 1
        loop = self._machine.loop
        self._on_restart(Exit(reason, (loop.now - self._started_at) / SECOND))
        loop.at(loop.now + int(RESTART_DELAY_S * SECOND), self._start_again)

    def _start_again(self) -> None:
        if not self._is_terminated:
            self.start()

    def exit_code(self) -> int | None:
        """Return 1 if it has ended for good.  `on_end` has got the real code."""
        return 1 if self._has_ended else None

    def up_for_s(self) -> float:
        return (self._machine.loop.now - self._started_at) / SECOND if self.programs else 0.0

    def terminate(self) -> None:
        """Send SIGTERM to all programs.  `on_end` is called when the last one has ended."""
        self._is_terminated = True
        for program in self.programs:
            program.supervised.terminate()
