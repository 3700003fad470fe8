"""The maker of a compose project's containers, for one run.

Each container of the project has a number: the nodes come first, and then the jobs.  That is also its port of the
switch.  Each becomes a service of its own in a rewritten project, which has another name than the user's, no network,
no published port, and only volumes of this run.  One call of Compose makes them all.

A restart starts the same container again, because many services keep their data in no volume.  A wipe makes a new one.
"""

from __future__ import annotations

import asyncio
import json
from functools import partial
from pathlib import Path
from typing import Any

from harness.backends.containers.compose import definitions
from harness.backends.containers.compose.definitions import escaped, hostname_of
from harness.backends.containers.compose.health_check import HealthCheck, health_check
from harness.backends.containers.compose.names import addresses, names, with_fixed_addresses
from harness.backends.containers.compose.program import compose
from harness.backends.containers.compose.real_life import Created, RealLife
from harness.backends.containers.compose.storage import Storage
from harness.backends.containers.container import Container
from harness.backends.containers.holders import joining_options
from harness.backends.containers.machines import ContainerMachines
from harness.backends.dns.service import NameService, may_hit_names
from harness.backends.dns.zone import Zone
from harness.backends.docker.engine import engine_errors
from harness.backends.local.assertions import VARIABLE
from harness.backends.local.machines import LOG
from harness.backends.real.hosts import for_all, run_concurrently
from harness.backends.supervision.exits import OnRestart
from harness.subjects.adapter.addresses import FileBook
from harness.subjects.compose.project import ComposeProject, Spec, Step
from harness.subjects.compose.secret_values import secrets_of

ASSERTIONS = "/.knhk-assertions.jsonl"
"""Where a container has the file for its assertions."""
OUTPUT_VARIABLE, OUTPUT = "ANTITHESIS_OUTPUT_DIR", "/.knhk-output"
"""A program without the SDK writes the same lines to sdk.jsonl in this directory."""
OUTPUT_BYTES_MAX = 256 << 20
HOSTS = "/etc/hosts"


