"""The mesh of a compose project: the machines of its containers, with their addresses, names and volumes.

A job has a machine too, but the simulator does not know it.  Its frames take a short way, on which no fault acts.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from itertools import permutations
from pathlib import Path
from typing import Any

from faults.streams import stream
from harness.backends.containers.compose.definitions import hostname_of
from harness.backends.containers.compose.health_check import health_check
from harness.backends.containers.compose.health_watch import HealthWatch
from harness.backends.containers.compose.names import addresses, names, with_fixed_addresses
from harness.backends.containers.compose.readiness import Readiness
from harness.backends.containers.compose.storage import Storage, Store
from harness.backends.dns.service import NameService, may_hit_names
from harness.backends.dns.zone import Zone
from harness.backends.local.assertions import AssertionFiles
from harness.backends.simulated_containers.host import ContainerHost
from harness.backends.simulated_containers.mounts import user_files
from harness.backends.simulated_containers.service import Service
from harness.backends.simulated_containers.shared import SharedParts
from harness.backends.simulated_containers.start import ProjectStart
from harness.backends.simulator.host import Host, MakeNode, Transmit
from harness.backends.simulator.lockstep.kernel.spawn import UMASK
from harness.backends.simulator.lockstep.servers.host import ATTEMPT_EVERY_NS
from harness.backends.simulator.lockstep.servers.wall_start import WallStart
from harness.plan.limits import MILLISECOND, SECOND
from harness.plan.plan import Plan
from harness.subjects.adapter.addresses import FileBook
from harness.subjects.compose.project import project_of
from harness.subjects.images.cache import Image
from harness.subjects.subject import Subject

JOB_LATENCY_NS = MILLISECOND // 5
READ_ASSERTIONS_EVERY_NS = 200 * MILLISECOND
NEWEST_API = "1.46"
"""The simulator follows the rules of Docker 27 and later."""


class ProjectMesh(SharedParts):
    """Has a machine for each container, and starts them."""

    def __init__(self, images: Mapping[str, Image], plan: Plan, subject: Subject, directory: Path) -> None:
        os.umask(UMASK)  # the modes of mount points must not depend on the user's shell
        project = self.project = project_of(subject)
        self.images, self.members = images, (*project.nodes, *project.jobs)
        self._addresses = [own[0] for own in addresses(project, self.members)]
        ips = [[address.partition("/")[0]] for address in self._addresses]
        shuffle = stream(plan.seed, "names").shuffle
        self.zone = Zone(names(project, self.members), ips, list(map(hostname_of, self.members)), self._runs, shuffle)
        super().__init__(plan, subject, directory)
        self.wall_start = WallStart(subject, images.values(), user_files(project))
        self._add_places_of_jobs()
        self._numbers = {place.name.encode(): place.number for place in self.places}
        self.machines: list[ContainerHost] = []
        configs = [self.image_of(member).config for member in self.members]
        self.storage = Storage(self.members, configs, nodes=len(project.nodes))
        self.stores = {store.name: self._place_of(store) for store in self.storage.stores}
        self.assertions = AssertionFiles(len(project.nodes))
        self.watches = self._make_watches()
        self.readiness = Readiness(self.members, self.watches, start_s=subject.start_s, warn=self._warn)
        self.exits = self.readiness
        self.start = ProjectStart(self, self.machines)

    def _add_places_of_jobs(self) -> None:
        for number, job in enumerate(self.project.jobs, len(self.project.nodes)):
            data = self.directory / f"job{number}" / "data"
            own = replace(self.places[0], number=number, name=job.name, ip=self.zone.ips[number][0], data=data, role="")
            self.places.append(own)
            self.subjects[number] = self.subject

    def _place_of(self, store: Store) -> Path:
        owner = self.storage.owner(store)
        return (self.directory / "shared" if owner is None else self.places[owner].data) / store.name

    def _make_watches(self) -> dict[int, HealthWatch]:
        watches = {}
        for number, member in enumerate(self.members):
            if check := health_check(member.spec, self.image_of(member).config, api_version=NEWEST_API):
                watches[number] = HealthWatch(check, partial(self._service_of, number), start_s=self.subject.start_s)
        return watches

    def _service_of(self, number: int) -> Service | None:
        return self.machines[number].service

    def _runs(self, number: int) -> bool:
        service = self._service_of(number)
        return service is not None and service.is_up()

    def _warn(self, node: int, line: str) -> None:
        self.machines[node].log_note(line)

    @property
    def nodes(self) -> list[ContainerHost]:
        return self.machines[: len(self.project.nodes)]

    @property
    def jobs(self) -> list[ContainerHost]:
        return self.machines[len(self.project.nodes) :]

    def address_of(self, number: int) -> str:
        return self._addresses[number]

    def _make_name_service(self) -> NameService:
        service = NameService(self.plan, self.zone, self._addresses, self._tell)
        if may_hit_names(self.plan, self.subject):
            service.expect_faults(FileBook(self.directory), fixed=with_fixed_addresses(self.project))
        return service

    def make_host(self, number: int, make_node: MakeNode, **machine: Any) -> Host:
        """The jobs' machines are made with that of the last node."""
        self.prepare(number)
        machine["transmit"] = partial(self._transmit, machine["transmit"])
        self.machines.append(ContainerHost(self, number, make_node, **machine))
        if number + 1 == len(self.project.nodes):
            machine["observer"] = lambda *event: None
            for job in range(number + 1, len(self.members)):
                self.machines.append(ContainerHost(self, job, make_node, **machine))
            self._begin()
        return self.machines[number]

    def _begin(self) -> None:
        for store in self.storage.stores:
            for first, second in permutations(sorted(store.users), 2):
                neighbours = self.machines[first].interface.neighbours
                if self.machines[second].interface not in neighbours:
                    neighbours.append(self.machines[second].interface)
        for job in self.jobs:
            job.boot()
        loop = self.backend.loop  # its first events come when the nodes have booted too
        loop.at(loop.now, self.start.go_on)
        loop.at(loop.now, self._check_health)
        loop.at(loop.now, self._follow_assertions)

    def _transmit(self, usual: Transmit, source: int, peer: bytes, frame: bytes) -> None:
        target, loop = self.machines[self._numbers[peer]], self.backend.loop
        if not (target.is_job or self.machines[source].is_job):
            usual(source, peer, frame)
            return
        loop.note(b"a job's frame at %d ns: " % loop.now + frame)
        loop.at(loop.now + JOB_LATENCY_NS, target.deliver, self.places[source].name.encode(), frame)

    def _check_health(self) -> None:
        for number in self.watches:
            self.machines[number].check_health_if_due()
        self.backend.loop.at(self.backend.loop.now + ATTEMPT_EVERY_NS, self._check_health)

    def _follow_assertions(self) -> None:
        self.read_assertions()
        self.backend.loop.at(self.backend.loop.now + READ_ASSERTIONS_EVERY_NS, self._follow_assertions)

    def why_not_started(self) -> str | None:
        return self.start_problem if self.backend.loop.now < self.start.clients_begin_at * SECOND else None

    def is_late(self, node: int, now: int) -> bool:
        """Each other step of the start has a limit of its own."""
        now_s = now / SECOND
        if now_s <= self.start.clients_begin_at + self.subjects[node].start_s:
            return False
        return bool(self.machines[node].why_not_answering()) and not self.readiness.may_need_longer(node, now_s)

    def last_look(self, done: Callable[[], None]) -> None:
        def finish() -> None:
            self.assertions.finish()
            self.read_assertions()
            done()

        super().last_look(finish)

    def end_run(self) -> None:
        for job in self.jobs:
            job.end_run()
