"""Runs nodes under the node contract, and their relay if they have one, as containers in networks of their own."""

from __future__ import annotations

import asyncio
import tempfile
from collections import defaultdict
from collections.abc import Callable
from functools import partial
from pathlib import Path, PurePosixPath
from typing import Any

from faults.toxiproxy import ToxiproxyServer
from harness.backends.docker.addresses import CONTROL_PORT, MESH_PORT, RELAY_API_PORT, Subnet, endpoint_at, proxy_port
from harness.backends.docker.disks import NODE_DATA
from harness.backends.docker.engine import LIAR_IMAGE, NODE_IMAGE, RELAY_IMAGE, engine_errors
from harness.backends.docker.filter import PacketFilter
from harness.backends.docker.machines import NODE_HOME, DockerMachines, in_threads
from harness.backends.docker.tunnel import LOOPBACK
from harness.backends.docker.workshop import archive_of, last_words
from harness.backends.real.configuration import CONFIG
from harness.backends.real.contract_control import ContractControl
from harness.backends.real.hosts import ClockLead, Hosts, for_all
from harness.backends.real.readiness import wait_for_node, wait_for_relay
from harness.backends.real.relay_network import RelayNetwork
from harness.backends.real.udp_relay import make_relay_token, relay_command
from harness.plan.plan import Plan
from harness.subjects.subject import Subject
from harness.support.errors import HostError

RELAY_MEMORY = "512m"
RELAY_SYSCTLS = {"net.ipv4.tcp_syn_retries": "1"}
"""Toxiproxy accepts nothing on a link while it dials the target, and a dead or disconnected container sends no reset.

With the kernel's usual backoff, the link would stay blocked for up to a minute after the fault has ended.
"""


class DockerHosts(Hosts):
    def __init__(self, plan: Plan, subject: Subject) -> None:
        machines = DockerMachines(plan, subject)
        network = DockerNetwork(machines)
        super().__init__(machines, network, DockerControl(machines, network))


