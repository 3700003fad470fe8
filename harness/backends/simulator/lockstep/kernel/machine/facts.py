"""What a server asks about its machine and itself: names, and figures of memory and processor time.

Servers put such figures into their answers, as Redis does in INFO.  Real ones differ in each run, and so would the
lengths of those answers.  So a program that opens such a file of /proc or /sys gets a copy with fixed figures.
"""

from __future__ import annotations

import errno
import os
import re
from collections.abc import Mapping
from pathlib import Path
from uuid import UUID

from harness.backends.processors import PAGE_BYTES, PROCESSOR
from harness.backends.simulator.lockstep.kernel import isolation
from harness.backends.simulator.lockstep.kernel.abi import Call, file_in_memory
from harness.backends.simulator.lockstep.kernel.calls import Handler
from harness.backends.simulator.lockstep.kernel.calls.facts import MEMORY_BYTES, PROCESSORS, tell_names
from harness.backends.simulator.lockstep.kernel.machine.file_identities import DISK_MINOR
from harness.backends.simulator.lockstep.kernel.machine.kernel_settings import KERNEL_SETTINGS
from harness.backends.simulator.lockstep.kernel.machine.socket_lists import socket_list
from harness.backends.simulator.lockstep.kernel.machine.socket_pairs import Pairs
from harness.backends.simulator.lockstep.kernel.process import Process, Thread
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from harness.backends.simulator.lockstep.kernel.tree import Tree

