"""Carries out the restart policy of a real node, from a start by the harness until its kill.

A node has parts: its containers, or the process that runs its programs.  It has ended when one part fails, or when all
have ended.  A restart policy changes that: all parts start again after RESTART_DELAY_S, and the node has not ended.

Between two starts the node has no process.  A pause and a kill hold all the same, because both call off the restart.
One lock orders these three.
"""

from __future__ import annotations

import signal
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Generic, Protocol, TypeVar

from harness.backends.local.processes import Process
from harness.backends.supervision.exits import Exit, OnRestart
from harness.subjects.restart_policy import NEVER, RESTART_DELAY_S, RestartPolicy
from harness.support.errors import HostError


class Part(Protocol):
    """`containers.container.Container` documents the methods."""

    log: Path

    def start(self, on_end: Callable[[int], None], *, by: Callable[[], None] | None = None) -> None: ...
    def runs(self) -> bool: ...
    def wait(self, seconds: float) -> bool: ...
    def signal(self, number: int) -> None: ...
    def kill(self) -> None: ...
    def set_frozen(self, *, frozen: bool) -> None: ...
    def is_frozen(self) -> bool: ...


P = TypeVar("P", bound=Part)


def _do_nothing(*_: object) -> None:
    pass


class Restarting(Process, Generic[P]):
    """To the machines, the parts are one process.  Call `start` once.  Methods block, and raise HostError.

    `before_start` is called before each start of a part.  Another thread calls `on_restart`, and asks `is_exempt`
    whether the policy does not hold for the exit that has just happened.
    """

    def __init__(
        self,
        parts: Sequence[P],
        *,
        policy: RestartPolicy = NEVER,
        before_start: Callable[[], None] = _do_nothing,
        on_restart: OnRestart = _do_nothing,
        is_exempt: Callable[[], bool] = lambda: False,
    ) -> None:
        self.parts = list(parts)
        self.log = parts[0].log
        self._begin_output()
        self.pid = 0  # no process of a container is ours to see
        self.restarts = 0
        """How often the policy has restarted the node, or is about to."""
        self.started_at = time.monotonic()
        """When a part was last started."""
        self.problem: str | None = None
        """One line if a restart has failed."""
        self._is_exempt = is_exempt
        self._policy, self._before_start, self._on_restart = policy, before_start, on_restart
        self._lock = threading.RLock()
        self._wanted, self._frozen = True, False
        self._awaiting_restart: list[P] = []
        self._codes: list[int] = []  # of the parts that have ended since the last start
        self._last_code: int | None = None

    def start(self) -> None:
        with self._lock:
            for part in self.parts:
                self._start(part)

    def _start(self, part: P, by: Callable[[], None] | None = None) -> None:
        self._before_start()
        if part.log == self.log:
            self._begin_output()
        part.start(partial(self._ended, part), by=by)
        self.started_at = time.monotonic()

    def _ended(self, part: P, code: int) -> None:
        with self._lock:
            has_failed_before = any(self._codes)
            self._codes.append(code)
            have_all_ended = len(self._codes) == len(self.parts)
            if (code or have_all_ended) and not has_failed_before:
                self._decide(code)
            if code and self._wanted and not have_all_ended:  # the node crashes as a whole
                with suppress(HostError):
                    self.signal(signal.SIGKILL)
            if have_all_ended and self._last_code is None:
                self._codes.clear()
                for ended in self.parts:
                    self._start_later(ended, RESTART_DELAY_S)

    def _decide(self, code: int) -> None:
        if not self._wanted or not self._policy.allows(code, self.restarts) or self._is_exempt():
            self._last_code = code
            return
        self.restarts += 1
        self._on_restart(Exit(f"exit {code}: {self.last_words()}", time.monotonic() - self.started_at))

    def _start_later(self, part: P, delay_s: float) -> None:
        self._awaiting_restart.append(part)
        timer = threading.Timer(delay_s, self._restart)
        timer.daemon = True
        timer.start()

    def _restart(self) -> None:
        with self._lock:
            while self._wanted and not self._frozen and self._awaiting_restart:
                try:
                    self._start(self._awaiting_restart.pop(0))
                except HostError as error:
                    self.problem = str(error)

    def up_for_s(self) -> float:
        """Return how long all parts have run without an exit."""
        if not all(part.runs() for part in self.parts):
            return 0.0
        return time.monotonic() - self.started_at

    def is_running(self) -> bool:
        """Whether all parts run, and no fault has paused them or begun to end them.  It does not block."""
        return self._wanted and not self._frozen and all(part.runs() for part in self.parts)

    def exit_code(self) -> int | None:
        return self._last_code

    def members(self) -> list[int]:
        return []

    def signal(self, number: signal.Signals) -> None:
        for part in self.parts:
            part.signal(number)

    def set_frozen(self, *, frozen: bool) -> None:
        with self._lock:
            self._frozen = frozen
            for part in self.parts:
                part.set_frozen(frozen=frozen)
            self._restart()

    def stopped(self) -> bool:
        if not self._frozen or self.exit_code() is not None:
            return False
        return all(part.is_frozen() for part in self.parts if part.runs())

    def kill(self) -> None:
        with self._lock:
            self._wanted = self._frozen = False
        for part in self.parts:
            part.kill()

    def terminate(self, wait_s: float) -> int:
        with self._lock:
            self._wanted = False
            if self._frozen:
                self.set_frozen(frozen=False)
        self._let_end(wait_s)
        self.kill()
        return self.exit_code() or 0

    def _let_end(self, wait_s: float) -> None:
        self.signal(signal.SIGTERM)
        until = time.monotonic() + wait_s
        for part in self.parts:
            part.wait(max(0, until - time.monotonic()))
