"""The programs of a node that has a restart policy, as processes of this machine."""

from __future__ import annotations

import signal
import threading
import time
from collections.abc import Callable
from pathlib import Path

from harness.backends.local.processes import KILL_WAIT_S, Process
from harness.backends.local.restarting import Restarting
from harness.backends.supervision.exits import OnRestart
from harness.subjects.restart_policy import RestartPolicy
from harness.support.errors import HostError

SIGNAL_EVERY_S = 0.002


class _Starts:
    """A `restarting.Part`.  Each start is a new process."""

    def __init__(self, first: Process, again: Callable[[], Process]) -> None:
        self.log: Path = first.log
        self.latest = first
        self._again = again
        self._has_begun = False

    def start(self, on_end: Callable[[int], None], *, by: Callable[[], None] | None = None) -> None:
        if self._has_begun:
            try:
                self.latest = self._again()
            except OSError as error:
                raise HostError(f"a node cannot be started again: {error}") from None
        self._has_begun = True
        process = self.latest
        threading.Thread(target=lambda: on_end(process.wait()), daemon=True).start()

    def runs(self) -> bool:
        return self.latest.exit_code() is None

    def signal(self, number: int) -> None:
        self.latest.signal(signal.Signals(number))

    def kill(self) -> None:
        self.latest.kill()

    def set_frozen(self, *, frozen: bool) -> None:
        """A process that has just started has no programs yet, so the signal is repeated."""
        self.signal(signal.SIGSTOP if frozen else signal.SIGCONT)
        until = time.monotonic() + KILL_WAIT_S
        while frozen and self.runs() and not self.is_frozen() and time.monotonic() < until:
            time.sleep(SIGNAL_EVERY_S)
            self.signal(signal.SIGSTOP)

    def is_frozen(self) -> bool:
        return self.latest.stopped()

    def wait(self, seconds: float) -> bool:
        until = time.monotonic() + seconds
        while self.runs() and time.monotonic() < until:
            time.sleep(SIGNAL_EVERY_S)
        return not self.runs()


class RestartedPrograms(Restarting[_Starts]):
    """`first` runs already.  Another thread calls `again` for each later start, and the other callbacks."""

    def __init__(
        self,
        first: Process,
        again: Callable[[], Process],
        *,
        policy: RestartPolicy,
        on_restart: OnRestart,
        is_exempt: Callable[[], bool],
    ) -> None:
        self._starts = _Starts(first, again)
        super().__init__([self._starts], policy=policy, on_restart=on_restart, is_exempt=is_exempt)
        self.start()

    def _start(self, part: _Starts, by: Callable[[], None] | None = None) -> None:
        super()._start(part)
        self.pid = part.latest.pid

    def members(self) -> list[int]:
        return self._starts.latest.members()

    def signal(self, number: signal.Signals) -> None:
        if number in (signal.SIGSTOP, signal.SIGCONT):
            self.set_frozen(frozen=number == signal.SIGSTOP)
        elif number == signal.SIGKILL:  # a kill begins so if the node's syncs are delayed
            with self._lock:
                self._wanted = False
            super().signal(number)
        else:
            super().signal(number)

    def trim_log(self) -> None:
        self._starts.latest.trim_log()

    def _output(self, bytes_max: int) -> str:
        return self._starts.latest._output(bytes_max)

    def _let_end(self, wait_s: float) -> None:
        self._starts.latest.terminate(wait_s)