PATH_BYTES_MAX = 64
RESIDENT_PAGES = 8192
_MEMORY_KIB = MEMORY_BYTES >> 10
_IDLE = "0 0 0 0 0 0 0 0 0 0"
MOUNTS = f"/dev/root / ext4 rw 0 0\ntmpfs {isolation.DIRECTORY} tmpfs rw 0 0\n"
MOUNT_INFO = f"1 1 0:1 / / rw - ext4 /dev/root rw\n2 1 0:{DISK_MINOR} / {isolation.DIRECTORY} rw - tmpfs tmpfs rw\n"
IO_COUNTS = ("rchar", "wchar", "syscr", "syscw", "read_bytes", "write_bytes", "cancelled_write_bytes")
OF_THE_MACHINE = {
    **KERNEL_SETTINGS,
    "/proc/loadavg": "0.00 0.00 0.00 1/1 1\n",
    "/proc/cpuinfo": PROCESSOR.cpu_info,
    **{f"/sys/devices/system/cpu/{name}": f"0-{PROCESSORS - 1}\n" for name in ("online", "possible", "present")},
    # Few kernels have this file.  Without it, Abseil, which gRPC uses, measures the real cycle counter against virtual
    # sleeps until two measurements agree.  The number of those sleeps would differ between runs.
    "/sys/devices/system/cpu/cpu0/tsc_freq_khz": "2000000\n",
    "/proc/sys/kernel/random/boot_id": f"{UUID(int=0)}\n",
    "/proc/mounts": MOUNTS,
    "/proc/diskstats": "",
    "/proc/vmstat": "",
    "/proc/uptime": "86400.00 86400.00\n",
    "/proc/stat": f"cpu  {_IDLE}\n" + "".join(f"cpu{number} {_IDLE}\n" for number in range(PROCESSORS)) + "btime 0\n",
    "/proc/meminfo": "".join(
        f"{name}: {kib} kB\n"
        for names, kib in (
            (("MemTotal",), _MEMORY_KIB),
            (("MemFree", "MemAvailable"), _MEMORY_KIB // 2),
            (("Buffers", "Cached", "Active", "Inactive", "SwapTotal", "SwapFree", "Shmem"), 0),
        )
        for name in names
    ),
}
OF_EACH_PROCESS = {
    "statm": f"{RESIDENT_PAGES} {RESIDENT_PAGES} 0 0 0 0 0\n",
    "smaps": PROCESSOR.smaps,
    "smaps_rollup": "",
    "schedstat": "0 0 0\n",
    "io": "".join(f"{name}: 0\n" for name in IO_COUNTS),
    # Runtimes read these to find their limits.  They change with each shell, and with each container on the machine.
    "cgroup": "0::/\n",
    "mounts": MOUNTS,
    "mountinfo": MOUNT_INFO,
}
OF_A_PROCESS = re.compile(r"/proc/(self|\d+)((?:/task/\d+)?)/(\w+)")
OF_THE_NETWORK = re.compile(r"/proc/(?:self/|\d+/)?net/(\w+)")
NEW_UUID = "/proc/sys/kernel/random/uuid"
MISSING = ("/sys/fs/cgroup/", "/proc/pressure/", "/proc/config.gz", "/sys/kernel/mm/transparent_hugepage/hugepages-")
STAT_FIGURES = dict.fromkeys((*range(10, 18), 22, 39, 42), 0) | {23: RESIDENT_PAGES * PAGE_BYTES, 24: RESIDENT_PAGES}
"""By the numbers in proc(5): page faults, processor times, the start time, the last processor, delays, and sizes."""
FIRST_AFTER_NAME = 3
REAL_STATUS = """Name Umask State Tgid Pid PPid TracerPid Uid Gid Groups NStgid NSpid NSpgid NSsid Threads SigPnd ShdPnd
    SigBlk SigIgn SigCgt CapInh CapPrm CapEff CapBnd CapAmb NoNewPrivs Seccomp"""
"""The other lines of a process's status differ between runs or kernels.  They are fixed, or left out."""
MEMORY_STATUS = "VmPeak VmSize VmLck VmPin VmHWM VmRSS RssAnon RssFile RssShmem VmData VmStk VmExe VmLib VmPTE VmSwap"
FIXED_STATUS = {
    **dict.fromkeys(MEMORY_STATUS.split(), "0 kB"),
    **dict.fromkeys(("Ngid", "Mems_allowed_list", "voluntary_ctxt_switches", "nonvoluntary_ctxt_switches"), "0"),
    "FDSize": "256",
    "SigQ": "0/65536",
    "Cpus_allowed": f"{(1 << PROCESSORS) - 1:x}",
    "Cpus_allowed_list": f"0-{PROCESSORS - 1}",
    "Mems_allowed": "00000001",
}


def name_hosts(directory: Path, addresses: Mapping[str, str]) -> None:
    """Let all programs of the run resolve these names.  The file that has them is made in `directory`."""
    hosts = directory / "hosts"
    hosts.write_text("".join(f"{ip} {name}\n" for name, ip in {"localhost": "127.0.0.1", **addresses}.items()))
    isolation.cover(Path("/etc/hosts"), hosts)


class Facts:
    def __init__(self, host_name: str, pairs: Pairs) -> None:
        self._host_name = host_name
        self._pairs = pairs
        self.calls: dict[int, Handler] = {Call.UNAME: self._uname, Call.OPEN: self._open, Call.OPENAT: self._open}

    def _uname(self, tree: Tree, thread: Thread) -> int:
        return tell_names(thread, self._host_name)

    def _open(self, tree: Tree, thread: Thread) -> int:
        thread.yields = 0  # Erlang yields before each file that it opens, and does not wait for anything then
        path_at, flags = thread.arguments[1:3] if thread.number == Call.OPENAT else thread.arguments[:2]
        start = thread.process.memory.read(path_at, min(PATH_BYTES_MAX, PAGE_BYTES - path_at % PAGE_BYTES))
        if not start.startswith((b"/proc/", b"/sys/")) or flags & os.O_ACCMODE != os.O_RDONLY:
            return KERNEL
        path = start.partition(b"\0")[0].decode(errors="replace")
        if path.startswith(MISSING):
            return -errno.ENOENT
        if path == NEW_UUID:
            content: str | None = f"{UUID(int=tree.random.getrandbits(128), version=4)}\n"
        elif of_network := OF_THE_NETWORK.fullmatch(path):
            content = socket_list(of_network[1], self._pairs)
        else:
            content = _fixed_content(path, thread.process)
        if content is None:
            return KERNEL
        copy = file_in_memory()
        try:
            os.pwrite(copy, content.encode(), 0)
            return tree.give_descriptor(thread, copy, close_on_exec=bool(flags & os.O_CLOEXEC))
        finally:
            os.close(copy)


def _line_of_status(real: str) -> str:
    name = real.partition(":")[0]
    if name in FIXED_STATUS:
        return f"{name}:\t{FIXED_STATUS[name]}\n"
    return f"{real}\n" if name in REAL_STATUS.split() else ""


def _fixed_content(path: str, caller: Process) -> str | None:
    found = OF_A_PROCESS.fullmatch(path)
    if found is None:
        return OF_THE_MACHINE.get(path)
    process, task, name = found.groups()
    if name not in ("stat", "status"):
        return OF_EACH_PROCESS.get(name)
    root = caller.container.root.path if caller.container else ""
    pid = caller.own_pid if process == "self" else process
    try:
        real = Path(f"{root}/proc/{pid}{task}/{name}").read_text(errors="replace")
    except OSError:
        return None
    if name == "status":
        return "".join(map(_line_of_status, real.split("\n")))
    head, _, rest = real.rpartition(") ")
    fields = (str(STAT_FIGURES.get(number, field)) for number, field in enumerate(rest.split(), FIRST_AFTER_NAME))
    return f"{head}) {' '.join(fields)}\n"
