"""Runs a user's command in a new process, with a bug planted in the mesh by `launch.py` beside the bugs.

The process is a fork of a server that has imported the harness (fork_server.py).  Each job has one such server.
"""

from __future__ import annotations

import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

import msgspec

from checkers.words import clip
from harness.backends.local.processes import marks
from harness.support.places import ROOT
from harness.support.progress import progress
from knhk_dev import fork_server

T = TypeVar("T")
R = TypeVar("R")
LAUNCHER = "launch.py"
TIMEOUT_S = 1800
ENDING_S = 2 * fork_server.ENDING_S
"""A server has this long to end, including the time that it gives its child."""
_WIDE = "1000"
"""Columns of pytest's output.  The summary then shows the full reason why a test failed."""


class _Server:
    """The harness's side of one fork server."""

    def __init__(self, script: Path) -> None:
        self._script = script
        self._process = subprocess.Popen(
            [sys.executable, "-P", fork_server.__file__, str(script)],
            cwd=ROOT,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env={**os.environ, "COLUMNS": _WIDE, **marks()},
        )

    @property
    def is_open(self) -> bool:
        return self._process.returncode is None

    def run(self, request: fork_server.Request) -> subprocess.CompletedProcess[str]:
        """If the server has ended, return its own exit code and errors.  Raises TimeoutExpired."""
        command = [str(self._script), *request.arguments]
        assert self._process.stdin and self._process.stdout
        with suppress(BrokenPipeError):
            self._process.stdin.write(msgspec.json.encode(request) + b"\n")
            self._process.stdin.flush()
        line = self._process.stdout.readline()
        if not line.endswith(b"\n"):
            errors = self.close()
            return subprocess.CompletedProcess(command, self._process.returncode, "", errors)
        reply = msgspec.json.decode(line, type=fork_server.Reply)
        if reply.exit_code is None:
            self.close()
            raise subprocess.TimeoutExpired(command, request.timeout_s)
        return subprocess.CompletedProcess(command, reply.exit_code, reply.stdout, reply.stderr)

    def interrupt(self) -> None:
        """This uses SIGTERM, because processes that a shell has started in the background may ignore SIGINT."""
        self._process.terminate()

    def close(self) -> str:
        """Close the server's input, and wait until it has ended with its child.  Return the errors that it printed."""
        if self._process.stdin is None or self._process.stdin.closed:
            return ""
        try:
            _, errors = self._process.communicate(timeout=ENDING_S)
        except subprocess.TimeoutExpired:
            self._process.kill()
            _, errors = self._process.communicate()
        return errors.decode(errors="replace")


class Launcher:
    """Runs commands with a planted bug in the mesh, each in a new process.

    Each thread of `each` keeps a server for all its commands.  Any other command has a server of its own.
    """

    def __init__(self, directory: Path) -> None:
        self.directory = directory.resolve()
        self._servers: dict[threading.Thread, _Server] = {}
        self._workers: set[threading.Thread] = set()
        self._ended = False

    def run(self, bug: str, arguments: Sequence[str]) -> subprocess.CompletedProcess[str]:
        """Run a command such as pytest in a new process in which `bug` is planted.  Raises TimeoutExpired."""
        # In a user's project, a command of the harness would test that project's subject.
        directory = ROOT if "harness" in arguments[:1] else Path.cwd()
        thread = threading.current_thread()
        server = self._servers.get(thread)
        if server is None or not server.is_open:
            server = self._servers[thread] = _Server(self.directory / LAUNCHER)
        try:
            if self._ended:
                server.interrupt()
            return server.run(fork_server.Request([bug, *arguments], str(directory), TIMEOUT_S))
        finally:
            if thread not in self._workers:
                self._close_server_of(thread)

    def decoded(self, bug: str, arguments: Sequence[str], shape: type[T]) -> T | str:
        """Run a command of the harness with `--json`.  Return its one record, or why there is none."""
        done = self.run(bug, ["harness", *arguments, "--json"])
        try:
            return msgspec.json.decode(done.stdout, type=shape)
        except msgspec.DecodeError:
            return last_line(done)

    def each(self, work: Callable[[T], R], items: Sequence[T], jobs: int, what: str) -> Iterator[R]:
        """Yield the result of `work` for each item, in their order.  `jobs` of them run at a time, shown as `what`."""
        pool = ThreadPoolExecutor(max_workers=jobs, initializer=lambda: self._workers.add(threading.current_thread()))
        try:
            yield from progress(pool.map(work, items), total=len(items), what=what)
        except BaseException:  # interrupted, or a bug that cannot run: do not wait for the rest
            pool.shutdown(wait=False, cancel_futures=True)
            self.end()
            raise
        finally:
            pool.shutdown()
            while self._workers:
                self._close_server_of(self._workers.pop())

    def end(self) -> None:
        """End all commands that still run, and each command that begins later."""
        self._ended = True
        for server in list(self._servers.values()):
            server.interrupt()

    def _close_server_of(self, thread: threading.Thread) -> None:
        if server := self._servers.pop(thread, None):
            server.close()


def last_line(done: subprocess.CompletedProcess[str]) -> str:
    """Return the last line that a command printed.  It says why the command gave no result."""
    lines = (done.stderr.strip() or done.stdout.strip()).splitlines()
    return clip(lines[-1], 200) if lines else f"exit {done.returncode}, nothing said"
