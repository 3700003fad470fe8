"""Starts a program's first process under the filter, and ties each process's life to ours."""

from __future__ import annotations

import fcntl
import os
import resource
import select
import signal
import socket
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple, NoReturn

from harness.backends.simulator.lockstep.kernel.abi import Call, open_pidfd, system_call
from harness.backends.simulator.lockstep.kernel.container import Container
from harness.backends.simulator.lockstep.kernel.interfaces import NetworkNamespace
from harness.backends.simulator.lockstep.kernel.isolation import DESCRIPTORS_MAX, become
from harness.backends.simulator.lockstep.kernel.own_folders import OwnFolders
from harness.backends.simulator.lockstep.kernel.project_path import fixed_program, with_fixed_path
from harness.backends.simulator.lockstep.kernel.seccomp import install_filter

ADDR_NO_RANDOMIZE = 0x40000
CANNOT_RUN = 127
"""The exit code of a command that cannot be started, as in a shell.  The reason is on its standard error."""
FD_LIMIT = 2**31 - 1
UMASK = 0o022
LIMITS = {resource.RLIMIT_CORE: 0, resource.RLIMIT_STACK: 8 << 20, resource.RLIMIT_NOFILE: DESCRIPTORS_MAX}
LOOK_EVERY_S, PATIENCE_S = 0.0001, 60


class Launch(NamedTuple):
    """`stdio` and `pass_fds` are descriptors of the caller, who closes them.  The latter keep their numbers."""

    command: list[str]
    environment: dict[str, str]
    directory: Path
    stdio: tuple[int, int, int]
    pass_fds: tuple[int, ...] = ()
    ids: tuple[int, int] | None = None
    """Another user and group, for a program that refuses to run as root."""
    network: NetworkNamespace | None = None
    folders: OwnFolders | None = None
    container: Container | None = None
    """With it, `command` and `directory` are paths in the container."""
    executable: str | None = None
    """The file to run, if the caller has searched for the command's first word."""
    outlives_first: bool = False
    """Whether the other processes go on when the first one has ended."""


def spawn(launch: Launch, seccomp_filter: bytes) -> tuple[int, int]:
    """Return the ids of the new process and of its listener.  The process is about to exec.  Raises OSError."""
    if launch.folders is not None:
        launch.folders.show_named([*launch.command, *launch.environment.values()])
    if launch.container is None:
        launch = _with_fixed_paths(launch)
    closed, closing = os.pipe()
    with os.fdopen(closed, "rb", buffering=0) as pipe:
        try:
            pid = launch.container.fork() if launch.container else os.fork()
            if pid == 0:
                _become(launch, seccomp_filter, closing)
        finally:
            os.close(closing)
        try:
            prepared = select.poll()
            prepared.register(pipe, select.POLLIN)
            if not prepared.poll(PATIENCE_S * 1000):
                raise TimeoutError(f"the process for {launch.command[0]} was not prepared within {PATIENCE_S} s")
            return pid, _fetch_listener(pid, launch)
        except BaseException:
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)
            raise


def _with_fixed_paths(launch: Launch) -> Launch:
    """PATH stays as it is, because `path_search` hides it."""
    program, *arguments = launch.command
    variables = {name: with_fixed_path(value) for name, value in launch.environment.items() if name != "PATH"}
    command = [fixed_program(program), *map(with_fixed_path, arguments)]
    return launch._replace(command=command, environment=launch.environment | variables)


def _fetch_listener(pid: int, launch: Launch) -> int:
    """The child cannot send its listener, because that call would be held.  But it has the lowest free number."""
    number = len(launch.stdio)
    while number in launch.pass_fds:
        number += 1
    pidfd = open_pidfd(pid)
    try:
        ended = select.poll()
        ended.register(pidfd, select.POLLIN)
        for _ in range(int(PATIENCE_S / LOOK_EVERY_S)):
            if ended.poll(0):
                break
            try:
                return system_call(Call.PIDFD_GETFD, pidfd, number, 0)
            except PermissionError:
                raise
            except OSError:
                select.select([], [], [], LOOK_EVERY_S)
    finally:
        os.close(pidfd)
    raise OSError(f"cannot prepare a process for {launch.command[0]}: its standard error has the reason")


def _become(launch: Launch, seccomp_filter: bytes, closing: int) -> NoReturn:
    try:
        os.setsid()  # a Ctrl-C is for the harness, which then ends the program
        signal.set_wakeup_fd(-1)
        for number in signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP}:
            signal.signal(number, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_SETMASK, ())
        _forget_the_shell()
        _enter_machine(launch)
        _keep_only_descriptors_of(launch, closing)
        os.chdir(launch.directory)
        if launch.ids:
            become(*launch.ids)
        system_call(Call.PERSONALITY, ADDR_NO_RANDOMIZE)
        os.close(closing)
        install_filter(seccomp_filter)
        os.execvpe(launch.executable or launch.command[0], launch.command, launch.environment)
    except (OSError, ValueError) as error:
        with suppress(OSError):
            os.write(2, f"cannot run {launch.command[0]}: {error}\n".encode(errors="replace"))
    finally:
        os._exit(CANNOT_RUN)


def _enter_machine(launch: Launch) -> None:
    if 2 not in launch.stdio:
        os.dup2(launch.stdio[2], 2)  # the program's log gets the reason if this fails
    if launch.network:
        launch.network.enter_for_good()
    if launch.folders:
        launch.folders.enter()
    if launch.container:
        launch.container.enter()


def _forget_the_shell() -> None:
    """Set what a program would inherit from the user's shell.  The limit of the stack also moves all mappings."""
    os.umask(UMASK)
    for limit, wanted in LIMITS.items():
        _, most = resource.getrlimit(limit)
        value = wanted if most == resource.RLIM_INFINITY else min(wanted, most)
        resource.setrlimit(limit, (value, value if limit == resource.RLIMIT_NOFILE else most))  # Go takes the most


def _keep_only_descriptors_of(launch: Launch, closing: int) -> None:
    first_free = len(launch.stdio)
    copies = [fcntl.fcntl(fd, fcntl.F_DUPFD, first_free) for fd in launch.stdio]  # they may be among 0, 1 and 2
    for number, copy in enumerate(copies):
        os.dup2(copy, number)
    for fd in launch.pass_fds:
        os.set_inheritable(fd, True)
    for kept in (*sorted({closing, *launch.pass_fds}), FD_LIMIT):
        if first_free < kept:  # in some builds of Python, `os.closerange` would try each of these numbers
            system_call(Call.CLOSE_RANGE, first_free, kept - 1, 0)
        first_free = kept + 1


def tie_to_this_process(pid: int) -> tuple[socket.socket, socket.socket]:
    """Return two sockets.  The process is killed when one of them is closed, so also when we are killed.

    A socket can send any signal to its owner when its peer goes away (F_SETSIG in fcntl(2)).  Unlike the signal of a
    parent's death, this reaches a grandchild too.  Without a supervisor, it could not even exit.
    """
    pair = socket.socketpair()
    for end in pair:
        fcntl.fcntl(end, fcntl.F_SETOWN, pid)
        fcntl.fcntl(end, fcntl.F_SETSIG, signal.SIGKILL)
        fcntl.fcntl(end, fcntl.F_SETFL, os.O_ASYNC)
    return pair
