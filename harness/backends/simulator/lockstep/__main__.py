"""The process that imports the simulator, and forks for each run.

    origin    this process.  Each message on its standard input asks for a run, and it ends when that socket closes
    keeper    its child, one for each run.  It makes the namespaces, and cleans up after the run
    run       the keeper's child: process 1 of the namespaces, with the simulator.  Its children are the programs

The keeper waits until the run ends, or until the harness closes the run's channel, as it does on Ctrl-C and when it is
killed.  So the clean-up does not depend on the run, which may be waiting for a program that never calls it.
"""

from __future__ import annotations

import gc

if __name__ == "__main__":
    gc.disable()  # the imports make next to no garbage, and collections would take a fifth of their time

import os
import select
import signal
import socket
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from importlib import import_module
from pathlib import Path
from typing import NoReturn

import harness.backends.dns.messages  # noqa: F401 (the runs share this import)
from harness.backends.simulator.forked.channel import RunEnd
from harness.backends.simulator.forked.remote import serve
from harness.backends.simulator.lockstep.kernel import isolation
from harness.backends.simulator.lockstep.kernel.abi import open_pidfd
from harness.backends.simulator.lockstep.kernel.project_path import fix_path_of
from harness.backends.simulator.lockstep.remote import LockstepRemote
from harness.plan.plan import Plan
from harness.subjects.subject import remember_secrets_of
from harness.support.errors import RunBroken
from harness.support.named import root_of

REQUEST_BYTES = 4096


def main() -> None:
    harness = socket.socket(fileno=os.dup(0))
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    is_isolated = isolation.why_not_isolated() is None
    while True:
        request, descriptors, _, _ = socket.recv_fds(harness, REQUEST_BYTES, 2)
        if not descriptors:
            return
        for name in request.decode().split():
            with suppress(ImportError):  # the run gets the harness's `sys.path`, and imports it then
                import_module(name)
        gc.freeze()  # a collection in the fork would copy each page that it touches
        gc.enable()
        for descriptor in descriptors:
            os.set_inheritable(descriptor, False)
        pid = os.fork()
        if pid == 0:
            harness.close()
            keep(descriptors, is_isolated=is_isolated)
        for descriptor in descriptors:
            os.close(descriptor)
        while os.waitpid(-1, os.WNOHANG)[0] not in (0, pid):  # reap the keepers of earlier runs
            pass


def keep(descriptors: list[int], *, is_isolated: bool) -> NoReturn:
    """Be the keeper of one run.  `descriptors` are those of its channel, the connection first."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    channel = RunEnd(*descriptors)
    try:
        with in_namespaces() if is_isolated else in_temporary_directory() as directory:
            pid = os.fork()
            if pid == 0:
                run(channel, directory, is_isolated=is_isolated)
            try:
                wait_for_end(pid, descriptors[0])
            finally:
                os.kill(pid, signal.SIGKILL)
                os.waitpid(pid, 0)
    except OSError as error:
        channel.send(0, "error", RunBroken(f"the simulator's process does not start: {error}"))
    finally:
        os._exit(0)


@contextmanager
def in_namespaces() -> Iterator[Path]:
    isolation.enter_namespaces()
    yield isolation.DIRECTORY


@contextmanager
def in_temporary_directory() -> Iterator[Path]:
    isolation.adopt_orphans()
    with tempfile.TemporaryDirectory(prefix="knhk-sim-", ignore_cleanup_errors=True) as name:
        try:
            yield Path(name)
        finally:
            isolation.kill_descendants()


def wait_for_end(pid: int, connection: int) -> None:
    poller = select.poll()
    poller.register(open_pidfd(pid), select.POLLIN)
    poller.register(connection, select.POLLRDHUP)
    poller.poll()


def run(channel: RunEnd, directory: Path, *, is_isolated: bool) -> NoReturn:
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    isolation.end_with_parent()
    sys.path[:] = channel.receive()
    subject, make_mesh, folders = channel.receive()
    remember_secrets_of(subject)  # its adapter may print in this process

    def make_remote(plan: Plan) -> LockstepRemote:
        if is_isolated:
            needed = [subject.directory, *subject.maelstrom_command, *sys.path, *folders]
            isolation.furnish_namespaces(map(Path, needed))
            fix_path_of(root_of(subject.directory))
        return LockstepRemote(channel, plan, subject, make_mesh(plan, subject, directory))

    serve(channel, make_remote)


if __name__ == "__main__":
    with suppress(ConnectionError):
        main()
    with suppress(ChildProcessError):  # it comes when the last keeper has ended
        while True:
            os.wait()
    os._exit(0)
