"""Starts the processes of a run, watches them, and makes sure that they end.

The environment of each process has a mark that names its harness (OWNER).  If a harness is killed, `leftovers` finds
its processes by this mark.

A process id is valid only in one PID namespace and one boot.  So a mark is "pid:start time:boot:namespace", with the
boot's id (proc(5), /proc/sys/kernel/random/boot_id) and the number of the PID namespace (namespaces(7)).  Harnesses in
several containers or on several machines may share one Docker engine or one /tmp.  Their objects may be in use, even if
no process here has the id in the mark.
"""

from __future__ import annotations

import itertools
import os
import signal
import subprocess
import time
from collections import Counter
from collections.abc import Container, Iterator, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Literal

import psutil

from harness.support.errors import HostError, NotReady
from harness.support.last_words import OUTPUT_MAX, last_words

OWNER = "KNHK_HARNESS_OWNER"
STARTED_FIELD = 19  # of /proc/PID/stat, counted after the command: the start time in clock ticks
PROCESS = "KNHK_HARNESS_PROCESS"
PROC = Path("/proc/self/stat")
KILL_WAIT_S = 5.0
LOG_BYTES_MAX = 20_000_000
LOG_BYTES_TOLD, LOG_LINES_TOLD = 2000, 8

Whereabouts = Literal["alive", "gone", "elsewhere"]
"""Whether a harness still runs.

"elsewhere" stands for another PID namespace, machine or boot, which cannot be seen from here.
"""

_numbers = itertools.count()


def missing_for_all() -> str | None:
    """Return one line if no campaign can run on processes of this machine, else None."""
    return None if PROC.exists() else f"it needs Linux: there is no {PROC}"


def marks() -> dict[str, str]:
    """Return the variables for the environment of a process, by which `clean` finds it."""
    return {OWNER: owner_mark()} if Path("/proc/self").exists() else {}


def owner_mark() -> str:
    """Return the mark of this process, "pid:start time:boot:namespace".

    Everything that a harness makes carries the mark of the harness, so `clean` can find what a killed harness left.
    """
    pid = os.getpid()
    if psutil.LINUX:
        pid = int(Path("/proc/self").readlink().name)  # the id in /proc, where other harnesses look
    return f"{pid}:{started_at(pid)}:{here()}"


@cache
def here() -> str:
    """Return the boot and the PID namespace of this process, "boot:namespace".  A process id is valid only there."""
    if not psutil.LINUX:  # such a harness runs containers.  Its start time is a date, so the boot does not matter
        return f"{os.uname().nodename}:0"
    boot = Path("/proc/sys/kernel/random/boot_id").read_text().strip().replace("-", "")
    namespace = str(Path("/proc/self/ns/pid").readlink()).partition("[")[2].rstrip("]")
    return f"{boot}:{namespace}"


def started_at(pid: int) -> str | None:
    """Return when process `pid` was started, in the kernel's ticks; None if it has ended.

    psutil gives this time on the wall clock, which may be set while the process lives.  So it serves only on
    other systems than Linux.
    """
    if not psutil.LINUX:
        try:
            return str(int(psutil.Process(pid).create_time()))
        except psutil.Error:
            return None
    fields = _stat(pid)
    return None if fields is None or fields[0] == "Z" else fields[STARTED_FIELD]


def state_of(pid: int) -> str | None:
    """Return the kernel's letter for the state of `pid`: R, S, D, T (stopped), Z, ...; None if there is no such
    process.
    """
    fields = _stat(pid)
    return None if fields is None else fields[0]


def owner_of(mark: str) -> Whereabouts:
    """Return whether the harness that made `mark` still runs.  "elsewhere" means that this cannot be known here."""
    pid, _, rest = mark.partition(":")
    started, _, place = rest.partition(":")
    if not pid.isdecimal() or place != here():
        return "elsewhere"
    return "alive" if started_at(int(pid)) == started else "gone"


def stands_still(pid: int) -> bool:
    """Return whether `pid` is stopped, or will be stopped before it runs another instruction.

    A process that sleeps in the kernel stops only when it wakes up.  An example is a parent that waits for a child it
    has just forked, if the child was stopped before its exec.
    """
    state = state_of(pid)
    if state != "D":
        return state in ("T", "t")
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return False
    pending = [int(line.split()[1], 16) for line in status.splitlines() if line.startswith(("SigPnd:", "ShdPnd:"))]
    return any(mask & (1 << (signal.SIGSTOP - 1)) for mask in pending)


def _stat(pid: int) -> list[str] | None:
    try:
        text = Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return None
    return text.rpartition(")")[2].split()


def resident_bytes(sessions: Container[int] | None = None) -> dict[int, int]:
    """Return how many bytes the processes of these sessions, or of all, have in memory, by the session's id."""
    found: Counter[int] = Counter()
    for pid in psutil.pids():
        with suppress(psutil.Error, OSError):
            session = os.getsid(pid)
            if sessions is not None and session not in sessions:
                continue
            if resident := psutil.Process(pid).memory_info().rss:  # 0 if it is ending, or a kernel thread
                found[session] += resident
    return found


