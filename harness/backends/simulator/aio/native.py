"""Keeps native code off the real network, and notices when it tries.

A library such as pyzmq or grpcio asks the kernel for its sockets, and gives them the nodes' addresses.  Real hosts may
have these addresses.  So the process moves into an empty network namespace, or else a seccomp filter stops `socket`.
"""

from __future__ import annotations

import asyncio
import ctypes
import errno
import fcntl
import mmap
import os
import posix
import signal
import socket
import struct
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any, NoReturn

from harness.backends.processors import PROCESSOR, PROCESSORS
from harness.backends.simulator.aio import fence
from harness.backends.simulator.aio.after_import import after_import
from harness.support.system import local_backend

NEWUSER, NEWNET = 0x10000000, 0x40000000
CAPABILITY_VERSION = 0x20080522
PARENT_DEATH_SIGNAL, NO_NEW_PRIVS = 1, 38
SET_FILTER, NEW_LISTENER, RECEIVE, SEND = 1, 8, 0xC0502100, 0xC0182101
ALLOW, NOTIFY, FAIL = 0x7FFF0000, 0x7FC00000, 0x00050000 | errno.EACCES
AF_PACKET = 17
LINE = "native code opens a real socket{}, which the simulator cannot control; native sockets need " + local_backend()
THREAD_LINE = f"a native thread wakes the program, which the simulator cannot control; {local_backend()} can run it"

_libc = ctypes.CDLL(None)
_getsockname = _libc.getsockname
_isolated = False
_denied = memoryview(mmap.mmap(-1, 8)).cast("Q")  # shared with the process that answers for seccomp
_attempts_before = 0


def install() -> None:
    """Call this before the process has a second thread, and before it imports the program.  It cannot be undone."""
    global _isolated
    if sys.platform == "linux":
        header = (ctypes.c_uint32 * 2)(CAPABILITY_VERSION, 0)
        capabilities = (ctypes.c_uint32 * 6)()  # effective, permitted and inheritable: the low words, then the high
        _libc.capget(header, capabilities)
        effective = capabilities[0] | capabilities[3]  # in a user namespace, they would not cover others' files
        _isolated = _libc.unshare(NEWNET) == 0 or (not effective and _unshare_as_user())
        if _isolated:
            _let_bind_succeed()
            _libc.capset(header, capabilities)  # a user namespace gives all, so a read-only file would be writable
        else:
            _deny_sockets()
    after_import("uvloop", _use_asyncio)


def begin() -> None:
    """Call this in the process of a run.  Earlier runs have used the same namespace."""
    global _attempts_before
    _attempts_before = _attempts()


def refusal() -> str:
    """Return the line that ends the run if native code has used a socket or has woken the program, or else ""."""
    with suppress(OSError):
        for descriptor in map(int, posix.listdir("/dev/fd")):
            if descriptor > 2 and (address := _address_of(descriptor)):
                return LINE.format(f" ({address})")
    if _attempts() > _attempts_before:
        return LINE.format("")
    if fence.woken_natively:
        return THREAD_LINE
    return ""


def _address_of(descriptor: int) -> str:
    """Return "" for a file, and for a Unix socket without a name, such as the harness's own."""
    name = ctypes.create_string_buffer(128)
    size = ctypes.c_uint(128)
    if _getsockname(descriptor, name, ctypes.byref(size)):
        return ""
    raw = name.raw
    family = struct.unpack_from("H", raw)[0] if sys.platform == "linux" else raw[1]
    if family == socket.AF_UNIX:
        path = raw[2:].strip(b"\0")
        return repr(os.fsdecode(path)) if path else ""
    if family not in (socket.AF_INET, socket.AF_INET6):
        return ""
    port = int.from_bytes(raw[2:4])
    return f"port {port}" if port else "without a port"


def _attempts() -> int:
    """Count the denied sockets, or the connections and datagrams without a route.  Their sockets may be closed."""
    if not _isolated:
        return _denied[0]
    return _ipv4_without_route() + _ipv6_without_route()


def _ipv4_without_route() -> int:
    """The file begins with a line of names, and a line of their values."""
    lines = _read("/proc/self/net/snmp").splitlines()
    if len(lines) < 2:
        return 0
    counters = dict(zip(lines[0].split(), lines[1].split(), strict=False))
    return int(counters.get(b"OutNoRoutes", 0))


