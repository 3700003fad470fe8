"""The run of programs under the supervisor, in its own process."""

from __future__ import annotations

import os
import resource
from collections.abc import Callable
from functools import partial
from typing import NoReturn, cast

from checkers.exposure.certificate_dates import REFUSED, refuses_dates
from checkers.exposure.exposure import FOR_FILES_OUTSIDE
from checkers.words import named_files
from harness.backends.outside_disk import files_with_data
from harness.backends.simulator.forked.channel import RunEnd
from harness.backends.simulator.forked.remote import Remote
from harness.backends.simulator.forked.trace import KeepingLoop
from harness.backends.simulator.lockstep.host import LockstepHost, LockstepMesh
from harness.backends.simulator.lockstep.kernel.program import Stuck
from harness.plan.plan import Plan
from harness.plan.scheduling import Scheduling
from harness.subjects.subject import Subject
from harness.support.errors import CannotFollow, CertificateRefused, FailedStart, HostError, NotReady

LOG_LINES_SHOWN = 8


class LockstepRemote(Remote):
    def __init__(self, channel: RunEnd, plan: Plan, subject: Subject, mesh: LockstepMesh) -> None:
        super().__init__(channel, plan, mesh, KeepingLoop(), mesh.label)
        self._subject = subject
        self.mesh = mesh
        mesh.join(self._backend)
        self._hosts = cast(list[LockstepHost], self._backend.hosts)

    def _set_up(self) -> None:
        self._start_nodes()
        start_s = self._subject.start_s
        while True:
            for host in self._hosts:
                if host.crash is not None:
                    self._fail_to_start(host, f"does not start: {host.crash}")
            if failure := self.mesh.start_failure():
                self._fail_to_start(self._hosts[failure.node], failure.problem)
            late = [host for host in self._hosts if not host.killed and host.why_not_ready()]
            if not late:
                break
            for host in late:
                if self.mesh.is_late(host.number, self._loop.now):
                    what = f"is not ready after {start_s:g} s (raise start_s to wait longer)"
                    self._fail_to_start(host, f"{what}: {host.why_not_ready()}")
            self._wait_a_little()
        self.mesh.end_set_up()

    def _begin_load(self) -> None:
        plan = self.mesh.plan
        self._set_scheduling(plan.scheduling or Scheduling())
        if plan.scheduling and not plan.is_open:  # stalls would slow the recovery, which has a deadline
            self._loop.at(self._loop.now + plan.load_ns, self._set_scheduling, plan.scheduling.without_stalls())

    def end_load(self) -> None:
        super().end_load()
        if scheduling := self.plan.scheduling:
            self._set_scheduling(scheduling.without_stalls())

    def hear(self, done: Callable[[], None]) -> None:
        self.mesh.last_look(partial(super().hear, done))

    def _set_scheduling(self, scheduling: Scheduling) -> None:
        for host in self._hosts:
            host.set_scheduling(scheduling)

    def _fail_to_start(self, host: LockstepHost, what: str) -> NoReturn:
        if host.crash is None:
            what = self.mesh.exits.with_last_exit(host.number, what)
        host.close_log()
        log = self._log_of_set_up(host.number)
        if log and log[-1] == host.crash:
            log.pop()
        self._fail_for_certificate(host, what)
        host.log_account()
        account = host.account()
        advice = host.advice_on_start()
        if refused := files_with_data(host.written_outside()):
            advice.append(
                f"the simulator kept it from writing outside its disk: {named_files(refused)}; {FOR_FILES_OUTSIDE}"
            )
        failure = FailedStart(
            "; ".join([f"node {host.number} {what}", *advice, *account.clauses()]),
            log[-LOG_LINES_SHOWN:],
            node=host.number,
            problem=what,
            timed_out=host.crash is None,
            absent_calls=account.absent_calls,
        )
        self._fail(failure)

    def _fail_for_certificate(self, host: LockstepHost, what: str) -> None:
        """Fail if a program has refused a certificate for its dates.  Another seed would not help."""
        if refuses_dates(what):
            problem = f"node {host.number} does not start"
        elif any(refuses_dates(line) for other in self._hosts for line in self._log_of_set_up(other.number)):
            problem = f"node {host.number} {what}; a log says why"
        else:
            return
        self._fail(CertificateRefused(f"{problem}: {REFUSED}: {self.mesh.about_wall_start()}"))

    def absent_calls(self) -> list[str]:
        return [call for host in self._hosts for call in host.account().absent_calls]

    def _fail(self, error: Exception) -> NoReturn:
        if isinstance(error, Stuck):
            self._close_logs()
            stuck = [host for host in self._hosts if host.program is not None and host.program.is_stuck]
            for host in stuck:
                host.log_account()
            place = f"on node {stuck[0].number}, " if stuck else ""
            real_backend = "docker" if self._subject.compose or self._subject.image else "local"
            error = CannotFollow(f"{place}{error}; use --backend {real_backend}")
        elif isinstance(error, HostError) and not isinstance(error, NotReady):  # such as a wrong adapter
            error = NotReady(str(error))
        self._end_programs()
        if self._origin is None and self.mesh.has_another_way_to_start and isinstance(error, NotReady):
            self.channel.send(0, "again", None)
            os._exit(0)
        super()._fail(error)

    def _close_logs(self) -> None:
        for host in self._hosts:
            host.close_log()

    def report(self) -> None:
        if self._last is not None:
            self._end_programs()
        super().report()

    def _end_programs(self) -> None:
        """The kernel adds a program's processor time to ours only when the program has ended."""
        for host in self._hosts:
            host.end_run()
        self.mesh.end_run()

    def _processor_time(self) -> float:
        programs = resource.getrusage(resource.RUSAGE_CHILDREN)
        return super()._processor_time() + programs.ru_utime + programs.ru_stime
