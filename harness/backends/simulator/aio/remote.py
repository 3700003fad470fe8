"""The run of an asyncio program, in its own process.

In its set-up, all nodes start, the first gets `setup`, and all get `ready`.  The harness's code must not meet the
patches, so `running.node` is None whenever that code runs.
"""

from __future__ import annotations

from collections.abc import Callable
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
from harness.backends.simulator.tcpip.stack import label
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
        loop = TracedLoop(payloads=not plan.machines.seeded_tls)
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
        nodes = [cast(Calls, host.node) for host in self._backend.hosts if host.node is not None]
        self._until_ready(nodes)
        for method, asked in (("setup", nodes[:1]), ("ready", nodes)):
            for node in asked:
                node.attempt(method)
            self._until_ready(asked)
        self._mesh.end_setup(node.life.host for node in nodes)

    def _begin_load(self) -> None:
        self._mesh.begin_load(self._loop.now)

    def _until_ready(self, nodes: list[Calls]) -> None:
        start_s = self._subject.start_s
        while late := [node for node in nodes if node.problem]:
            for node in late:
                if not node.life.alive:
                    self._fail_to_start(node, "ended while starting")
            if self._loop.now > start_s * 1e9:
                what = f"is not ready after {start_s:g} s (raise start_s to wait longer)"
                self._fail_to_start(late[0], what, timed_out=True)
            self._wait_a_little()

    def _fail_to_start(self, node: Calls, what: str, *, timed_out: bool = False) -> NoReturn:
        number = node.life.place.number
        lines = node.traceback or self._log_of_set_up(number)
        problem = f"{what}: {node.problem}"
        self._close_logs()
        self._fail(
            FailedStart(f"node {number} {problem}", lines[-8:], node=number, problem=problem, timed_out=timed_out)
        )

    def _close_logs(self) -> None:
        for host in self._backend.hosts:
            cast(AsyncioHost, host).close_log()
