"""The process that imports the simulator, and forks for each subject.  That fork then forks the subject's runs.

The standard input of each is a socket, and it ends when that closes.  A subject's first message has `sys.path` and the
subject.  Each later one asks for a run: it has modules to import, and the descriptors of a `channel`.  One byte
answers each message that has descriptors.  For a run, it says whether the run gets the `spares` that it may ask for.
"""

from __future__ import annotations

import gc

if __name__ == "__main__":
    gc.disable()  # the imports make next to no garbage, and collections would take a fifth of their time

import os
import shutil
import signal
import socket
import sys
import tempfile
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from importlib import import_module
from multiprocessing.connection import Connection
from os import _exit
from pathlib import Path

import harness.backends.dns.messages  # noqa: F401 (the runs share this import)
from harness.backends.simulator.aio import (
    ambient,
    audit_hook,
    code_coverage,
    fence,
    import_effects,
    logs,
    macos,
    native,
    native_waits,
    processes,
    procfs,
    thread_calls,
)
from harness.backends.simulator.aio.disk import databases, file_calls, own_folders
from harness.backends.simulator.aio.host import call_apart
from harness.backends.simulator.aio.launcher import WITH_SPARES
from harness.backends.simulator.aio.modules import Finder
from harness.backends.simulator.aio.net import authorities, c_ares, descriptor_calls, openssl, tls
from harness.backends.simulator.aio.remote import AsyncioRemote
from harness.backends.simulator.aio.spares import Spares
from harness.backends.simulator.forked.channel import RunEnd
from harness.backends.simulator.forked.remote import serve
from harness.plan.plan import Plan
from harness.subjects.adapter.adapter import WrongAdapter, load_adapter
from harness.subjects.subject import Subject
from harness.support.named import root_of
from knhk_hidden import lend_names, our_names, show_our_submodules

PRELOAD_S = 30
REQUEST_BYTES = 4096


def call_before_runs(plan: Plan, subject: Subject, root: Path, call: Callable[[], None]) -> None:
    """Make the call in a node that never starts, with a limit on its time."""
    signal.signal(signal.SIGALRM, lambda *_: sys.exit())
    signal.alarm(PRELOAD_S)
    call_apart(plan, subject, Path(tempfile.mkdtemp(dir=root)), call)
    signal.alarm(0)
    gc.collect()


def preload(plan: Plan, subject: Subject, root: Path) -> None:
    """Import the adapter in a node that never starts, so that no run imports the shared libraries again.

    An error is ignored here, because each run meets it again.
    """

    def load() -> None:
        with suppress(WrongAdapter):
            load_adapter(subject.adapter_file)

    call_before_runs(plan, subject, root, load)


def directories_of(plan: Plan, subject: Subject) -> list[Path]:
    """Return the places from which the adapters of all roles import."""
    adapters = [subject.adapter_file, *(subject.on_node(node).adapter_file for node in range(plan.cluster.nodes))]
    return list(dict.fromkeys(place for file in adapters for place in (file.parent, root_of(file.parent))))


def fork_run(
    harness: socket.socket, descriptors: list[int], subject: Subject, directory: Path, begin: Callable[[], None]
) -> int:
    pid = os.fork()
    if pid == 0:
        harness.close()  # or the harness would not notice that the parent has ended
        channel = RunEnd(*descriptors)
        serve(channel, partial(make_remote, channel, subject, directory, begin))
    for descriptor in descriptors:
        os.close(descriptor)
    return pid


def make_remote(
    channel: RunEnd, subject: Subject, directory: Path, begin: Callable[[], None], plan: Plan
) -> AsyncioRemote:
    begin()
    return AsyncioRemote(channel, plan, subject, directory)


