"""One life of a project's container in virtual time, from a start by the harness until its kill.

Its restart policy may start it several times meanwhile.  The first of `programs` is the container's own, and the others
are visitors: health checks, test commands, and what these have left in the background.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from harness.backends.containers.compose.definitions import literal, restart_policy
from harness.backends.containers.container import OUTPUT_BYTES_MAX, Executed
from harness.backends.containers.process import RESTART_DELAY_S, Exit
from harness.backends.simulated_containers.definition import Definition
from harness.backends.simulated_containers.running import NoSuchProgram, Running, code_of
from harness.backends.simulator.lockstep.kernel.spawn import CANNOT_RUN
from harness.backends.simulator.lockstep.servers.group import ProgramGroup
from harness.backends.simulator.lockstep.servers.host import START_NS_MAX
from harness.backends.simulator.lockstep.servers.program import Machine, NodeProgram
from harness.plan.limits import SECOND
from harness.subjects.adapter.log import PRINT
from harness.support.errors import NotReady
from harness.support.last_words import Output

LOG_LINES_SHOWN = 8
HOOK_TIMEOUT_S = 600.0
Done = Callable[[Executed], None]
ENDED_MEANWHILE, TOO_LATE = Executed(None, "its container ended meanwhile"), Executed(None, "its time was over")


class Owner(Protocol):
    definition: Definition

    def make_container(self) -> Running: ...
    def note_restart(self, exit: Exit) -> None: ...
    def note_end(self, reason: str) -> None:
        """The container has ended by itself, and its policy does not start it again."""


class Service(ProgramGroup):
    """It is a `containers.compose.life.Life`."""

    def __init__(self, machine: Machine, owner: Owner) -> None:
        super().__init__()
        self.started_at = 0.0
        self.restarts = 0
        self._machine, self._loop, self._owner = machine, machine.loop, owner
        self._running: Running | None = None
        self._visits: dict[NodeProgram, Done] = {}
        self._printed = Output()
        self._code: int | None = None
        self._is_terminated = False

    def _after(self, span_ns: int, call: Callable[..., None], *arguments: object) -> None:
        self._loop.at(self._loop.now + span_ns, call, *arguments)

    def start(self) -> None:
        self.started_at = self._loop.now / SECOND
        self._after(self._machine.random.randrange(START_NS_MAX), self._start)

    def _start(self) -> None:
        if self._is_dead or self._is_terminated:
            return
        self.started_at = self._loop.now / SECOND
        running = self._running = self._owner.make_container()
        try:
            program = running.launch(self._owner.definition.command, self._first_has_ended)
        except NoSuchProgram as error:
            self._printed = Output()
            self._printed.add(str(error))
            self._machine.log.write(PRINT, f"{error}\n", self._loop.now)
            self._decide(CANNOT_RUN)
            return
        self._printed = program.printed
        self._add(program)
        if not self.restarts:  # Compose runs the hooks, and the engine's restart does not
            for hook in self._owner.definition.spec.get("post_start", ()):
                self.execute([literal(word) for word in hook["command"]], HOOK_TIMEOUT_S, lambda executed: None)

    def _first_has_ended(self, how: str) -> None:
        for visitor in self.programs[1:]:  # the kernel has killed it, so it must not get another turn
            visitor.supervised.kill()
        self._after(0, self._decide, code_of(how))

    def _decide(self, code: int) -> None:
        if self._is_dead:
            return
        self._of_ended_programs = [program.supervised.account() for program in self.programs[:1]]
        self._remove_container()
        reason = f"exit {code}: {self._printed.last_words()}"
        if self._is_terminated or not restart_policy(self._owner.definition.spec).allows(code, self.restarts):
            self._code = code
            self._owner.note_end(reason)
            return
        self.restarts += 1
        self._owner.note_restart(Exit(reason, self._loop.now / SECOND - self.started_at))
        self._after(int(RESTART_DELAY_S * SECOND), self._start)

    def _remove_container(self) -> None:
        while self.programs:  # process 1 comes last, because it cannot end before the others
            self.programs.pop().kill()
        running, self._running = self._running, None
        if running is not None:
            running.close()
        visits, self._visits = self._visits, {}
        for done in visits.values():
            self._after(0, done, ENDED_MEANWHILE)

    def execute(self, command: list[str], timeout_s: float, done: Done) -> None:
        """As `docker exec`.  The container must be running.  After the time-out, all its processes are killed."""
        assert self._running is not None
        self._forget_ended_visitors()

        def end(how: str | None) -> None:
            if self._visits.pop(program, None) is None:
                return
            if how is None:
                program.kill()
                done(TOO_LATE)
            else:
                done(Executed(code_of(how), program.printed.text()[-OUTPUT_BYTES_MAX:]))
            self._forget_ended_visitors()

        try:
            program = self._running.launch(command, lambda how: self._after(0, end, how), is_visitor=True)
        except NoSuchProgram as error:
            self._after(0, done, Executed(CANNOT_RUN, str(error)))
            return
        self._add(program)
        self._visits[program] = done
        self._after(int(timeout_s * SECOND), end, None)

    def _forget_ended_visitors(self) -> None:
        for visitor in self.programs[1:]:
            if not visitor.supervised.is_alive and visitor not in self._visits:
                visitor.kill()
                self.programs.remove(visitor)

    def terminate(self) -> None:
        self._is_terminated = True
        if self.programs:
            self.programs[0].supervised.signal_first(self._owner.definition.stop_signal)

    def kill(self) -> None:
        self._is_dead = True
        self._remove_container()

    def exit_code(self) -> int | None:
        return self._code

    def is_up(self) -> bool:
        return bool(self.programs) and self.programs[0].supervised.is_alive

    def is_running(self) -> bool:
        return self.is_up() and not self._is_paused

    def up_for_s(self) -> float:
        return self._loop.now / SECOND - self.started_at if self.is_up() else 0.0

    def log_tail(self) -> list[str]:
        return self._printed.text().strip().splitlines()[-LOG_LINES_SHOWN:]

    def failed_start(self, name: str, code: int) -> NotReady:
        message = f"{name} ended while starting (exit {code}): {self._printed.last_words()}"
        return NotReady("; ".join([message, *self.account().clauses()]), self.log_tail())
