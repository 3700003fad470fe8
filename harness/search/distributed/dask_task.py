"""The Dask task that receives each request of a search on a worker, and passes it on to a child process.

`dask_client` calls `serve` in a thread of Dask's worker process.  The job cannot run in that process: a worker outlives
many searches, and Python would keep the version of the subject that it first imported.  So each search gets new child
processes, which run `dask_worker`: one for each thread that works for the search.  They stay alive between its jobs.

A child process stops its nodes and removes its files if the worker dies, if the search cancels its job, or if no
request has come for IDLE_TIMEOUT_S.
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

CHILD_PROGRAM = "from harness.search.distributed.dask_worker import main; main()"
"""The code for `python -c`.  With `python -m`, pickle would send that module's classes as those of `__main__`."""
IDLE_TIMEOUT_S = 120.0
"""A child process ends itself after this long without a request."""
FORGET_AFTER_S = 3600.0
"""A search without a job for this long is forgotten when another one joins.  Its client has probably been killed."""


class _ChildProcess:
    """A process that runs `dask_worker.main`, and the pipe to it."""

    def __init__(self) -> None:
        self._connection, child_end = Pipe()
        command = [sys.executable, "-P", "-c", CHILD_PROGRAM, str(os.getpid()), str(child_end.fileno())]
        # In its own session, the process survives a signal to the worker's process group, and can clean up.
        with child_end:
            self._process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, pass_fds=[child_end.fileno()], start_new_session=True
            )
        self._used_at = time.monotonic()

    @property
    def is_reusable(self) -> bool:
        """Whether it is alive, and so far from its idle timeout that it cannot end just as a request arrives."""
        return self._process.poll() is None and time.monotonic() - self._used_at < IDLE_TIMEOUT_S / 2

    def request(self, payload: bytes) -> bytes:
        """Send a request, and return the answer.

        If the process dies, the current Dask task is cancelled, or the worker closes, stop the process and raise
        BrokenExecutor.
        """
        from distributed import get_worker

        worker = get_worker()
        task = worker.state.tasks[worker.get_current_task()]
        with suppress(OSError, EOFError):
            self._connection.send_bytes(payload)
            while task.state != "cancelled" and worker.status.name not in ("closing", "closed"):
                if self._connection.poll(LOOK_EVERY_S):
                    self._used_at = time.monotonic()
                    return self._connection.recv_bytes()
        self.stop()
        raise BrokenExecutor(f"its process ended with code {self._process.returncode}")

    def stop(self) -> None:
        """Terminate the process, and kill it if it does not finish cleaning up in time."""
        self._process.terminate()
        self._connection.close()
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(ENDING_S)
        self._process.kill()
        self._process.wait()


@dataclass
class _Search:
    """What this worker keeps for one search."""

    setup: bytes
    """The payload of its "join" request, which has the project.  Each new child process gets it first."""
    idle_processes: list[_ChildProcess] = field(default_factory=list)
    used_at: float = field(default_factory=time.monotonic)


_searches: dict[str, _Search] = {}
_lock = threading.Lock()


def serve(search_id: str, action: str, payload: bytes) -> bytes | None:
    """Handle one request of a search.  The `action` is one of these:

    join    Keep the setup in `payload`, send it to a new child process, and return the answer.
    work    Run the job in `payload`, and return the answer.  Return None if this worker has forgotten the search.
    leave   Stop the search's idle processes, and forget it.
    """
    if action == "leave":
        _forget(search_id)
        return None
    if action == "join":
        return _join(search_id, payload)
    return _run_job(search_id, payload)


def _join(search_id: str, setup: bytes) -> bytes:
    stale = [other for other, search in _searches.items() if time.monotonic() - search.used_at > FORGET_AFTER_S]
    for other in stale:
        _forget(other)
    process = _ChildProcess()
    answer = process.request(setup)
    _searches[search_id] = _Search(setup, [process])
    return answer


def _run_job(search_id: str, job: bytes) -> bytes | None:
    search = _searches.get(search_id)
    if search is None:
        return None
    process = _acquire_process(search)
    answer = process.request(job)
    with _lock:
        search.used_at = time.monotonic()
        search.idle_processes.append(process)
    return answer


def _acquire_process(search: _Search) -> _ChildProcess:
    """Take an idle process of the search, or else start a new one and send it the setup."""
    while True:
        with _lock:
            process = search.idle_processes.pop() if search.idle_processes else None
        if process is None:
            process = _ChildProcess()
            process.request(search.setup)
            return process
        if process.is_reusable:
            return process
        process.stop()


def _forget(search_id: str) -> None:
    with _lock:
        search = _searches.pop(search_id, None)
    if search is not None:
        for process in search.idle_processes:
            process.stop()
