"""Delays the sync calls of running processes by strace, which also works for programs without a C library.

strace traces only the given processes and their children.  The kernel ends the tracing when strace ends, however that
happens.  So nothing stays frozen or throttled after the harness, as it would with FIFREEZE or a cgroup.

To attach and to detach, strace stops each thread for a moment.  As after SIGSTOP and SIGCONT, Linux then ends some
waiting calls with EINTR, such as a `recv` with SO_RCVTIMEO.  No option of strace avoids that.
"""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path

from harness.backends.kind import Finding
from harness.backends.local.processes import Process
from harness.support.errors import HostError

CALLS = "fsync,fdatasync,msync,syncfs,?sync_file_range"
BEGUN = re.compile(rb"\w*sync\w*\(")
"""strace names a call when its delay begins.  A long delay may outlast the fault."""
WAIT_S = 5.0
DETACH_S = 0.3
"""strace may hang on a killed process.  After this time it is killed, too, and the kernel detaches it."""
WHAT, NOT_THERE = "strace", "not there"
PTRACE_SCOPE = Path("/proc/sys/kernel/yama/ptrace_scope")
"""With 1, which is Ubuntu's default, only root may trace a process that is not its descendant.  With 2, only root may
trace at all.  With 3 nobody may, and the value stays until a reboot."""


class SlowSyncs:
    """Delays each sync of the processes `pids` from now on.  Raises HostError.  `log` gets a line for each sync."""

    def __init__(self, pids: Sequence[int], delay_ms: float, log: Path) -> None:
        self.delay_ms = delay_ms
        options = [f"--trace={CALLS}", "--signal=none", f"--inject={CALLS}:delay_enter={round(delay_ms * 1000)}"]
        log.unlink(missing_ok=True)
        self._strace = Process(["strace", "-f", *options, *(f"-p{pid}" for pid in pids)], log=log, directory=Path("/"))
        until = time.monotonic() + WAIT_S
        while b" attached" not in log.read_bytes():
            if not self.runs() or time.monotonic() > until:
                self._strace.kill()
                raise HostError(f"strace does not attach: {self._strace.last_words()}")
            time.sleep(0.005)

    def runs(self) -> bool:
        """strace ends with the last of its processes."""
        return self._strace.exit_code() is None

    def stop(self) -> int:
        """Let all calls continue, and return how many were delayed."""
        self._strace.terminate(DETACH_S)
        return len(BEGUN.findall(self._strace.log.read_bytes()))


def why_no_slow_disk() -> str | None:
    found = strace()
    if found.ok:
        return None
    reason = f"a slow disk needs strace: {found.seen}"
    return reason if found.seen == NOT_THERE else f"{reason}; {found.remedy}"


@cache
def strace() -> Finding:
    """Find out whether strace can delay a sync here, by delaying one of a process that is not its child."""
    if shutil.which("strace") is None:
        return Finding(False, WHAT, NOT_THERE, "install the package strace for slow disks")
    program = "import os, sys; sys.stdin.read(); os.fsync(0)"  # a pipe refuses the call, after the delay
    with (
        tempfile.TemporaryDirectory() as directory,
        subprocess.Popen([sys.executable, "-ISc", program], stdin=subprocess.PIPE, stderr=subprocess.DEVNULL) as child,
    ):
        try:
            syncs = SlowSyncs([child.pid], 1, Path(directory, "log"))
        except HostError as error:
            return _cannot_attach(error)
        with suppress(subprocess.TimeoutExpired):
            child.communicate(timeout=WAIT_S)
        if not syncs.stop():
            return Finding(False, WHAT, "delays no call", "slow disks need a strace with delay injection")
    return Finding(True, WHAT, "delays syncs, for slow disks")


def ptrace_scope() -> str:
    try:
        return PTRACE_SCOPE.read_text().strip()
    except OSError:  # the kernel has no Yama
        return "0"


def _cannot_attach(error: HostError) -> Finding:
    scope = ptrace_scope()
    if scope == "0":
        return Finding(False, WHAT, str(error), "slow disks need the right to trace processes, as root has")
    seen = f"{error}; kernel.yama.ptrace_scope is {scope}"
    if scope == "3":
        return Finding(False, WHAT, seen, "for slow disks, boot with kernel.yama.ptrace_scope=0 in /etc/sysctl.d")
    return Finding(False, WHAT, seen, "for slow disks, run as root, or: sudo sysctl kernel.yama.ptrace_scope=0")
