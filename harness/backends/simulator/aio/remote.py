"""The run of an asyncio program, in its own process.

In its set-up, all nodes start, the first gets `setup`, and all get `ready`.  The harness's code must not meet the
patches, so `running.node` is None whenever that code runs.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from os import _exit
from pathlib import Path
from typing import NoReturn, cast

from harness.backends.backend import NodeObserver
from harness.backends.simulator.aio import code_coverage, fence, native, own_errors, running, thread_calls
from harness.backends.simulator.aio.calls import Calls
from harness.backends.simulator.aio.host import AsyncioHost, AsyncioMesh, call_apart
from harness.backends.simulator.aio.net import openssl
from harness.backends.simulator.aio.node import AsyncioNode
from harness.backends.simulator.aio.trace import TracedLoop
from harness.backends.simulator.aio.watchdog import watch
from harness.backends.simulator.forked.channel import RunEnd
from harness.backends.simulator.forked.remote import Remote
from harness.backends.simulator.invariants import KEY, Invariants
from harness.backends.simulator.last_look import take_last_look
from harness.backends.simulator.tcpip.stack import label
from harness.backends.supervision.exits import BETWEEN_STARTS
from harness.plan.limits import SECOND
from harness.plan.plan import Plan
from harness.subjects.subject import Subject
from harness.support.errors import BadInput, FailedStart, NotReady, RunBroken

SPIN_S = 10.0
"""A step hangs after so much processor time."""


class AsyncioRemote(Remote):
    def __init__(self, channel: RunEnd, plan: Plan, subject: Subject, directory: Path) -> None:
        self._subject = subject
        self._directory = directory
        thread_calls.begin_run(directory.parent, self._again)
        native.begin()
        openssl.begin(plan)
        loop = TracedLoop()
        self._mesh = AsyncioMesh(plan, subject, directory)
        super().__init__(channel, plan, self._mesh, loop, label)
        self._backend.network.few_links = plan.cluster.nodes <= 50
        fence.end_run = lambda line: self._fail(NotReady(line))
        own_errors.break_run = lambda line: self._fail(RunBroken(line))

    def carry_out(self, job: Callable[[Remote], None]) -> NoReturn:
        watch(self._spin_s, self._spins, self._invariant, self.channel.exit_if_closed)
        super().carry_out(job)

    def report(self) -> None:
        self._refuse_native_sockets()
        code_coverage.save()  # each time, because a script may give up its run without a word
        super().report()

    def _refuse_native_sockets(self) -> None:
        running.node = None
        if line := native.refusal():
            self._fail(NotReady(line))

    def _send(self, kind: str, content: object) -> None:
        running.node = None
        super()._send(kind, content)

    def _again(self) -> NoReturn:
        self.channel.send(0, "again", None)
        _exit(0)

    def _fail(self, error: Exception) -> NoReturn:
        running.node = None
        if line := native.refusal():  # the likely cause of any other error
            error = NotReady(line)
        code_coverage.save()
        super()._fail(error)

    def _call_back(self, call: Callable[..., None], *arguments: object) -> None:
        interrupted, running.node = running.node, None  # a trigger comes in the middle of a step
        super()._call_back(call, *arguments)
        running.node = interrupted

    def _invariant(self) -> str:
        """Return the name of the invariant that runs now, if any."""
        return self._backend.invariants.running if self._backend.invariants else ""

    def _load_invariants(self) -> None:
        try:
            self._backend.invariants = Invariants(self.plan, self._subject)
        except BadInput as error:
            self._fail(error)

    def _spin_s(self) -> float:
        if self._origin is None or not self.spin_s:
            return SPIN_S
        return min(SPIN_S, self.spin_s)

    def _spins(self, place: str) -> NoReturn:
        if self._invariant() or not self._backend.hosts:
            what = self._invariant() or "the import"
            self._fail(BadInput(self._subject.source, KEY, f"{what} does not return ({place})"))
        life = cast(AsyncioNode, running.latest)
        if life.threads.started:
            fence.refuse(f"runs for {SPIN_S:g} s without a wait or a lock, perhaps until another thread acts")
        error = f"{place} hangs: no wait in {SPIN_S:g} s of processor time"
        self._backend.hosts[life.place.number].tell("crashed", {"error": error, "hangs": True})
        self._end_early()

    def start(self, observer: NodeObserver) -> None:
        super().start(observer)
        self._refuse_native_sockets()

    def _set_up(self) -> None:
        if self.plan.invariants:
            call_apart(self.plan, self._subject, self._directory / KEY, self._load_invariants)
        self._start_nodes()
        hosts = [host for host in cast(list[AsyncioHost], self._backend.hosts) if host.is_alive]
        self._until_ready(hosts)
        self._until_ready(hosts[:1], "setup")
        self._until_ready(hosts, "ready")
        self._mesh.end_setup(hosts)

    def _begin_load(self) -> None:
        self._mesh.begin_load(self._loop.now)

    def hear(self, done: Callable[[], None]) -> None:
        hosts = self._mesh.hosts
        take_last_look(
            self._loop, self._backend.hosts, self._mesh.exits, hosts.__getitem__, partial(super().hear, done)
        )

    def _until_ready(self, hosts: list[AsyncioHost], method: str = "") -> None:
        """Wait until each node has started, and its optional `method` has passed.  A new life is asked anew."""
        asked: set[Calls] = set()

        def problem_of(host: AsyncioHost) -> str | None:
            node = cast(Calls, host.calls)
            if host.awaits_restart:
                return BETWEEN_STARTS
            if method and node not in asked and not node.problem:
                asked.add(node)
                node.attempt(method)
            return node.problem

        turns = self._mesh.turns
        while late := {host: problem for host in hosts if (problem := problem_of(host))}:
            for host in hosts:
                if not host.is_alive and host in late:
                    self._fail_to_start(host, f"ended while starting: {late[host]}")
                if not host.is_alive and turns.is_awaited(host.number):  # the others would only run out of time
                    self._fail_to_start(host, f"ended while starting: {self._log_of_set_up(host.number)[-1]}")
            if turns.failure:
                self._fail_to_start(self._mesh.hosts[turns.failure.node], turns.failure.problem, timed_out=True)
            if turns.is_late(self._loop.now / SECOND):
                host, problem = next(iter(late.items()))
                what = f"is not ready after {self._subject.start_s:g} s (raise start_s to wait longer)"
                self._fail_to_start(host, f"{what}: {problem}", timed_out=True)
            self._wait_a_little()

    def _fail_to_start(self, host: AsyncioHost, problem: str, *, timed_out: bool = False) -> NoReturn:
        number = host.number
        lines = cast(Calls, host.calls).traceback or self._log_of_set_up(number)
        if timed_out:
            problem = self._mesh.exits.with_last_exit(number, problem)
        self._close_logs()
        self._fail(
            FailedStart(f"node {number} {problem}", lines[-8:], node=number, problem=problem, timed_out=timed_out)
        )

    def _close_logs(self) -> None:
        for host in self._backend.hosts:
            cast(AsyncioHost, host).close_log()
