"""One life of a service's real container, with the steps and commands of `hooks.py`.

While a step of `pre_start` runs, its container stands in for the service's.  So a kill or a pause hits the step, and no
fault has to wait for it.  The next container starts in the same way as one that a restart policy starts again.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from harness.backends.containers.compose import hooks
from harness.backends.containers.compose.definitions import restart_policy
from harness.backends.containers.container import Container, Executed
from harness.backends.containers.process import NodeContainers
from harness.backends.supervision.exits import OnRestart
from harness.subjects.compose.project import Spec
from harness.subjects.restart_policy import RESTART_DELAY_S
from harness.support.errors import HostError

LOOK_EVERY_S = 0.1
END_SHOWS_S = 1.0
"""The engine may report the end of a container so much later than the end of a command in it."""


@dataclass
class Created:
    """A service's container, with what its first start still needs.  This outlasts a kill, but not a wipe."""

    container: Container
    steps: list[Container]
    first_start: Callable[[], None] | None
    """Starts the container in place of the engine's API."""
    steps_done: int = 0

    @property
    def next(self) -> Container:
        return [*self.steps, self.container][self.steps_done]


class RealLife(NodeContainers):
    """It is a `life.Life`.  `image` is the configuration of the service's image."""

    def __init__(
        self, created: Created, spec: Spec, image: Spec, *, before_start: Callable[[], None], on_restart: OnRestart
    ) -> None:
        super().__init__([created.next], policy=restart_policy(spec), before_start=before_start, on_restart=on_restart)
        self.start_awaits: str | None = None
        self.start_failure: str | None = None
        self._created, self._spec, self._image = created, spec, image
        self._own = created.container

    def _start(self, container: Container, by: Callable[[], None] | None = None) -> None:
        self.parts = [container]
        if container is not self._own:
            self.start_awaits = container.name
            super()._start(container)
            return
        super()._start(container, self._created.first_start)
        self._created.first_start = None
        if self.restarts:
            return
        if hooks.POST_START in self._spec:
            self.start_awaits = hooks.POST_START
            threading.Thread(target=self._post_start, daemon=True).start()
        else:
            self.start_awaits = None

    def _ended(self, container: Container, code: int) -> None:
        with self._lock:
            if container is self._own or not self._wanted:
                super()._ended(container, code)
                return
            if code:
                self.start_failure = hooks.failure_of(container.name, code, self.last_words())
            else:
                self._created.steps_done += 1
            self._start_later(self._created.next, RESTART_DELAY_S if code else 0)

    def _post_start(self) -> None:
        failure = self._run_hooks(hooks.POST_START, hooks.POST_START_S_MAX)
        if failure and not self._own.wait(END_SHOWS_S) and not self.restarts:  # else the container's exit is the news
            self.start_failure = failure
        else:
            self.start_awaits = None

    def _run_hooks(self, key: str, seconds: float) -> str | None:
        """Return one line if a command has failed."""
        until = time.monotonic() + seconds
        for hook in hooks.hooks_of(self._spec, key):
            while self._frozen:  # the engine would refuse the command
                time.sleep(LOOK_EVERY_S)
            executed = self._execute(hook, until - time.monotonic())
            if executed.code != 0:
                failure = hooks.failure_of(hook.name, executed.code, executed.output)
                with suppress(OSError), self.log.open("a") as log:
                    log.write(f"{failure}\n")
                return failure
        return None

    def _execute(self, hook: hooks.Hook, timeout_s: float) -> Executed:
        options = {"user": hook.user, "workdir": hook.directory or None, "privileged": hook.privileged}
        try:
            return self._own.execute(hook.command, timeout_s=timeout_s, environment=hook.environment, **options)
        except HostError as error:  # a fault may hit the container at this moment
            return Executed(None, str(error))

    def up_for_s(self) -> float:
        return super().up_for_s() if self._own.runs() else 0.0

    def is_running(self) -> bool:
        return self._own.runs() and super().is_running()

    def _let_end(self, wait_s: float) -> None:
        """The service's own period counts in place of `wait_s`."""
        if self._own.runs():
            self._run_hooks(hooks.PRE_STOP, hooks.PRE_STOP_S_MAX)
            self._own.signal(hooks.stop_signal(self._spec, self._image))
            self._own.wait(hooks.grace_s(self._spec))