def _ipv6_without_route() -> int:
    """Each line of the file has a name and its value."""
    _, _, after_name = _read("/proc/self/net/snmp6").partition(b"Ip6OutNoRoutes")
    words = after_name.split(maxsplit=1)
    return int(words[0]) if words else 0


def _read(path: str) -> bytes:
    try:
        descriptor = posix.open(path, os.O_RDONLY)
    except OSError:
        return b""
    try:
        return posix.read(descriptor, 4096)
    finally:
        posix.close(descriptor)


def _unshare_as_user() -> bool:
    child = os.fork()  # a security module may allow the namespace and then deny its maps, and there is no way back
    if not child:
        posix._exit(not _enter_user_namespace())
    return os.waitpid(child, 0)[1] == 0 and _enter_user_namespace()


def _enter_user_namespace() -> bool:
    uid, gid = os.geteuid(), os.getegid()
    if _libc.unshare(NEWUSER | NEWNET):
        return False
    try:
        for name, text in (("setgroups", "deny"), ("uid_map", f"{uid} {uid} 1"), ("gid_map", f"{gid} {gid} 1")):
            Path("/proc/self", name).write_text(text)
    except OSError:
        return False
    return True


def _let_bind_succeed() -> None:
    """The socket then stays open, where `refusal` finds it."""
    for version in ("ipv4", "ipv6"):
        with suppress(OSError):
            Path(f"/proc/sys/net/{version}/ip_nonlocal_bind").write_text("1")


def _deny_sockets() -> None:
    """Another process answers and counts the calls.  A signal would kill, because native threads block signals."""
    if os.uname().machine not in PROCESSORS:
        return
    _libc.prctl(NO_NEW_PRIVS, *map(ctypes.c_ulong, (1, 0, 0, 0)))
    listener = _filter_sockets(NOTIFY, NEW_LISTENER)
    parent = os.getpid()
    if listener < 0:  # before Linux 5.0, or below another listener
        _filter_sockets(FAIL, 0)
    elif os.fork():
        os.close(listener)
    else:
        _answer(listener, parent)


def _filter_sockets(action: int, flags: int) -> int:
    socket_call, seccomp = PROCESSOR.calls["socket"], PROCESSOR.calls["seccomp"]
    load, jump_if_equal, answer = 0x20, 0x15, 0x06
    program = (  # the operation, how many to skip if true and if false, and the operand
        (load, 0, 0, 4),
        (jump_if_equal, 0, 6, PROCESSOR.audit_arch),
        (load, 0, 0, 0),
        (jump_if_equal, 0, 4, socket_call),
        (load, 0, 0, 16),  # the first argument
        (jump_if_equal, 3, 0, socket.AF_INET),
        (jump_if_equal, 2, 0, socket.AF_INET6),
        (jump_if_equal, 1, 0, AF_PACKET),
        (answer, 0, 0, ALLOW),
        (answer, 0, 0, action),
    )
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *instruction) for instruction in program))
    described = struct.pack("HP", len(program), ctypes.addressof(code))
    return int(_libc.syscall(*map(ctypes.c_long, (seccomp, SET_FILTER, flags)), described))


def _answer(listener: int, parent: int) -> NoReturn:
    try:
        _libc.prctl(PARENT_DEATH_SIGNAL, ctypes.c_ulong(signal.SIGKILL))
        while os.getppid() == parent:
            with suppress(FileNotFoundError, InterruptedError):  # the caller has got a signal meanwhile
                call = fcntl.ioctl(listener, RECEIVE, bytes(80))
                _denied[0] += 1
                call_id = call[:8]
                fcntl.ioctl(listener, SEND, call_id + struct.pack("qiI", 0, -errno.EACCES, 0))
    finally:
        posix._exit(0)


def _use_asyncio(uvloop: Any) -> None:
    """uvloop has native sockets and timers.  It stands in for asyncio's loop, so the program can do without it."""

    class Loop:
        def __new__(cls) -> Any:
            return asyncio.new_event_loop()

    uvloop.Loop = Loop
    uvloop.new_event_loop = lambda: Loop()
    uvloop.run = lambda main, **options: asyncio.run(main, **options)
    uvloop.install = uvloop.EventLoopPolicy = lambda: None  # as a policy, None is the default one
