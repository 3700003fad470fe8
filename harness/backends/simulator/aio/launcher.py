"""Starts the process that forks a subject's runs, and keeps it for the next run of the same subject."""

from __future__ import annotations

import os
import socket
import weakref
from collections import deque
from collections.abc import Sequence
from multiprocessing.connection import Connection, wait

from harness.backends.simulator.aio import code_coverage
from harness.backends.simulator.forked.channel import HarnessEnd
from harness.backends.simulator.forked.origin import Origin, hang_up, origin_environment
from harness.plan.plan import Plan
from harness.subjects.adapter.adapter import import_path_for
from harness.subjects.subject import Subject

WITH_SPARES = "+spares"
"""This word in the request for a run asks for `spares`."""


class Launcher:
    """Its process ends with the last reference to this object, or with the harness.

    The origin imports the modules `imports` before it forks that process, so later subjects need not import them.
    """

    def __init__(self, plan: Plan, subject: Subject, origin: Origin, imports: Sequence[str]) -> None:
        self.subject = subject
        self.origin = origin
        self.coverage = code_coverage.current_settings()
        self.finished_runs = 0
        self.is_retired = False
        self.spares_are_checked = False
        """Whether a run with `spares` has had the trace of a run without them."""
        self._socket, theirs = socket.socketpair()
        with theirs:  # the subject's process also gets our standard error
            _hand_over(origin.socket, " ".join(imports).encode(), [theirs.fileno(), 2])
        weakref.finalize(self, hang_up, self._socket, os.getpid())
        with Connection(os.dup(self._socket.fileno())) as connection:
            connection.send((import_path_for(subject.adapter_file), subject, plan, self.coverage))

    def has_ended(self) -> bool:
        return self.is_retired or bool(wait([self._socket], 0))  # `new_run` has read all that the process sends

    def suits(self, subject: Subject) -> bool:
        return self.subject == subject and self.coverage == code_coverage.current_settings() and not self.has_ended()

    def may_use_spares(self) -> bool:
        """Spares are learned from a run.  They are checked by the trace, so the subject must be deterministic."""
        is_checkable = self.subject.deterministic and not self.subject.previous
        return is_checkable and self.finished_runs > 0 and self.subject not in _without_spares

    def new_run(self, imports: Sequence[str], *, with_spares: bool = False) -> tuple[HarnessEnd, bool]:
        """Fork a process that has imported these modules of ours.  Also return whether it has spares."""
        words = [*imports, WITH_SPARES] if with_spares else imports
        channel = HarnessEnd()
        try:
            answer = _hand_over(self._socket, " ".join(words).encode(), channel.descriptors)
        except BaseException:
            self.is_retired = True  # its answer may still come, and would be taken for that to the next request
            channel.close()
            raise
        channel.handed_over()
        return channel, answer == bytes([True])


def _hand_over(connection: socket.socket, request: bytes, descriptors: list[int]) -> bytes:
    """Send descriptors, and wait for the answer.  macOS can break a socket that is closed while it is on its way."""
    socket.send_fds(connection, [request], descriptors)
    try:
        return connection.recv(1)
    except ConnectionError:  # the process has ended, which the next use of the sent socket reports
        return b""


_latest: Launcher | None = None
_without_spares: deque[Subject] = deque(maxlen=100)


def give_up_spares(launcher: Launcher) -> None:
    """Later runs get a new process, because making the spares may have changed the modules that all nodes share."""
    _without_spares.append(launcher.subject)
    launcher.is_retired = True


def launcher_for(plan: Plan, subject: Subject, imports: Sequence[str]) -> Launcher:
    global _latest
    launcher = _latest
    if launcher and launcher.origin.owner != os.getpid():
        launcher = None
    if launcher and launcher.suits(subject):
        return launcher
    environment = origin_environment()
    if launcher and launcher.origin.suits(environment):
        origin = launcher.origin
    else:
        origin = Origin(str(__package__), environment)
    launcher = _latest = Launcher(plan, subject, origin, imports)
    return launcher
