"""Finds the tests of the installed CPython and Go that concern sockets, threads and time, and stay on loopback."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

DRIVER = Path(__file__).with_name("driver.py")
PYTHON_MODULES = {
    "sockets": ("test_socket",),
    "selectors": ("test_select", "test_poll", "test_epoll", "test_selectors"),
    "threads": ("test_thread", "test_threading"),
}
SOCKET_CLASSES = re.compile(
    r"""Basic(TCP|UDP|SocketPair)Test2? | (Sendmsg|Recvmsg|RecvmsgInto)(TCP|UDP|UDP6|UnixStream|SCMRightsStream)Test
    | Interrupted\w+Test | TCPCloserTest | NonBlockingTCPTests | \w*FileObjectClassTestCase | NetworkConnection\w+
    | (TCP|UDP)TimeoutTest | TestLinuxAbstractNamespace | TestUnixDomain | BufferIOTest | ContextManagersTest
    | InheritanceTest | NonblockConstantTest | SendfileUsing\w+ | CreateServer\w*Test | SendRecvFdsTests""",
    re.VERBOSE,
)
"""The other classes look up names, or use other families and protocols."""
GO_NET_FILES = (
    "conn", "file", "net", "packetconn", "protoconn", "rawconn", "sendfile", "server", "splice_linux",
    "tcpconn_keepalive", "tcpsock", "timeout", "udpsock", "unixsock", "writev",
)  # fmt: skip
MAY_LEAVE_LOOPBACK = re.compile("Resolve|LinkLocal|TargetAddr")
GO_TEST = re.compile(r"^func (Test\w+)\(t ", re.MULTILINE)
SUITES = (*PYTHON_MODULES, "go-time", "go-net")


class Missing(Exception):
    """A toolchain lacks what we need."""


class Suite(NamedTuple):
    """`job` has what the driver needs besides the tests' names."""

    python: str
    tests: list[str]
    job: dict[str, object]


def find(name: str, directory: Path) -> Suite:
    """Go's tests are compiled into `directory`.  Raises Missing."""
    if name in PYTHON_MODULES:
        return _python_suite(name)
    return _go_suite(name.removeprefix("go-"), directory)


def _python_suite(name: str) -> Suite:
    python = _python_with_tests()
    modules = [f"test.{module}" for module in PYTHON_MODULES[name]]
    tests = _output_of(python, "-I", str(DRIVER), "list", *modules).split()
    if name == "sockets":
        tests = [test for test in tests if SOCKET_CLASSES.fullmatch(test.split(".")[-2])]
    return Suite(python, tests, {"modules": modules})


def _python_with_tests() -> str:
    for python in filter(None, (sys.executable, shutil.which("python3"))):
        command = [python, "-I", "-c", "import sys, test.test_select; print(sys.executable)"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode == 0:
            return done.stdout.strip()
    version = f"{sys.version_info.major}.{sys.version_info.minor}"
    raise Missing(f"Python lacks its own tests; on Debian: apt install libpython{version}-testsuite")


def _go_suite(package: str, directory: Path) -> Suite:
    if not shutil.which("go"):
        raise Missing("go is not on the PATH")
    sources = Path(_output_of("go", "env", "GOROOT").strip(), "src", package)
    binary = str(directory / f"{package}.test")
    _output_of("go", "test", "-c", "-vet=off", "-o", binary, package)
    tests = _output_of(binary, "-test.list=^Test", directory=sources).split()
    if package == "net":
        files = [sources / f"{name}_test.go" for name in GO_NET_FILES]
        chosen = {test for file in files if file.exists() for test in GO_TEST.findall(file.read_text())}
        tests = [test for test in tests if test in chosen and not MAY_LEAVE_LOOPBACK.search(test)]
    names = [f"{package}.{test}" for test in tests]
    return Suite(sys.executable, names, {"binary": binary, "directory": str(sources)})


def _output_of(*command: str, directory: Path | None = None) -> str:
    environment = os.environ | {"GOPROXY": "off", "GOTOOLCHAIN": "local"}
    done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    if done.returncode:
        raise Missing(f"{' '.join(command)} has failed: {' '.join(done.stderr.split())}")
    return done.stdout
