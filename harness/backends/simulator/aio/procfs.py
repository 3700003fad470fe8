"""The files of a node's process in /proc, which psutil and the exporters of metrics read.

Real sizes and times differ between two runs of a seed, and a program may send them or act on them.  So the files with
such figures are made up: a process has a fixed size, and has used no processor time.  They are written to a directory
of the run, and each call that names one gets that path.  The other files are those of the run's real process.

/etc/resolv.conf is made up in the same way, so that a resolver that is written in Python asks ours.
"""

from __future__ import annotations

import builtins
import io
import os
import posix
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from harness.backends.dns.settings import RESOLV_CONF, RESOLV_CONF_TEXT
from harness.backends.simulator.aio import processes
from harness.backends.simulator.aio.node import AsyncioNode
from harness.backends.simulator.aio.patching import outside, patch
from harness.backends.simulator.aio.thread_calls import PROCESSORS

RESIDENT_KIB, VIRTUAL_KIB = 64 << 10, 256 << 10
PAGE_KIB = os.sysconf("SC_PAGE_SIZE") // 1024
TICK_NS = 10**9 // os.sysconf("SC_CLK_TCK")
NOWHERE = "/proc/0"
"""No process has this directory."""
_RESOLV_CONF_SPELLINGS = (str(RESOLV_CONF), RESOLV_CONF)


def _thread_ids(life: AsyncioNode, pid: int) -> list[int]:
    return [pid, *life.threads.started]


def _parent_of(pid: int) -> int:
    return 0 if pid == processes.PARENT_PID else processes.PARENT_PID


def _stat(life: AsyncioNode, pid: int) -> str:
    """The keys are the numbers of the fields in proc_pid_stat(5)."""
    fields = {
        **dict.fromkeys((1, 5, 6), pid),
        2: "(python)",
        3: "R",
        4: _parent_of(pid),
        18: 20,  # the priority
        20: len(_thread_ids(life, pid)),
        22: (life.uptime_ns + life.started_at) // TICK_NS,
        23: VIRTUAL_KIB * 1024,
        24: RESIDENT_KIB // PAGE_KIB,
    }
    return " ".join(str(fields.get(number, 0)) for number in range(1, 53)) + "\n"


def _lines(fields: dict[str, object]) -> str:
    return "".join(f"{name}:\t{value}\n" for name, value in fields.items())


def _status(life: AsyncioNode, pid: int) -> str:
    return _lines(
        {
            "Name": "python",
            "State": "R (running)",
            **dict.fromkeys(("Tgid", "Pid"), pid),
            "PPid": _parent_of(pid),
            "Uid": "\t".join([str(os.getuid())] * 4),
            "Gid": "\t".join([str(os.getgid())] * 4),
            **dict.fromkeys(("VmPeak", "VmSize"), f"{VIRTUAL_KIB} kB"),
            **dict.fromkeys(("VmHWM", "VmRSS"), f"{RESIDENT_KIB} kB"),
            "VmSwap": "0 kB",
            "Threads": len(_thread_ids(life, pid)),
            **dict.fromkeys(("voluntary_ctxt_switches", "nonvoluntary_ctxt_switches"), 0),
        }
    )


def _io(_life: AsyncioNode, _pid: int) -> str:
    names = ("rchar", "wchar", "syscr", "syscw", "read_bytes", "write_bytes", "cancelled_write_bytes")
    return "".join(f"{name}: 0\n" for name in names)


def _statm(_life: AsyncioNode, _pid: int) -> str:
    return f"{VIRTUAL_KIB // PAGE_KIB} {RESIDENT_KIB // PAGE_KIB} 0 0 0 0 0\n"


def _smaps_rollup(_life: AsyncioNode, _pid: int) -> str:
    sizes = "".join(f"{name}: {RESIDENT_KIB} kB\n" for name in ("Rss", "Pss", "Private_Dirty"))
    return f"00000000-{VIRTUAL_KIB * 1024:x} ---p 00000000 00:00 0 [rollup]\n{sizes}Swap: 0 kB\n"


