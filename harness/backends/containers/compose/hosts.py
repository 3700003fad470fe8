"""Joins the machines, the switch and the control for one run of a compose project."""

from __future__ import annotations

import asyncio
from functools import partial
from pathlib import Path

from harness.backends.containers.compose.commands import CommandControl
from harness.backends.containers.compose.control import ComposeControl
from harness.backends.containers.compose.services import Services
from harness.backends.containers.machines import ContainerMachines
from harness.backends.local.machines import LOG
from harness.backends.namespaces.network import SwitchNetwork
from harness.backends.real.hosts import Hosts, run_concurrently
from harness.plan.plan import Plan
from harness.subjects.compose.project import project_of
from harness.subjects.subject import Subject


class ComposeHosts(Hosts):
    machines: ContainerMachines
    control: ComposeControl

    def __init__(self, plan: Plan, subject: Subject) -> None:
        project = project_of(subject)
        machines = ContainerMachines(plan, subject)
        machines.other_logs = [Path("jobs", job.name, LOG) for job in project.jobs]
        self.services = Services(machines, project)
        network = SwitchNetwork(machines, subject, self.services.namespace)
        control = CommandControl if project.commands else ComposeControl
        super().__init__(machines, network, control(machines, network, subject, self.services))

    async def start(self) -> None:
        """Compose makes the containers while the holders start and get their ports, because both take a while."""
        self.machines.killed.update(range(self._nodes))  # a node counts as dead until it starts
        async with self.machines.starting():
            await self.services.prepare()
            await run_concurrently([partial(asyncio.to_thread, self.services.create), self._start_network])
            await self.control.start()
        self.control.readiness.is_up = True

    async def _start_network(self) -> None:
        await self.services.start_holders()
        await self.network.start()