class Process:
    """A child process and all processes that it starts.  Their output goes to `log`, unless `stdout` takes it.

    The command may be a wrapper (a shell script, `go run`, `npm`), and the node one of its children.  So signals go to
    every process that has the child's mark in its environment.  Only the SIGTERM of `terminate` goes to the child
    alone.  The child has its own session, so that a Ctrl-C at the terminal reaches only the harness.
    """

    def __init__(
        self,
        command: Sequence[str],
        *,
        log: Path,
        directory: Path,
        environment: dict[str, str] | None = None,
        descriptors: Sequence[int] = (),
        stdin: int = subprocess.DEVNULL,
        stdout: int | None = None,
    ) -> None:
        self.log = log
        self._begin_output()
        self._mark = f"{PROCESS}={os.getpid()}-{next(_numbers)}"
        name, _, value = self._mark.partition("=")
        with log.open("ab") as output:
            self._child = subprocess.Popen(
                command,
                stdin=stdin,
                stdout=output if stdout is None else stdout,
                stderr=output,
                cwd=directory,
                env={**os.environ, **(environment or {}), OWNER: owner_mark(), name: value},
                pass_fds=descriptors,
                start_new_session=True,
            )
        self.pid = self._child.pid

    def exit_code(self) -> int | None:
        """Return the child's exit code: None while it runs, negative for a signal."""
        return self._child.poll()

    def wait(self) -> int:
        """Block until the child has ended, and return its exit code."""
        self._child.wait()
        return self.exit_code() or 0

    def members(self) -> list[int]:
        """Return the ids of the child and of all processes that it has started, if they are alive."""
        alive = [self.pid] if self._child.poll() is None else []
        return alive + [pid for pid in marked(self._mark) if pid != self.pid]

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to the child and to all processes that it has started."""
        for pid in self.members():
            with suppress(ProcessLookupError):
                os.kill(pid, number)

    def kill(self) -> None:
        """Send SIGKILL to the child and to all processes that it has started, until all have ended.

        Raises HostError if one does not end.
        """
        if self._child.poll() is None:  # at once: the search for members is slow, and the node would work on unobserved
            with suppress(ProcessLookupError):
                os.kill(-self.pid, signal.SIGKILL)
            with suppress(subprocess.TimeoutExpired):
                self._child.wait(KILL_WAIT_S)
        until = time.monotonic() + KILL_WAIT_S
        while self.members():
            if time.monotonic() > until:
                raise HostError(f"process {self.pid} or what it has started is not gone after SIGKILL")
            self.signal(signal.SIGKILL)
            with suppress(subprocess.TimeoutExpired):
                self._child.wait(0.01)

    def stopped(self) -> bool:
        """Return whether the child and all processes that it has started stand still; False if none is alive."""
        members = self.members()
        return bool(members) and all(stands_still(pid) for pid in members)

    def terminate(self, wait_s: float) -> int:
        """Ask the child to end by SIGTERM, and wait for at most `wait_s`.

        Then kill what still runs: the child, and the processes that it has started.  Return the child's exit code.
        """
        self.signal(signal.SIGCONT)
        if self._child.poll() is None:
            self._child.terminate()
        with suppress(subprocess.TimeoutExpired):
            self._child.wait(wait_s)
        self.kill()
        return self._child.wait(KILL_WAIT_S)

    def trim_log(self) -> None:
        """Empty the log if it has grown too long.  The child appends to it, so it can still write."""
        with suppress(OSError):
            if self.log.stat().st_size > LOG_BYTES_MAX:
                os.truncate(self.log, 0)
                self._output_begins = 0

    def last_words(self) -> str:
        """Return the line of the log that says why the child has ended, for error messages."""
        return last_words(self._output(OUTPUT_MAX)) or "it said nothing"

    def log_tail(self) -> list[str]:
        return self._output(LOG_BYTES_TOLD).strip().splitlines()[-LOG_LINES_TOLD:]

    def failed_start(self, name: str, code: int) -> NotReady:
        """Return the error for a child that has ended before it was ready."""
        return NotReady(f"{name} ended while starting (exit {code}): {self.last_words()}", self.log_tail())

    def _begin_output(self) -> None:
        """Call this before a start.  The log has the output of earlier starts, too."""
        try:
            self._output_begins = self.log.stat().st_size
        except OSError:
            self._output_begins = 0

    def _output(self, bytes_max: int) -> str:
        """Return the end of what the last start has written to the log."""
        try:
            with self.log.open("rb") as file:
                file.seek(max(self._output_begins, self.log.stat().st_size - bytes_max))
                return file.read(bytes_max).decode(errors="replace")
        except OSError:
            return ""


def marked(mark: str) -> list[int]:
    """Return the ids of the living processes that have this entry ("NAME=value") in their environment."""
    name, _, value = mark.partition("=")
    return [pid for pid, found in with_variable(name) if found == value]


def with_variable(name: str) -> Iterator[tuple[int, str]]:
    """Yield (id, value) of each living process that has this variable in its environment."""
    for pid in psutil.pids():
        with suppress(psutil.Error, OSError):  # it has ended, or belongs to another user
            process = psutil.Process(pid)
            if (value := process.environ().get(name)) is not None and process.status() != psutil.STATUS_ZOMBIE:
                yield pid, value


def stop_or_continue(process: Process, number: signal.Signals, *, wait_s: float) -> bool:
    """Stop or continue a process and all that it has started.  Return whether this took at most `wait_s`.

    `number` is SIGSTOP or SIGCONT.  After SIGCONT, it is enough that one of the processes no longer stands still.  This
    function blocks, so call it in a thread.
    """
    until = time.monotonic() + wait_s
    while True:
        process.signal(number)
        if process.stopped() == (number == signal.SIGSTOP):
            return True
        if time.monotonic() > until or not process.members():
            return False
        time.sleep(0.002)