def _machine_stat(node: AsyncioNode) -> str:
    """The processors are idle.  A process's start is given from `btime`, the time of the boot."""
    uptime_ns = node.uptime_ns + node.now
    idle = uptime_ns // TICK_NS
    lines = [f"cpu  0 0 0 {idle * PROCESSORS} 0 0 0 0 0 0"]
    lines += [f"cpu{number} 0 0 0 {idle} 0 0 0 0 0 0" for number in range(PROCESSORS)]
    lines += ["intr 0", "ctxt 0", f"btime {(node.wall() - uptime_ns) // 10**9}", "softirq 0"]
    return "\n".join(lines) + "\n"


def _uptime(node: AsyncioNode) -> str:
    seconds = (node.uptime_ns + node.now) / 1e9
    return f"{seconds:.2f} {seconds * PROCESSORS:.2f}\n"


_OF_PROCESS = {"stat": _stat, "statm": _statm, "status": _status, "io": _io, "smaps_rollup": _smaps_rollup}
_OF_MACHINE = {"stat": _machine_stat, "uptime": _uptime}


def _file_with(node: AsyncioNode, text: str) -> str:
    """Return the path of a new file.  A reader that has the earlier one open keeps its content."""
    path = node.host.disk.root.with_name("proc-file")
    outside(path.unlink, missing_ok=True)
    outside(path.write_text, text)
    return str(path)


def _process(node: AsyncioNode, name: str) -> tuple[AsyncioNode | None, int]:
    pid = int(name) if name.isdecimal() else processes.pid_of(node)
    return processes.life_of(node, pid), pid


def _parts(path: Any) -> tuple[str, ...] | None:
    """Return the names below /proc, or None for any other path."""
    if isinstance(path, str | bytes | os.PathLike) and (name := os.fsdecode(path)).startswith("/proc"):
        parts = Path(name).parts
        if parts[1] == "proc":
            return parts[2:]
    return None


def _real_path(node: AsyncioNode, parts: tuple[str, ...]) -> str:
    first, rest = parts[0], parts[1:]
    if first in _OF_MACHINE and not rest:
        return _file_with(node, _OF_MACHINE[first](node))
    if first != "self" and not first.isdecimal():
        return "/".join(("/proc", *parts))
    life, pid = _process(node, first)
    if life is None:
        return NOWHERE
    if len(rest) >= 2 and rest[0] == "task" and rest[1] in map(str, _thread_ids(life, pid)):
        rest = rest[2:]  # a thread has the files of its process
    if len(rest) == 1 and rest[0] in _OF_PROCESS:
        return _file_with(node, _OF_PROCESS[rest[0]](life, pid))
    real_process = "self" if first == "self" else str(posix.getpid())
    return "/".join(("/proc", real_process, *rest))


def _redirected(real: Callable[..., Any], keyword: str, node: AsyncioNode, *args: Any, **options: Any) -> Any:
    path = args[0] if args else options.get(keyword)
    if parts := _parts(path):
        real_path = _real_path(node, parts)
    elif path in _RESOLV_CONF_SPELLINGS:
        real_path = _file_with(node, RESOLV_CONF_TEXT)
    else:
        return real(*args, **options)
    options.pop(keyword, None)
    return real(os.fsencode(real_path) if isinstance(path, bytes) else real_path, *args[1:], **options)


def _listdir(real: Callable[..., Any], node: AsyncioNode, path: Any = None) -> list[Any]:
    """A machine has only the node's process and its parent."""
    names = _redirected(real, "path", node, path)
    parts = _parts(path)
    if parts == ():
        others = [name for name in map(os.fsdecode, names) if not name.isdecimal()]
        names = [str(processes.PARENT_PID), str(processes.pid_of(node)), *others]
    elif parts and parts[1:] == ("task",):
        life, pid = _process(node, parts[0])
        names = list(map(str, _thread_ids(life or node, pid)))
    else:
        return list(names)
    return list(map(os.fsencode, names)) if isinstance(path, bytes) else names


def install() -> None:
    """Call this after the file calls are patched."""
    if not Path("/proc/self/stat").exists():
        return
    for owner in (builtins, io):
        patch(owner, "open", partial(_redirected, owner.open, "file"))
    for name in ("open", "stat", "lstat", "access", "readlink", "scandir"):
        real = getattr(os, name)
        patch(os, name, partial(_redirected, real, "path"))
        for abilities in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks, os.supports_effective_ids):
            if real in abilities:
                abilities.add(getattr(os, name))
    patch(os, "listdir", partial(_listdir, os.listdir))
