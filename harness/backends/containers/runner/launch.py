"""Starts a command in a runner container, and stands in for it until it has ended."""

from __future__ import annotations

import json
import os
import select
import shutil
import signal
import socket
import sys
import threading
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple

from harness.backends.containers.runner.files import DOCKER_CONFIG, make_writable, mounts_for
from harness.backends.containers.runner.leftovers import remove_dead_runners, tidy_up
from harness.backends.containers.runner.record import Record, socket_address
from harness.backends.containers.runner.rights import ENGINE, make_runner
from harness.backends.containers.tools import ELSEWHERE, SYSTEM_PATH
from harness.backends.docker.engine import TIMEOUT_S, connect, engine_errors
from harness.backends.docker.workshop import last_words
from harness.backends.local.processes import owner_mark
from harness.subjects.compose.build_record import variable_for_runner
from harness.subjects.compose.config import hand_over
from harness.subjects.images.archives import VARIABLE as ARCHIVES
from harness.support.ending import ending_signals
from harness.support.errors import HostError
from harness.support.output import say
from harness.support.runner_directories import RUNNER_VARIABLE, make_runner_directory

EXIT_KILLED = 128 + signal.SIGKILL
LOOK_EVERY_S = 0.5


class Ended(NamedTuple):
    code: int
    interrupted: bool
    """Whether the user has asked for the end, as by Ctrl-C."""


def run_in_runner(
    command: Sequence[str],
    *,
    readable: Iterable[Path] = (),
    writable: Sequence[Path] = (),
    descriptors: Sequence[int] = (0, 1, 2),
    environment: Mapping[str, str] | None = None,
) -> Ended:
    """Run a command in the current directory, with this process's environment and `environment`.

    The command gets `descriptors` as 0, 1, 2 and so on.  Raises HostError if the runner does not start, and BadInput if
    the user may not write in `writable`.
    """
    remove_dead_runners()
    for directory in writable:
        make_writable(directory)
    with ExitStack() as stack:
        client = stack.enter_context(closing(connect()))
        signals = stack.enter_context(_signals_held())
        record = _new_record(writable)
        temporary = Path(record.temporary)
        try:
            listener = stack.enter_context(socket.socket(socket.AF_UNIX))
            with engine_errors("the runner container"):
                _listen(listener, temporary)
                request = _request(command, record, {**hand_over(temporary / "compose.json"), **(environment or {})})
                client.api.start(make_runner(client, record, mounts_for(readable, [*writable, temporary])))
                inside = stack.enter_context(_accept(listener, client.containers.get(record.name)))
            code = _converse(inside, request, descriptors, signals)
        finally:
            if signals.inside is None:  # the command has not begun, so all files are the user's
                shutil.rmtree(temporary, ignore_errors=True)
            is_tidy = not any(temporary.glob("*"))
            for line in tidy_up(client, record, files_are_tidy=is_tidy).stays:
                say(f"not removed: {line}", file=sys.stderr)
    if code is None:
        say("the runner container was killed", file=sys.stderr)
    return Ended(EXIT_KILLED if code is None else code, signals.interrupted)


def _new_record(writable: Sequence[Path]) -> Record:
    temporary = make_runner_directory()
    return Record(
        owner=owner_mark(),
        user=os.geteuid(),
        group=os.getegid(),
        temporary=str(temporary),
        writable=tuple(str(path.resolve()) for path in writable),
        began_ns=temporary.stat().st_ctime_ns,
    )


def _request(command: Sequence[str], record: Record, more: Mapping[str, str]) -> bytes:
    """The environment may hold passwords.  So it goes over the socket, and is not stored by the engine."""
    umask = os.umask(0o077)
    os.umask(umask)
    environment = {
        **os.environ,
        **more,
        **variable_for_runner(),
        RUNNER_VARIABLE: record.name,
        "TMPDIR": record.temporary,
        "PATH": os.pathsep.join([*os.get_exec_path(), SYSTEM_PATH]),
        "DOCKER_HOST": f"unix://{ENGINE}",
        "DOCKER_CONFIG": str(DOCKER_CONFIG),
    }
    environment.pop("DOCKER_CONTEXT", None)
    environment.pop(ARCHIVES, None)  # the runner does not see them, and real containers have the engine's images
    request = {"command": list(command), "directory": str(Path.cwd()), "umask": umask, "environment": environment}
    return json.dumps(request).encode() + b"\n"


def _listen(listener: socket.socket, directory: Path) -> None:
    with socket_address(directory) as address:
        listener.bind(address)
    listener.listen()


def _accept(listener: socket.socket, container: Any) -> socket.socket:
    until = time.monotonic() + TIMEOUT_S
    while not select.select([listener], [], [], LOOK_EVERY_S)[0]:
        container.reload()
        if container.status != "running" or time.monotonic() > until:
            raise HostError(f"the runner container did not start ({last_words(container)}); {ELSEWHERE}")
    return listener.accept()[0]


class _Signals:
    """Passes signals on to the command.  Before it runs and after its end they are only noted, so tidying goes on."""

    def __init__(self) -> None:
        self.interrupted = False
        self.inside: socket.socket | None = None

    def interrupt(self, number: int, _frame: object) -> None:
        self.interrupted = True
        self._send(number)

    def suspend(self, _number: int, _frame: object) -> None:
        """Ctrl-Z."""
        self._send(signal.SIGSTOP)
        os.kill(os.getpid(), signal.SIGSTOP)
        self._send(signal.SIGCONT)

    def _send(self, number: int) -> None:
        if self.inside is not None:
            with suppress(OSError):  # the runner has ended
                self.inside.send(bytes([number]))


@contextmanager
def _signals_held() -> Iterator[_Signals]:
    signals = _Signals()
    handlers = {**dict.fromkeys(ending_signals(), signals.interrupt), signal.SIGTSTP: signals.suspend}
    if threading.current_thread() is not threading.main_thread():  # only that one gets signals
        handlers = {}
    former = {number: signal.signal(number, handler) for number, handler in handlers.items()}
    try:
        yield signals
    finally:
        for number, handler in former.items():
            signal.signal(number, handler)


def _converse(inside: socket.socket, request: bytes, descriptors: Sequence[int], signals: _Signals) -> int | None:
    """Return the command's exit code when the runner has tidied up; None if the runner was killed before."""
    code = b""
    with suppress(ConnectionError):
        socket.send_fds(inside, [b"\0"], list(descriptors))
        inside.sendall(request)
        signals.inside = inside
        if signals.interrupted:  # the command has only just begun, and has nothing to clean up
            raise KeyboardInterrupt
        code = inside.recv(1)
        inside.settimeout(TIMEOUT_S)
        with suppress(TimeoutError):  # `tidy_up` takes over
            inside.recv(1)
    return code[0] if code else None