class Services:
    """Call `prepare`, then `start_holders` and `create`, then `launch`.  Methods raise HostError."""

    def __init__(self, machines: ContainerMachines, project: ComposeProject) -> None:
        self._machines, self._project = machines, project
        self.members = (*project.nodes, *project.jobs)
        """The project's containers, by their numbers."""
        self.started: dict[int, RealLife] = {}
        """The latest start of each."""
        machines.addresses = addresses(project, self.members)
        ips = [[address.partition("/")[0] for address in own] for own in machines.addresses]
        self.zone = Zone(names(project, self.members), ips, list(map(hostname_of, self.members)), self._runs)
        self._secrets = secrets_of(project.config)
        first_addresses = [own[0] for own in machines.addresses]
        self._dns = machines.dns = NameService(machines.plan, self.zone, first_addresses, machines.tell)
        self._images: list[Spec] = []
        self._holders: dict[int, Any] = {}
        self._namespaces: dict[int, str] = {}
        self._created: dict[int, Created] = {}

    def is_job(self, number: int) -> bool:
        return number >= len(self._project.nodes)

    def home(self, number: int) -> Path:
        if self.is_job(number):
            return self._machines.directory / "jobs" / self.members[number].name
        return self._machines.home(number)

    def namespace(self, number: int) -> str:
        return self._namespaces[number]

    def health_check(self, number: int) -> HealthCheck | None:
        api_version = self._machines.workshop.client.api.api_version
        return health_check(self.members[number].spec, self._images[number], api_version=api_version)

    def _runs(self, number: int) -> bool:
        return number in self._created and self._created[number].container.runs()

    async def prepare(self) -> None:
        """Make the holders and the volumes, and write the project."""
        if may_hit_names(self._machines.plan, self._machines.subjects[0]):
            self._dns.expect_faults(FileBook(self._machines.directory), fixed=with_fixed_addresses(self._project))
            self._dns.watchers.append(lambda move: self._write_hosts(move.node))
        self._images = await asyncio.to_thread(self._inspect_images)
        storage = Storage(self.members, self._images, nodes=len(self._project.nodes))
        steps = [partial(self._make_holder, number) for number in range(len(self.members))]
        steps += [partial(storage.make, store, self._machines) for store in storage.stores]
        await run_concurrently([partial(asyncio.to_thread, step) for step in steps])
        self._write_project(storage)

    def _inspect_images(self) -> list[Spec]:
        images = [self._project.image_of(member) for member in self.members]
        with engine_errors("docker"):
            api = self._machines.workshop.client.api
            configs = {image: api.inspect_image(image).get("Config") or {} for image in set(images)}
        return [configs[image] for image in images]

    def _make_holder(self, number: int) -> None:
        member = self.members[number]
        self.home(number).mkdir(parents=True, exist_ok=True)
        options = definitions.holder_options(member, self.zone.ips[number][0])
        self._holders[number] = self._machines.make_holder(member.name, **options)

    async def start_holders(self) -> None:
        async def start(number: int) -> None:
            holder = await asyncio.to_thread(self._machines.start_holder, self._holders[number])
            self._namespaces[number] = holder.namespace

        await for_all(self._holders, start)

    def _write_project(self, storage: Storage) -> None:
        services = {self._key(number): self._service(number, storage) for number in range(len(self.members))}
        for number in range(len(self.members)):
            services |= self._services_of_steps(number, storage)
        project = {"services": services, "volumes": storage.volumes(), **self._secrets.sections}
        self._file.write_text(json.dumps(project))

    def _service(self, number: int, storage: Storage) -> Spec:
        member, workshop = self.members[number], self._machines.workshop
        mounts, environment = storage.mounts(number), {}
        assertions = {"type": "bind", "source": escaped(str(self.assertions(number)))}
        if self._project.commands or not self.is_job(number):  # a job may signal setup_complete
            self.assertions(number).touch()
            self.assertions(number).chmod(0o666)
            mounts.append(assertions | {"target": ASSERTIONS})
            environment[VARIABLE] = ASSERTIONS
        if self._project.commands:
            mounts.append({"type": "tmpfs", "target": OUTPUT, "tmpfs": {"size": OUTPUT_BYTES_MAX}})
            mounts.append(assertions | {"target": f"{OUTPUT}/sdk.jsonl"})
            environment[OUTPUT_VARIABLE] = OUTPUT
        if self._dns.expects_faults and all(mount["target"] != HOSTS for mount in mounts):
            mounts.append({"type": "bind", "source": escaped(str(self._write_hosts(number))), "target": HOSTS})
        service = definitions.rewritten(
            member.spec,
            image=self._project.image_of(member),
            name=workshop.name(self._key(number)),
            holder=self._holders[number].id,
            mounts=mounts,
            environment=environment,
            labels=workshop.labels,
        )
        return service | joining_options(workshop, self._holders[number])

    def _write_hosts(self, number: int) -> Path:
        """The engine's own file would keep the container's first address."""
        file = self.home(number) / "container-hosts"
        lines = definitions.hosts_lines(self.members[number], self.zone.ips[number][0])
        file.write_text("".join(f"{line}\n" for line in lines))
        file.chmod(0o644)
        return file

    def _services_of_steps(self, number: int, storage: Storage) -> dict[str, Spec]:
        workshop = self._machines.workshop
        return {
            key: definitions.rewritten(
                step.spec,
                image=step.spec["image"],
                name=workshop.name(key),
                holder=self._holders[number].id,
                mounts=storage.mounts_of_steps(number),
                environment={},
                labels=workshop.labels,
            )
            for key, step in self._steps(number).items()
        }

    def _steps(self, number: int) -> dict[str, Step]:
        """Return the container's steps of `pre_start`, by their keys in the rewritten project."""
        steps = self._project.steps_of(self.members[number])
        return {f"{self._key(number)}-step{index}": step for index, step in enumerate(steps)}

    def _key(self, number: int) -> str:
        """The number keeps the second copy of "worker" apart from a service "worker-2"."""
        return f"{self.members[number].name}.{number}"

    @property
    def _file(self) -> Path:
        return self._machines.directory / "compose.json"

    def _compose(self, *words: str) -> None:
        compose(self._file, self._machines.workshop.name("project"), *words, variables=self._secrets.environment)

    def create(self, *numbers: int) -> None:
        """Make these containers, or all, but start none."""
        numbers = numbers or tuple(range(len(self.members)))
        keys = [key for number in numbers for key in (self._key(number), *self._steps(number))]
        self._compose("create", "--no-build", "--pull", "never", *keys)
        for number in numbers:
            member, own_key = self.members[number], self._key(number)
            by_compose = definitions.needs_compose_to_start(member.spec)
            self._created[number] = Created(
                container=self._adopt(number, own_key, member.name),
                steps=[self._adopt(number, key, step.name) for key, step in self._steps(number).items()],
                first_start=partial(self._compose, "start", own_key) if by_compose else None,
            )

    def _adopt(self, number: int, key: str, name: str) -> Container:
        workshop = self._machines.workshop
        with engine_errors(name):
            id = workshop.client.api.inspect_container(workshop.name(key))["Id"]
        return self._machines.adopt(id, name=name, log=self.home(number) / LOG)

    def launch(self, number: int, on_restart: OnRestart) -> RealLife:
        """Start a container.  Its restart policy holds until the next kill."""
        if number in self._machines.wiped:
            for container in (self._created[number].container, *self._created[number].steps):
                container.remove()
            self.create(number)
            self._machines.wiped.remove(number)
        process = self.started[number] = RealLife(
            self._created[number],
            self.members[number].spec,
            self._images[number],
            before_start=partial(self._renew_assertions, number),
            on_restart=on_restart,
        )
        process.start()
        return process

    def assertions(self, number: int) -> Path:
        """Return the file that the container's latest start has for the SDK's output."""
        return self.home(number) / "assertions"

    def _renew_assertions(self, number: int) -> None:
        """Each start needs a new file, but a container's mounts are fixed.  The engine looks the path up each time."""
        if not self.is_job(number):
            file = self._machines.environment(number)[VARIABLE]
            with engine_errors(f"the assertions of {self.members[number].name}"):
                self.assertions(number).unlink()
                self.assertions(number).hardlink_to(file)