class DockerNetwork(RelayNetwork):
    def __init__(self, machines: DockerMachines) -> None:
        super().__init__(machines)
        self._machines, self._containers = machines, machines.container
        self._network_faults: defaultdict[int, set[str]] = defaultdict(set)

    @property
    def _mesh(self) -> Subnet:
        return self._machines.workshop.subnets["mesh"]

    def control_address(self, instance: int) -> str:
        host = self._machines.workshop.subnets["control"].node(instance)
        return f"{LOOPBACK}:{self._machines.tunnel.publish(host, CONTROL_PORT)}"

    def listen(self, instance: int) -> str:
        return f"{self._mesh.node(instance)}:{MESH_PORT}"

    def _entrance(self, source: int, target: int) -> str:
        return f"{self._mesh.relay}:{proxy_port(source, target)}"

    async def start(self) -> None:
        workshop = self._machines.workshop
        self._filter = PacketFilter(workshop.client, self._mesh, workshop.labels)
        if self._cluster.wiring == "relayed":
            await self._make_proxies(await self._start_relay())
        else:
            await asyncio.to_thread(self._machines.open_tunnel)

    async def _start_relay(self) -> ToxiproxyServer:
        host = self._machines.workshop.subnets["control"].relay
        with tempfile.TemporaryDirectory() as directory:
            token = None  # Toxiproxy takes none
            if self._cluster.transport == "quic":
                token = make_relay_token(Path(directory))
                listen = f"{host}:{RELAY_API_PORT}"
                command = relay_command("python3", listen, PurePosixPath(NODE_HOME), seed=self._plan.seed)
            else:
                command = ["toxiproxy-server", "-proxy-metrics", "-host", host, "-port", str(RELAY_API_PORT)]
            files = archive_of(Path(directory))
        container, _ = await asyncio.gather(
            asyncio.to_thread(self._start_relay_container, command, files),
            asyncio.to_thread(self._machines.open_tunnel),
        )

        def check(late: bool) -> None:
            container.reload()
            if container.status != "running" or late:
                raise HostError(f"the relay does not start: {last_words(container)}")

        port = self._machines.tunnel.publish(host, RELAY_API_PORT)
        return await wait_for_relay(ToxiproxyServer(LOOPBACK, port, token=token), check)

    def _start_relay_container(self, command: list[str], files: bytes) -> Any:
        """`files` is an archive.  It goes into a volume, because the rest of the container is read-only."""
        workshop = self._machines.workshop
        volume = workshop.name("relay-home")
        mounts = {volume: NODE_HOME}
        with engine_errors("the relay"):
            workshop.make_volume(volume)
            container = workshop.make_container(
                "relay", RELAY_IMAGE, command, lambda subnet: subnet.relay, RELAY_MEMORY, mounts, sysctls=RELAY_SYSCTLS
            )
            container.put_archive(NODE_HOME, files)
            self._machines.watcher.over(container)
            container.start()
            return container

    async def before_start(self, instance: int) -> None:
        if faults := self._network_faults[instance]:  # `overlaps` knows only planned times, and a fault may end late
            raise HostError(f"node {instance} cannot restart under {', '.join(sorted(faults))}")

    async def set_connected(self, node: int, *, connected: bool) -> None:
        await asyncio.to_thread(self._set_connected, node, connected)
        (self._network_faults[node].discard if connected else self._network_faults[node].add)("a disconnect")

    def _set_connected(self, node: int, connected: bool) -> None:
        container, name = self._containers[node], self._machines.workshop.name("mesh")
        with engine_errors(f"node {node}"):
            network = self._machines.workshop.client.networks.get(name)
            if connected:
                network.connect(container, **endpoint_at(self._mesh.node(node)))
            else:
                network.disconnect(container, force=True)
        if self._is_connected(node) != connected:
            raise HostError(f"node {node} is {'not in' if connected else 'still in'} the mesh's network")

    async def is_connected(self, node: int) -> bool:
        return await asyncio.to_thread(self._is_connected, node)

    def _is_connected(self, node: int) -> bool:
        with engine_errors(f"node {node}"):
            self._containers[node].reload()
        return self._machines.workshop.name("mesh") in self._containers[node].attrs["NetworkSettings"]["Networks"]

    async def drop(self, node: int, peers: list[int], fault: str) -> None:
        await asyncio.to_thread(self._filter.drop, self._containers[node], peers, fault)
        self._network_faults[node].add(fault)

    async def allow(self, node: int, peers: list[int], fault: str) -> int:
        dropped = await asyncio.to_thread(self._filter.dropped, self._containers[node], fault)
        await asyncio.to_thread(self._filter.allow, self._containers[node], peers, fault)
        self._network_faults[node].discard(fault)
        return dropped


class DockerControl(ContractControl):
    _machines: DockerMachines

    def clock_lead(self) -> ClockLead:
        return self._machines.tunnel.clock_lead

    def _put(self, instance: int, write: Callable[[Path], None]) -> None:
        self._machines.put(instance, write)

    async def install(self, instance: int) -> None:
        await asyncio.to_thread(self._install, instance)

    def _install(self, instance: int) -> None:
        subject = self._machines.subjects[instance]
        if instance in self._byzantine or not subject.image:  # our images have their own commands
            self._machines.create(instance, LIAR_IMAGE if instance in self._byzantine else NODE_IMAGE, None)
        else:
            self._machines.create(instance, subject.image, subject.command_for(Path(NODE_HOME) / CONFIG))
        self._put(instance, partial(self._configure, instance, control=f"0.0.0.0:{CONTROL_PORT}", data=NODE_DATA))

    async def start(self) -> None:
        assert not self.failpoints, "a container has no failpoints, and no plan that needs them gets here"
        machines, nodes = self._machines, range(self._cluster.nodes)
        if errors := await in_threads(nodes, self._install) or await in_threads(machines.present, machines.start):
            raise errors[0]
        await for_all(machines.present, self._ready)

    async def restart(self, instance: int) -> None:
        await asyncio.to_thread(self._machines.start, instance)
        await self._ready(instance)

    async def _ready(self, node: int) -> None:
        def check(late: bool) -> None:
            if (died := self._machines.watcher.ended(node)) is not None or late:
                said = last_words(self._machines.container[node])
                raise HostError(f"node {node} {died or 'does not answer'} while starting: {said}")

        await wait_for_node(*self.address(node), check)
