"""The steps from the start of a project's first container until its load, in the order of the real backend.

Each step is a generator.  It yields what it waits for, and is continued a moment later.  It raises NotReady.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from math import inf

from harness.backends.backend import Answer
from harness.backends.containers.compose import command_rules
from harness.backends.simulated_containers.host import ContainerHost
from harness.backends.simulated_containers.shared import SharedParts
from harness.backends.simulator.lockstep.servers.host import ATTEMPT_EVERY_NS
from harness.backends.supervision.start_order import StartOrder
from harness.plan.limits import SECOND

Step = Iterator[str]


class ProjectStart:
    """`machines` is filled before the first step.  The clients begin to ask at `clients_begin_at`."""

    def __init__(self, mesh: SharedParts, machines: Sequence[ContainerHost]) -> None:
        self.clients_begin_at = inf
        self._mesh, self._machines = mesh, machines
        self._steps = self._all_steps()

    @property
    def _now(self) -> float:
        return self._mesh.backend.loop.now / SECOND

    def go_on(self) -> None:
        self._mesh.start_problem = next(self._steps, None)
        if self._mesh.start_problem is not None:
            loop = self._mesh.backend.loop
            loop.at(loop.now + ATTEMPT_EVERY_NS, self.go_on)

    def _all_steps(self) -> Step:
        mesh = self._mesh
        nodes = self._machines[: len(mesh.project.nodes)]
        yield from self._containers()
        yield from self._health_of(node for node in nodes if not node.answers_clients)
        self.clients_begin_at = self._now
        while any(node.why_not_answering() for node in nodes):
            yield "another node is not ready"
        yield from self._health_of(node for node in nodes if node.answers_clients)
        if mesh.project.commands:
            yield from self._signal()
            yield from self._first_command()

    def _containers(self) -> Step:
        mesh = self._mesh
        order = StartOrder(mesh.members, mesh.watches, mesh.subject.start_s)
        yield from _together(self._in_order(order, machine) for machine in self._machines)

    def _in_order(self, order: StartOrder, machine: ContainerHost) -> Step:
        while problem := order.why_not_due(machine.number, self._now):
            yield problem
        assert machine.service is not None
        machine.service.start()
        order.note_start(machine.number, machine.service)
        while problem := order.why_not_over(machine.number, self._now):
            yield problem

    def _health_of(self, nodes: Iterable[ContainerHost]) -> Step:
        return _together(map(self._health, nodes))

    def _health(self, node: ContainerHost) -> Step:
        assert node.service is not None
        readiness, has_answered = self._mesh.readiness, node.answers_clients
        while problem := readiness.why_load_waits(node.number, node.service, self._now, has_answered=has_answered):
            yield problem

    def _signal(self) -> Step:
        began_at, start_s = self._now, self._mesh.subject.start_s
        while True:
            outputs = filter(None, (machine.sdk_output for machine in self._machines))
            if command_rules.is_setup_complete(outputs, waited_s=self._now - began_at, start_s=start_s):
                return
            yield "no container has signalled setup_complete"

    def _first_command(self) -> Step:
        commands = self._mesh.plan.commands
        if commands is None or commands.first is None:
            return
        answers: list[Answer] = []
        self._machines[commands.first.node].run_command(commands.first, answers.append)
        while not answers:
            yield f"{commands.first.name} has not ended"
        command_rules.check_first(commands.first, answers[0])


def _together(steps: Iterable[Step]) -> Step:
    waiting = list(steps)
    while True:
        problems = {step: next(step, None) for step in waiting}
        waiting = [step for step, problem in problems.items() if problem is not None]
        if not waiting:
            return
        yield str(problems[waiting[0]])