def install_patches(subject: Subject, root: Path, spares: Spares) -> None:
    """The order matters: a later patch of a function wraps the earlier ones."""
    for name in [name for name in sys.modules if name.partition(".")[0] == "dns"]:
        del sys.modules[name]  # our resolver keeps its dnspython, and each node that imports it gets a copy of its own
    finder = Finder(subject.shared_modules, spares.run_module)
    import_effects.install(root)
    authorities.install()
    for part in (
        ambient,
        thread_calls,
        logs,
        file_calls,
        own_folders,
        descriptor_calls,
        fence,
        finder,
        native,
        openssl,
        tls,
        macos,
        c_ares,
        processes,
        procfs,
        native_waits,
        databases,
    ):
        part.install()
    audit_hook.install()


def main(root: Path, runs: dict[int, Path]) -> None:
    """Be the process of one subject.  `runs` gets the directory of each run by its pid, until the run has ended."""
    gc.enable()
    harness = socket.socket(fileno=os.dup(0))
    sys.path[:], subject, plan, coverage = Connection(os.dup(0)).recv()
    if coverage is not None:
        code_coverage.start(coverage)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.chdir(tempfile.mkdtemp(dir=root))
    spares = Spares(root / "imports")
    install_patches(subject, root, spares)
    lend_names(directories_of(plan, subject))
    import_program = partial(preload, plan, subject, root)
    imports_before_fork = macos.may_fork_after(import_program)
    if imports_before_fork:
        import_program()
    gc.disable()  # `node` collects between steps

    while True:
        request, descriptors, _, _ = socket.recv_fds(harness, REQUEST_BYTES, 2)
        if not descriptors:
            return
        names = request.decode().split()
        notes = spares.take_notes()
        with_spares = False
        if WITH_SPARES in names:
            names.remove(WITH_SPARES)
            with_spares = imports_before_fork and spares.prepare(notes, partial(call_before_runs, plan, subject, root))
        harness.send(bytes([with_spares]))
        with our_names():
            for name in names:
                import_module(name)
        show_our_submodules()
        gc.freeze()  # a collection in the fork would copy each page that it touches

        directory = Path(tempfile.mkdtemp(dir=root))
        if imports_before_fork:
            begin = partial(spares.begin_run, with_spares=with_spares)
        else:
            begin = partial(preload, plan, subject, directory)
        pid = fork_run(harness, descriptors, subject, directory, begin)
        runs[pid] = directory
        remove_ended(runs)


def remove_ended(runs: dict[int, Path]) -> None:
    for pid in list(runs):
        has_ended, _ = os.waitpid(pid, os.WNOHANG)
        if has_ended:
            shutil.rmtree(runs.pop(pid), ignore_errors=True)


def fork_subjects() -> None:
    """Return only in the process of a subject, with the standard input and error that the harness has sent.

    Each request names the modules of ours that the subject's first run needs.  All later subjects share their import.
    """
    with socket.socket(fileno=os.dup(0)) as harness, suppress(ConnectionError):
        while True:
            request, descriptors, _, _ = socket.recv_fds(harness, REQUEST_BYTES, 2)
            if not descriptors:
                break
            harness.send(b"f")
            for name in request.decode().split():
                import_module(name)
            for search in (thread_calls.LOCK_SEARCH, descriptor_calls.MAKER_SEARCH):
                search.rule_out_modules()
            gc.freeze()
            pid = os.fork()
            is_child = pid == 0
            for descriptor, standard in zip(descriptors, (0, 2), strict=True):
                if is_child:
                    os.dup2(descriptor, standard)
                os.close(descriptor)
            if is_child:
                return
            while os.waitpid(-1, os.WNOHANG)[0] not in (0, pid):  # reap the processes of earlier subjects
                pass
    with suppress(ChildProcessError):  # it comes when the last child has ended
        while True:
            os.wait()
    _exit(0)


if __name__ == "__main__":
    fork_subjects()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    children: dict[int, Path] = {}
    with tempfile.TemporaryDirectory(prefix="knhk-sim-", ignore_cleanup_errors=True) as name:
        try:
            with suppress(EOFError, ConnectionError):
                main(Path(name).resolve(), children)
        finally:
            for child in children:
                os.kill(child, signal.SIGKILL)
                os.waitpid(child, 0)
    _exit(0)
