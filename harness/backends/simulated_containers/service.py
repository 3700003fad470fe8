"""One life of a project's container in virtual time, from a start by the harness until its kill.

Its restart policy may start it several times meanwhile.  The first of `programs` is the container's own, and the others
are visitors: hooks, health checks, test commands, and what these have left in the background.  While a step of
`pre_start` runs, its container stands in for the service's.  `containers/compose/hooks.py` has the rules.
"""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from typing import Protocol

from harness.backends.containers.compose import hooks
from harness.backends.containers.compose.definitions import restart_policy
from harness.backends.containers.container import OUTPUT_BYTES_MAX, Executed
from harness.backends.simulated_containers.definition import Definition
from harness.backends.simulated_containers.running import NoSuchProgram, Running, code_of
from harness.backends.simulator.lockstep.kernel.spawn import CANNOT_RUN
from harness.backends.simulator.lockstep.servers.group import ProgramGroup
from harness.backends.simulator.lockstep.servers.host import START_NS_MAX
from harness.backends.simulator.lockstep.servers.program import Machine, NodeProgram
from harness.backends.supervision.exits import Exit
from harness.plan.limits import MILLISECOND, SECOND
from harness.subjects.adapter.log import PRINT
from harness.subjects.compose.project import Step
from harness.subjects.restart_policy import RESTART_DELAY_S
from harness.support.errors import NotReady
from harness.support.last_words import Output

LOG_LINES_SHOWN = 8
HEAD_START_NS = 70 * MILLISECOND
"""An engine takes time to start a program.  So a service runs for a while before its hooks and its dependents."""
Done = Callable[[Executed], None]
ENDED_MEANWHILE, TOO_LATE = Executed(None, "its container ended meanwhile"), Executed(None, "its time was over")


class Owner(Protocol):
    definition: Definition
    steps_left: list[Step]
    """The steps of `pre_start` that have not succeeded yet.  They outlast a kill."""

    def make_container(self) -> Running: ...
    def make_step(self, step: Step) -> Running: ...
    def note_restart(self, exit: Exit) -> None: ...
    def note_end(self, reason: str) -> None:
        """The container has ended by itself, and its policy does not start it again."""


class Service(ProgramGroup):
    """It is a `supervision.life.Life`."""

    def __init__(self, machine: Machine, owner: Owner) -> None:
        super().__init__()
        self.started_at = 0.0
        self.restarts = 0
        self.start_awaits: str | None = "its start"
        self.start_failure: str | None = None
        self.must_end_at = inf
        """The end of its grace period, in nanoseconds."""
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
        if steps := self._owner.steps_left:
            self.start_awaits = steps[0].name
            self._launch(self._owner.make_step(steps[0]))
            return
        if not self.restarts:
            self._after(HEAD_START_NS, self._post_start)
        self._launch(self._owner.make_container())

    def _launch(self, running: Running) -> None:
        self._running = running
        try:
            program = running.launch(running.definition.command, self._first_has_ended)
        except NoSuchProgram as error:
            self._printed = Output()
            self._printed.add(str(error))
            self._machine.log.write(PRINT, f"{error}\n", self._loop.now)
            self._decide(CANNOT_RUN)
            return
        self._printed = program.printed
        self._add(program)

    def _post_start(self) -> None:
        def ended(failure: str | None) -> None:
            if failure and self.is_up() and not lacks_rights:
                self.start_failure = failure
            else:
                self.start_awaits = None

        spec = self._owner.definition.spec
        commands = hooks.hooks_of(spec, hooks.POST_START)
        # The simulator grants no further rights, so such a failure may be its own.  The verdict names both keys.
        lacks_rights = "cap_add" in spec or any(hook.privileged for hook in commands)
        self.start_awaits = hooks.POST_START
        self._run_hooks(commands, hooks.POST_START_S_MAX, ended)

    def _run_hooks(self, commands: list[hooks.Hook], seconds: float, done: Callable[[str | None], None]) -> None:
        """`done` gets one line if a command has failed."""
        if not commands or not self.is_up():
            done(None)
            return
        hook, *others = commands
        until = self._loop.now / SECOND + seconds

        def ended(executed: Executed) -> None:
            if executed.code == 0:
                self._run_hooks(others, max(0, until - self._loop.now / SECOND), done)
                return
            failure = hooks.failure_of(hook.name, executed.code, executed.output)
            self._machine.log.write(PRINT, f"{failure}\n", self._loop.now)
            done(failure)

        self.execute(hook.command, seconds, ended, hook=hook)

    def _first_has_ended(self, how: str) -> None:
        for visitor in self.programs[1:]:  # the kernel has killed it, so it must not get another turn
            visitor.supervised.kill()
        self._after(0, self._decide, code_of(how))

    def _decide(self, code: int) -> None:
        if self._is_dead:
            return
        self._of_ended_programs = [program.supervised.account() for program in self.programs[:1]]
        self._remove_container()
        if self._owner.steps_left and not self._is_terminated:
            self._after_step(code)
            return
        reason = f"exit {code}: {self._printed.last_words()}"
        if self._is_terminated or not restart_policy(self._owner.definition.spec).allows(code, self.restarts):
            self._code = code
            self._owner.note_end(reason)
            return
        self.restarts += 1
        self._owner.note_restart(Exit(reason, self._loop.now / SECOND - self.started_at))
        self._after(int(RESTART_DELAY_S * SECOND), self._start)

    def _after_step(self, code: int) -> None:
        if code:
            self.start_failure = hooks.failure_of(self._owner.steps_left[0].name, code, self._printed.last_words())
            self._after(int(RESTART_DELAY_S * SECOND), self._start)
        else:
            del self._owner.steps_left[0]
            self.start()

    def _remove_container(self) -> None:
        while self.programs:  # process 1 comes last, because it cannot end before the others
            self.programs.pop().kill()
        running, self._running = self._running, None
        if running is not None:
            running.close()
        visits, self._visits = self._visits, {}
        for done in visits.values():
            self._after(0, done, ENDED_MEANWHILE)

    def execute(self, command: list[str], timeout_s: float, done: Done, *, hook: hooks.Hook | None = None) -> None:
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
            program = self._running.launch(command, lambda how: self._after(0, end, how), is_visitor=True, hook=hook)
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
        commands = hooks.hooks_of(self._owner.definition.spec, hooks.PRE_STOP)
        self._run_hooks(commands, hooks.PRE_STOP_S_MAX, lambda failure: self._send_stop_signal())

    def _send_stop_signal(self) -> None:
        definition = self._owner.definition
        self.must_end_at = self._loop.now
        if self.is_up():
            self.must_end_at += hooks.grace_s(definition.spec) * SECOND
            self.programs[0].supervised.signal_first(hooks.stop_signal(definition.spec, definition.config))

    def kill(self) -> None:
        self._is_dead = True
        self._remove_container()

    def exit_code(self) -> int | None:
        return self._code

    def is_up(self) -> bool:
        return bool(self.programs) and self.programs[0].supervised.is_alive and not self._owner.steps_left

    def is_running(self) -> bool:
        return self.is_up() and not self._is_paused

    def up_for_s(self) -> float:
        return self._loop.now / SECOND - self.started_at if self.is_up() else 0.0

    def log_tail(self) -> list[str]:
        return self._printed.text().strip().splitlines()[-LOG_LINES_SHOWN:]

    def failed_start(self, name: str, code: int) -> NotReady:
        message = f"{name} ended while starting (exit {code}): {self._printed.last_words()}"
        return NotReady("; ".join([message, *self.account().clauses()]), self.log_tail())
