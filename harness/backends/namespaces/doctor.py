"""Finds out whether this user can give a node its own network and mounts here, by making both."""

from __future__ import annotations

import subprocess
import sys
from contextlib import suppress
from functools import cache
from pathlib import Path

from harness.backends.kind import Finding
from harness.support.container_limits import container_remedy, limit_on_mounts, limit_on_namespaces
from harness.support.places import ROOT
from harness.support.system import USE_LINUX

WHAT = "namespaces"
NO_MOUNTS = 3
TRY = f"""
import ctypes, os, sys
from faults.switch import address, ports

print(ports.isolate())
ports.Port("port", address(0), mtu=1500)

CLONE_NEWNS, MS_REC, MS_SLAVE = 0x20000, 0x4000, 0x80000
libc = ctypes.CDLL(None, use_errno=True)
if libc.unshare(CLONE_NEWNS) or libc.mount(b"none", b"/", None, MS_REC | MS_SLAVE, None):
    print("a node cannot have its own mounts:", os.strerror(ctypes.get_errno()), file=sys.stderr)
    sys.exit({NO_MOUNTS})
"""
SWITCHES = (
    ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
    ("kernel.unprivileged_userns_clone", "0", "1"),
    ("user.max_user_namespaces", "0", "10000"),
)
"""The settings that forbid user namespaces: name, forbidding value, allowing value."""


@cache
def namespaces() -> Finding:
    if sys.platform != "linux":
        return Finding(False, WHAT, "only Linux has them", USE_LINUX)
    from faults.switch.ports import find_tool

    if find_tool("ip") is None:
        return Finding(False, WHAT, "the program ip is missing", "install iproute2")
    done = subprocess.run([sys.executable, "-c", TRY], cwd=ROOT, capture_output=True, text=True, timeout=60)
    if done.returncode:
        limit = limit_on_mounts() if done.returncode == NO_MOUNTS else limit_on_namespaces()
        if limit:
            return Finding(False, WHAT, limit, container_remedy())
        return Finding(False, WHAT, done.stderr.strip().rpartition("\n")[2], remedy())
    return Finding(True, WHAT, "without root, in a user namespace" if "True" in done.stdout else "as root")


def nftables() -> Finding:
    from harness.backends.namespaces.lost_replies import why_no_lost_replies

    if problem := why_no_lost_replies():
        return Finding(False, "nftables", problem, "the kernel also needs the rules reject, limit and numgen")
    return Finding(True, "nftables", "its rules work, for lost replies and toxics")


def remedy(settings: Path = Path("/proc/sys")) -> str:
    """The root of a container also needs a user namespace, and only the host can allow that or load a module."""
    for name, forbids, allows in SWITCHES:
        with suppress(OSError):
            if (settings / name.replace(".", "/")).read_text().strip() == forbids:
                return f"on the host, run as root or allow user namespaces: sudo sysctl {name}={allows}"
    return "on the host, load the kernel module veth, and run as root or allow user namespaces"
