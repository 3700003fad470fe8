"""The tasks that run in a Dask worker's own process.  They only pass requests on to a process of `remote_worker`.

A worker outlives many searches, and would keep the subject that it first imported.  So each search gets new processes,
one for each thread that works for it.  They stay warm between its batches.  A process stops its nodes and removes its
files if the worker dies, if the search no longer wants its result, or if no request has come for IDLE_S.
"""

from __future__ import annotations

import os
import subprocess
import sys
import threading
import time
from concurrent.futures import BrokenExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from multiprocessing import Pipe

from harness.support.ending import ENDING_S, LOOK_EVERY_S

START = "from harness.search.distributed.dask_worker import main; main()"
"""With `-m`, pickle would send that module's classes as those of `__main__`."""
IDLE_S = 120.0
FORGOTTEN_S = 3600.0
"""The project of a client that was killed stays so long in the worker's memory."""


class _Process:
    def __init__(self) -> None:
        self._connection, theirs = Pipe()
        command = [sys.executable, "-P", "-c", START, str(os.getpid()), str(theirs.fileno())]
        # In its own session, the process outlives a signal to the worker's process group, and can clean up.
        with theirs:
            self._process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, pass_fds=[theirs.fileno()], start_new_session=True
            )
        self._used_at = time.monotonic()

    @property
    def is_warm(self) -> bool:
        """It must not end for its idleness just when a request comes."""
        return self._process.poll() is None and time.monotonic() - self._used_at < IDLE_S / 2

    def ask(self, request: bytes) -> bytes:
        """Return the answer.  Raises BrokenExecutor if the process ends, or if the present task is cancelled."""
        from distributed import get_worker

        worker = get_worker()
        task = worker.state.tasks[worker.get_current_task()]
        with suppress(OSError, EOFError):
            self._connection.send_bytes(request)
            while task.state != "cancelled" and worker.status.name not in ("closing", "closed"):
                if self._connection.poll(LOOK_EVERY_S):
                    self._used_at = time.monotonic()
                    return self._connection.recv_bytes()
        self.end()
        raise BrokenExecutor(f"its process ended with code {self._process.returncode}")

    def end(self) -> None:
        self._process.terminate()
        self._connection.close()
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(ENDING_S)
        self._process.kill()
        self._process.wait()


@dataclass
class _Search:
    setup: bytes
    idle: list[_Process] = field(default_factory=list)
    used_at: float = field(default_factory=time.monotonic)


_searches: dict[str, _Search] = {}
_lock = threading.Lock()


def serve(search: str, action: str, request: bytes) -> bytes | None:
    """The only task.  `search` is the id of a search, and the `action` is one of these:

    join    keep the set-up in `request`, and return what a new process answers to it
    work    return the answer to `request`, or None if this worker has forgotten the search
    leave   end the search's processes
    """
    if action == "leave":
        _forget(search)
        return None
    if action == "join":
        for other in [name for name, state in _searches.items() if time.monotonic() - state.used_at > FORGOTTEN_S]:
            _forget(other)
        process = _Process()
        answer = process.ask(request)
        _searches[search] = _Search(request, [process])
        return answer
    state = _searches.get(search)
    if state is None:
        return None
    process = _warm_process(state)
    answer = process.ask(request)
    with _lock:
        state.used_at = time.monotonic()
        state.idle.append(process)
    return answer


def _warm_process(state: _Search) -> _Process:
    while True:
        with _lock:
            process = state.idle.pop() if state.idle else None
        if process is None:
            process = _Process()
            process.ask(state.setup)
            return process
        if process.is_warm:
            return process
        process.end()


def _forget(search: str) -> None:
    with _lock:
        state = _searches.pop(search, None)
    for process in state.idle if state is not None else ():
        process.end()
