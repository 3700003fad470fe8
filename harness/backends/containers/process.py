"""The containers of one node, from a start by the harness until its kill.  To the machines they are one process.

A node has ended when one of its containers fails, or when all have ended.  A restart policy changes that: the container
is started again after RESTART_DELAY_S, and the node has not ended.  The engine's own policy is switched off, because
its delay doubles with each exit, and would outlast the deadline after a long fault.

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
from itertools import count
from typing import NamedTuple

from harness.backends.containers.container import Container
from harness.backends.local.processes import Process
from harness.support.errors import HostError

RESTART_DELAY_S = 0.5
_lives = count(1)


class RestartPolicy(NamedTuple):
    after_failure: bool = False
    after_success: bool = False
    restarts_max: int | None = None

    def allows(self, code: int, restarts: int) -> bool:
        if self.restarts_max is not None and restarts >= self.restarts_max:
            return False
        return self.after_failure if code else self.after_success


NEVER = RestartPolicy()


class Exit(NamedTuple):
    """An end of a container after which its policy restarts it."""

    reason: str
    after_s: float
    """How long the container had run."""


OnRestart = Callable[[Exit], None]


def _do_nothing(*_: object) -> None:
    pass


class NodeContainers(Process):
    """Call `start` once.  Methods block, and raise HostError.

    `before_start` is called before each start of a container.  Another thread calls `on_restart`.
    """

    def __init__(
        self,
        containers: Sequence[Container],
        *,
        policy: RestartPolicy = NEVER,
        before_start: Callable[[], None] = _do_nothing,
        on_restart: OnRestart = _do_nothing,
    ) -> None:
        self.containers = list(containers)
        self.log = containers[0].log
        self._begin_output()
        self.pid = 0  # no process of a container is ours to see
        self.life = next(_lives)
        self.restarts = 0
        """How often the policy has restarted a container, or is about to."""
        self.started_at = time.monotonic()
        """When a container was last started."""
        self._policy, self._before_start, self._on_restart = policy, before_start, on_restart
        self._lock = threading.RLock()
        self._wanted, self._frozen = True, False
        self._awaiting_restart: list[Container] = []
        self._codes: list[int] = []
        self._problem: str | None = None

    def start(self) -> None:
        with self._lock:
            for container in self.containers:
                self._start(container)

    def _start(self, container: Container, by: Callable[[], None] | None = None) -> None:
        self._before_start()
        if container.log == self.log:
            self._begin_output()
        container.start(partial(self._ended, container), by=by)
        self.started_at = time.monotonic()

    def _ended(self, container: Container, code: int) -> None:
        with self._lock:
            if self._wanted and self._policy.allows(code, self.restarts):
                self.restarts += 1
                self._on_restart(Exit(f"exit {code}: {self.last_words()}", time.monotonic() - self.started_at))
                self._start_later(container, RESTART_DELAY_S)
                return
            self._codes.append(code)
            if code and self._wanted:  # the node crashes as a whole
                with suppress(HostError):
                    self.signal(signal.SIGKILL)

    def _start_later(self, container: Container, delay_s: float) -> None:
        self._awaiting_restart.append(container)
        timer = threading.Timer(delay_s, self._restart)
        timer.daemon = True
        timer.start()

    def _restart(self) -> None:
        with self._lock:
            while self._wanted and not self._frozen and self._awaiting_restart:
                try:
                    self._start(self._awaiting_restart.pop())
                except HostError as error:
                    self._problem = str(error)

    @property
    def lost(self) -> str | None:
        """One line if the engine has failed to restart a container, or to report its end."""
        return self._problem or next((container.lost for container in self.containers if container.lost), None)

    def up_for_s(self) -> float:
        """Return how long all containers have run without an exit."""
        if not all(container.runs() for container in self.containers):
            return 0.0
        return time.monotonic() - self.started_at

    def is_running(self) -> bool:
        """Whether all containers run, and no fault has paused them or begun to end them.  It does not block."""
        return self._wanted and not self._frozen and all(container.runs() for container in self.containers)

    def exit_code(self) -> int | None:
        codes = self._codes.copy()
        if failure := next(filter(None, codes), None):
            return failure
        return 0 if len(codes) == len(self.containers) else None

    def members(self) -> list[int]:
        return []

    def signal(self, number: signal.Signals) -> None:
        for container in self.containers:
            container.signal(number)

    def set_frozen(self, *, frozen: bool) -> None:
        with self._lock:
            self._frozen = frozen
            for container in self.containers:
                container.set_frozen(frozen=frozen)
            self._restart()

    def stopped(self) -> bool:
        if not self._frozen or self.exit_code() is not None:
            return False
        return all(container.is_frozen() for container in self.containers if container.runs())

    def kill(self) -> None:
        with self._lock:
            self._wanted = self._frozen = False
        for container in self.containers:
            container.kill()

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
        for container in self.containers:
            container.wait(max(0, until - time.monotonic()))
