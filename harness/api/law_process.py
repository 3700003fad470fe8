"""The process of a program that `laws` tests: lines to it and from it, with a limit on each wait.

Theory of operation.  There is no thread.  While `read_line` waits, it also writes the lines that are queued, and
empties standard error.  So neither side can wait for the other on a full pipe.

The program runs in the process group of a guard.  The guard is a shell that waits for the end of a pipe from us, and
then kills its group.  So the program and its children also end if SIGKILL ends our own process.
"""

from __future__ import annotations

import os
import select
import signal
import subprocess
import time
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import psutil

from harness.subjects.maelstrom.messages import shown
from harness.support.last_words import OUTPUT_MAX, last_words
from harness.support.redaction import redact

GUARD = ("/bin/sh", "-c", "read line; kill -s KILL 0")
LINE_MAX = 16 * 2**20
MEMORY_MAX = 4 * 2**30
CHUNK = 2**16
LOOK_EVERY_S = 1.0
ENDING_S = 2.0
"""After the end of its input, a program has this long to end by itself, and to write a report of coverage."""
BUILD_TIMEOUTS = 30
"""A command such as `cargo run` builds first.  While it computes, its first answer may take this many time-outs."""
BUSY_S = 0.02
"""A program that takes less processor time between two looks only waits."""


class NoLine(Exception):
    """The program did not start, or did not give a line.  The message continues a sentence about the program."""


class Stopped(NoLine):
    """The program has ended, or hangs."""


