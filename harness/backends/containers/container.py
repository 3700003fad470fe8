"""One container, driven by the engine's API alone.  So the harness need not see the container's processes."""

from __future__ import annotations

import signal
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from http import HTTPStatus
from pathlib import Path
from typing import Any, NamedTuple

from docker.errors import APIError, DockerException

from harness.backends.docker.engine import TIMEOUT_S, engine_errors, is_gone, until_frozen
from harness.support.errors import HostError

OUTPUT_BYTES_MAX = 1 << 16


class Executed(NamedTuple):
    """How a command in a container has ended."""

    code: int | None
    """None if the command was not started, or has not ended in time."""
    output: str
    """The end of its output, or why it was not started."""


class Container:
    """A container that exists.  It can be started again after its end.  Methods block, and raise HostError.

    Its output is appended to `log`.  `name` is for messages.
    """

    def __init__(self, api: Any, id: str, *, name: str, log: Path) -> None:
        self.id, self.name, self.log = id, name, log
        self.lost: str | None = None
        """Why the container's end cannot be seen.  This is a problem of the machine, and no crash."""
        self._api = api
        self._ended = threading.Event()
        self._ended.set()

    def start(self, on_end: Callable[[int], None], *, by: Callable[[], None] | None = None) -> None:
        """Start the container, or let the function `by` do that.

        Another thread calls `on_end` with the exit code, which is negative for a signal.
        """
        with engine_errors(self.name):
            output = self._api.attach(self.id, stream=True)  # before the start, so that no line is missed
            try:
                if by is None:
                    self._api.start(self.id)
                else:
                    by()
            except BaseException:
                with suppress(DockerException, OSError):
                    output.close()
                raise
        self._ended = threading.Event()
        threading.Thread(target=self._follow, args=(output, self._ended, on_end), daemon=True).start()

    def _follow(self, output: Any, ended: threading.Event, on_end: Callable[[int], None]) -> None:
        try:
            with engine_errors(self.name), self.log.open("ab", buffering=0) as log:
                log.writelines(output)
                output.close()
                code = self._api.wait(self.id)["StatusCode"]
        except HostError as error:
            self.lost = str(error)
            return
        finally:
            ended.set()
        is_signal = 128 < code < 128 + signal.SIGRTMIN
        on_end(128 - code if is_signal else code)

    def runs(self) -> bool:
        return not self._ended.is_set()

    def wait(self, seconds: float) -> bool:
        """Return whether the container has ended within this time."""
        return self._ended.wait(seconds)

    @contextmanager
    def _unless_ended(self) -> Iterator[None]:
        """The engine refuses a call if the container ends at that moment.  Its answer for that has no fixed form."""
        with engine_errors(self.name):
            try:
                yield
            except APIError:
                if not self.wait(1.0):
                    raise

    def signal(self, number: int) -> None:
        """Send a signal to the container's first process."""
        if self.runs():
            with self._unless_ended():
                self._api.kill(self.id, int(number))

    def kill(self) -> None:
        self.signal(signal.SIGKILL)
        if not self.wait(TIMEOUT_S):
            raise HostError(f"{self.name} is not gone after SIGKILL")

    def set_frozen(self, *, frozen: bool) -> None:
        """Stop or continue all processes by the freezer of their control group.  No program can notice a signal."""
        if self.runs() and self.is_frozen() != frozen:
            with self._unless_ended():
                if frozen:
                    until_frozen(lambda: self._api.pause(self.id))
                else:
                    self._api.unpause(self.id)

    def is_frozen(self) -> bool:
        with engine_errors(self.name):
            return bool(self._api.inspect_container(self.id)["State"]["Paused"])

    def execute(
        self, command: Sequence[str], *, timeout_s: float, environment: Mapping[str, str] | None = None, **options: Any
    ) -> Executed:
        """Run a command in the container, with the container's user, variables and working directory.

        The engine cannot end such a command.  So after the time-out it runs on, until the container ends.
        `options` are those of the SDK's `exec_create`, such as another `user`.
        """
        with engine_errors(f"{command[0]} in {self.name}"):
            try:
                made = self._api.exec_create(self.id, list(command), environment=dict(environment or {}), **options)
                stream = self._api.exec_start(made, stream=True)
                output = _end_of(stream, timeout_s)
                state = self._api.exec_inspect(made)
            except APIError as error:
                if error.status_code == HTTPStatus.CONFLICT or is_gone(error) or self.wait(1.0):
                    return Executed(None, f"{self.name} does not run")
                raise
        return Executed(None if state["Running"] else state["ExitCode"], output)

    def remove(self) -> None:
        with engine_errors(self.name):
            try:
                self._api.remove_container(self.id, force=True, v=True)
            except APIError as error:
                if not is_gone(error):
                    raise


def _end_of(stream: Any, timeout_s: float) -> str:
    """Read a stream of the engine until it ends or the time is over, and return its last bytes as text."""

    def close() -> None:
        with suppress(DockerException, OSError):
            stream.close()

    timer = threading.Timer(timeout_s, close)
    timer.daemon = True
    timer.start()
    output = b""
    try:
        for piece in stream:
            output = (output + piece)[-OUTPUT_BYTES_MAX:]
    finally:
        timer.cancel()
        close()
    return output.decode(errors="replace")