class LineProcess:
    """Starts the command.  Raises NoLine if that fails."""

    def __init__(self, words: Sequence[str], cwd: Path, timeout_s: float) -> None:
        self._timeout_s = timeout_s
        self._unsent = bytearray()
        self._received = bytearray()
        self._lines: deque[bytes] = deque()
        """Whole lines that were taken from `_received`, and not read yet."""
        self._stderr_tail = b""
        self._has_answered = False
        self._processor_s = 0.0
        self._next_look = time.monotonic() + LOOK_EVERY_S
        self._owner = os.getpid()
        self._guard = subprocess.Popen(GUARD, stdin=subprocess.PIPE, process_group=0)
        try:
            pipe = subprocess.PIPE
            self._process = subprocess.Popen(
                words, cwd=cwd, stdin=pipe, stdout=pipe, stderr=pipe, bufsize=0, process_group=self._guard.pid
            )
        except OSError as error:
            self._guard.communicate()
            raise NoLine(_why_not_started(error, words[0], cwd)) from None
        assert self._process.stdin and self._process.stdout and self._process.stderr
        self._stdin, self._stdout, self._stderr = self._process.stdin, self._process.stdout, self._process.stderr
        os.set_blocking(self._stdin.fileno(), False)
        self._poll = select.poll()
        self._poll.register(self._stdout, select.POLLIN)
        self._poll.register(self._stderr, select.POLLIN)

    def write(self, lines: bytes) -> None:
        """Queue the lines.  The next `read_line` that has to wait sends them, all at once."""
        self._unsent += lines

    def read_line(self) -> bytes:
        """Return the next line that is not blank.  Raises NoLine."""
        if not self._lines:
            self._await_lines()
        return self._lines.popleft()

    def _await_lines(self) -> None:
        began = time.monotonic()
        deadline = began + self._timeout_s
        while not self._take_lines():
            now = time.monotonic()
            if now >= self._next_look:
                self._next_look = now + LOOK_EVERY_S
                if self._has_answered:
                    self._check_memory()
                elif self._is_computing():
                    deadline = min(now + self._timeout_s, began + BUILD_TIMEOUTS * self._timeout_s)
            if not self._exchange(min(deadline, self._next_look) - now):
                raise Stopped(self._how_it_ended())
            # An answer that came while our own process was held up still counts.
            if now >= deadline and b"\n" not in self._received.lstrip():
                raise Stopped(self._why_silent(deadline - began))
        self._has_answered = True

    def last_words(self) -> str:
        """Return the line of standard error that most likely says what went wrong."""
        return last_words(redact(self._stderr_tail.decode(errors="replace")))

    def end(self, *, gently: bool) -> None:
        """End the program and all its children.  A second call does nothing."""
        if self._stdout.closed or os.getpid() != self._owner:  # a fork of our process leaves the program alone
            return
        family = self._family()  # a child may have left the process group
        try:
            if gently:
                self._close_input()
        finally:
            for member in family:
                with suppress(psutil.Error):
                    member.kill()
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(self._guard.pid, signal.SIGKILL)
            self._guard.communicate()
            self._process.wait()
            for pipe in (self._stdin, self._stdout, self._stderr):
                pipe.close()

    def _take_lines(self) -> bool:
        """Return whether there is a line to read now."""
        if (end := self._received.rfind(b"\n")) >= 0:
            self._lines.extend(filter(bytes.strip, bytes(self._received[:end]).split(b"\n")))
            del self._received[: end + 1]
        if self._lines:
            return True
        if len(self._received) > LINE_MAX:
            raise NoLine(f"printed a line of more than {LINE_MAX // 2**20} MiB: {shown(bytes(self._received))}")
        return False

    def _exchange(self, seconds: float) -> bool:
        """Write what fits, and wait once for output.  Return False at the end of standard output."""
        self._send()
        is_input_full = bool(self._unsent)
        if is_input_full:
            self._poll.register(self._stdin, select.POLLOUT)
        ready = dict(self._poll.poll(max(seconds, 0) * 1000))
        if is_input_full:
            self._poll.unregister(self._stdin)
        if self._stderr.fileno() in ready:
            self._read_stderr()
        if self._stdout.fileno() not in ready:
            return True
        chunk = self._stdout.read(CHUNK)
        self._received += chunk
        return bool(chunk)

    def _send(self) -> None:
        if not self._unsent:
            return
        try:
            del self._unsent[: self._stdin.write(self._unsent) or 0]
        except BrokenPipeError:  # the end of standard output, or the time-out, will tell more
            self._unsent.clear()

    def _read_stderr(self) -> None:
        chunk = self._stderr.read(CHUNK)
        if not chunk:
            self._poll.unregister(self._stderr)
        self._stderr_tail = (self._stderr_tail + chunk)[-OUTPUT_MAX:]

    def _close_input(self) -> None:
        """Close standard input.  Then take the program's output until it has ended, for at most ENDING_S."""
        self._unsent.clear()
        self._stdin.close()
        deadline = time.monotonic() + ENDING_S
        while time.monotonic() < deadline and len(self._received) <= LINE_MAX:
            if not self._exchange(deadline - time.monotonic()):
                self._await_exit(deadline)
                return

    def _await_exit(self, deadline: float) -> None:
        """After the end of standard output: take the rest of standard error, until the program has ended."""
        with suppress(KeyError):
            self._poll.unregister(self._stdout)
        while time.monotonic() < deadline:
            has_ended = self._process.poll() is not None
            if self._poll.poll(0 if has_ended else 2):
                self._read_stderr()
            elif has_ended:
                return

    def _how_it_ended(self) -> str:
        self._await_exit(time.monotonic() + ENDING_S)
        code = self._process.poll()
        if code is None:
            return "closed its standard output"
        if code < 0:
            return f"was ended by signal {-code} ({signal.strsignal(-code)})"
        if self._received.strip():
            return f"exited with code {code} after the unfinished line {shown(bytes(self._received))}"
        return f"exited with code {code}"

    def _why_silent(self, seconds: float) -> str:
        if self._process.poll() is not None:  # a child of the program keeps its output open
            return self._how_it_ended()
        silent = f"did not answer in {seconds:.3g} s"
        # A program that ends writes its buffers out.  This tells a forgotten flush from a hang.
        tail = self._stderr_tail
        self._close_input()
        self._stderr_tail = tail  # complaints about the closed input are not the cause
        late = bytes(self._received.lstrip())
        if b"\n" in late:
            return f"{silent}, only after its input was closed; flush after each line, or raise timeout_s"
        if late:
            return f"{silent}; a line break must follow {shown(late)}"
        return silent

    def _family(self) -> list[psutil.Process]:
        if self._process.poll() is not None:
            return []
        try:
            first = psutil.Process(self._process.pid)
            return [first, *first.children(recursive=True)]
        except psutil.Error:
            return []

    def _check_memory(self) -> None:
        used = 0
        for member in self._family():
            with suppress(psutil.Error):
                used += member.memory_info().rss
        if used > MEMORY_MAX:
            raise NoLine(f"uses more than {MEMORY_MAX // 2**20:,} MiB; `new` must free the replica that it replaces")

    def _is_computing(self) -> bool:
        before, self._processor_s = self._processor_s, 0.0
        for member in self._family():
            with suppress(psutil.Error):
                times = member.cpu_times()
                self._processor_s += times.user + times.system + times.children_user + times.children_system
        return abs(self._processor_s - before) >= BUSY_S


def _why_not_started(error: OSError, program: str, cwd: Path) -> str:
    if not cwd.is_dir():
        return f"cannot start: there is no folder {cwd}"
    if not isinstance(error, FileNotFoundError):
        return f"cannot start: {cwd / program if '/' in program else program}: {error.strerror}"
    if "/" not in program:
        hint = f"; for the file in {cwd}, write ./{program}" if (cwd / program).is_file() else ""
        return f"cannot start: {program} is not on PATH{hint}"
    if (cwd / program).exists():
        return f"cannot start: the interpreter that {cwd / program} names is missing"
    return f"cannot start: there is no file {cwd / program}"
