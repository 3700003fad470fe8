"""Runs the nodes, and the relay if the wiring needs one, as Docker containers in two networks of their own."""

from __future__ import annotations

import asyncio
import secrets
import sys
import tarfile
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from itertools import combinations
from pathlib import Path
from typing import IO, Any

import aiohttp
from docker.errors import DockerException
from nacl.signing import SigningKey

from faults.kinds import kind_of
from faults.kinds.cut import Cut
from faults.kinds.disconnect import Disconnect
from faults.kinds.kill import Kill
from faults.planned import At, PlannedFault, capabilities_needed
from faults.toxiproxy import ToxiproxyError, ToxiproxyServer
from harness.backends.docker.addresses import CONTROL_PORT, MESH_PORT, RELAY_API_PORT, Subnet, proxy_port
from harness.backends.docker.engine import (
    LIAR_IMAGE,
    NODE_IMAGE,
    RELAY_IMAGE,
    connect,
    engine_errors,
    problem_here,
    reason,
)
from harness.backends.docker.filter import PacketFilter, try_filter
from harness.backends.docker.leftovers import remove_leftovers
from harness.backends.docker.watcher import ContainerWatcher, Life, life_of
from harness.backends.docker.workshop import Workshop, archive_of, last_words, own_directory
from harness.backends.real.configuration import CONFIG, DATA, make_node_files, write_clock, write_configuration
from harness.backends.real.hosts import Hosts, node_directory, proxy_name
from harness.backends.real.links import traffic_of
from harness.backends.real.readiness import READY_EVERY_S, READY_SECONDS, answers
from harness.backends.real.shortage import Shortage
from harness.errors import BadInput, HostError
from harness.output import say
from harness.plan.plan import Plan, byzantine_seats, fault_nodes
from harness.subject import Subject

STOP_SECONDS = 10
"""The node contract allows a node this long to end after SIGTERM."""
NODE_MEMORY = "256m"
RELAY_MEMORY = "512m"
RELAY_SYSCTLS = {"net.ipv4.tcp_syn_retries": "1"}
"""Toxiproxy accepts nothing on a link while it dials the target, and a dead or disconnected container sends no reset.

With the kernel's usual backoff, the link would stay blocked for up to a minute after the fault has ended.
"""
LOG_BYTES_MAX = 20_000_000
DATA_BYTES_MAX = 1_000_000_000
"""If a node leaves more data than this, its data is not kept."""
CAPABILITIES = ("disconnect", "filter")
SETTLE_NS = 1_500_000_000
"""Faults on containers take at most this long to begin or to end."""
NODE_HOME = "/node"
NODE_VOLUME = "/data"
NODE_DATA = f"{NODE_VOLUME}/{DATA}"


class DockerHosts(Hosts):
    """The containers of one run of `plan`.  `harness.backends.real.hosts.Hosts` documents the methods."""

    name = "docker"

    def __init__(self, plan: Plan, subject: Subject) -> None:
        self._cluster = plan.cluster
        self._seed = plan.seed
        self._subject = subject
        self._image = subject.image or NODE_IMAGE
        self._nodes = [make_node_files() for _ in range(plan.cluster.nodes)]
        self._liars = byzantine_seats(plan)
        self._authority = SigningKey.generate()
        self.network_name = f"run-{secrets.token_hex(8)}"
        self._workshop: Workshop | None = None
        self._containers: dict[int, Any] = {}
        self._killed: set[int] = set()
        self._wiped: set[int] = set()
        self._network_faults: defaultdict[int, set[str]] = defaultdict(set)
        self._relay: ToxiproxyServer | None = None
        self._up = False
        self._lives: dict[int, Life] = {}
        self._vigil: ContainerWatcher | None = None
        self._unasked: str | None = None
        self._filter: PacketFilter | None = None
        self._shortage = Shortage()
        self._disk: Path | None = None  # the engine's disk, if the engine runs on this machine
        self._traffic: dict[int, int] = {}

    def agents(self) -> list[str]:
        return [files.agent for files in self._nodes]

    def control(self, node: int) -> tuple[str, str]:
        return f"{self._made.subnets['control'].node(node)}:{CONTROL_PORT}", self._nodes[node].token

    def relay(self) -> ToxiproxyServer:
        assert self._relay is not None
        return self._relay

    @property
    def _made(self) -> Workshop:
        assert self._workshop is not None
        return self._workshop

    @property
    def _watch(self) -> ContainerWatcher:
        assert self._vigil is not None
        return self._vigil

    @property
    def _mesh(self) -> Subnet:
        return self._made.subnets["mesh"]

    async def start(self, failpoints: dict[int, list[str]]) -> None:
        """Remove what killed harnesses have left.  Then start the relay, if the wiring needs one, and all nodes.

        `failpoints` must be empty, because containers have no failpoints.
        """
        assert not failpoints, "a container has no failpoints, and no plan that needs them gets here"
        await asyncio.to_thread(remove_leftovers)
        self._workshop = Workshop(await asyncio.to_thread(connect))
        try:
            await self._bring_up()
        except BaseException:  # also after a cancellation, because its threads continue
            self._workshop.close()
            raise
        self._up = True

    async def _bring_up(self) -> None:
        assert self._workshop is not None
        self._disk = await asyncio.to_thread(self._find_disk)
        await asyncio.to_thread(self._workshop.make_networks)
        self._filter = PacketFilter(self._workshop.client, self._mesh, self._workshop.labels)
        self._vigil = ContainerWatcher(self._workshop.client, self._workshop.run)
        await asyncio.to_thread(self._vigil.begin)
        if self._cluster.wiring == "relayed":
            self._relay = await self._start_relay()
            await asyncio.to_thread(self._make_proxies)
        await self._all(lambda node: asyncio.to_thread(self._create, node))
        await self._all(lambda node: asyncio.to_thread(self._start, node))
        await self._all(self._ready)

    def _find_disk(self) -> Path | None:
        with engine_errors("docker info"):
            root = self._made.client.info().get("DockerRootDir")
        return Path(root) if root else None

    async def _start_relay(self) -> ToxiproxyServer:
        host = self._made.subnets["control"].relay
        if self._cluster.transport == "quic":
            command = ["python3", "-m", "faults.relay_udp", "--listen", f"{host}:{RELAY_API_PORT}"]
            command += ["--seed", str(self._seed)]
        else:
            command = ["toxiproxy-server", "-proxy-metrics", "-host", host, "-port", str(RELAY_API_PORT)]
        container = await asyncio.to_thread(self._start_relay_container, command)
        relay = ToxiproxyServer(host, RELAY_API_PORT)
        until = time.monotonic() + READY_SECONDS
        while True:
            try:
                await asyncio.to_thread(relay.version)
                return relay
            except ToxiproxyError:
                await asyncio.to_thread(container.reload)
                if container.status != "running" or time.monotonic() > until:
                    said = await asyncio.to_thread(last_words, container)
                    raise HostError(f"the relay does not start: {said}") from None
                await asyncio.sleep(READY_EVERY_S)

    def _start_relay_container(self, command: list[str]) -> Any:
        with engine_errors("the relay"):
            container = self._made.make_container(
                "relay", RELAY_IMAGE, command, lambda subnet: subnet.relay, RELAY_MEMORY, sysctls=RELAY_SYSCTLS
            )
            self._watch.over(container)
            container.start()
            return container

    def _make_proxies(self) -> None:
        nodes, mesh = range(self._cluster.nodes), self._mesh
        proxies = [
            {
                "name": proxy_name(source, target),
                "listen": f"{mesh.relay}:{proxy_port(source, target)}",
                "upstream": f"{mesh.node(target)}:{MESH_PORT}",
            }
            for source in nodes
            for target in nodes
            if source != target
        ]
        try:
            self.relay().populate(proxies)
        except ToxiproxyError as error:
            raise HostError(f"the relay takes no proxies: {error}") from None

    def _create(self, node: int) -> None:
        """Make a node's container with its volumes and its configuration, but do not start it."""
        command = self._subject.command_for(Path(NODE_HOME) / CONFIG) if self._subject.image else None
        made = self._made
        mounts = {made.name(f"data{node}"): NODE_VOLUME, made.name(f"home{node}"): NODE_HOME}
        with engine_errors(f"node {node}"):
            for volume in mounts:
                made.make_volume(volume)
            image = LIAR_IMAGE if node in self._liars else self._image
            if node in self._liars:
                command = None  # the image has its own command
            container = made.make_container(
                f"node{node}", image, command, lambda subnet: subnet.node(node), NODE_MEMORY, mounts
            )
            self._containers[node] = container
            container.put_archive(NODE_VOLUME, own_directory(DATA))
            container.put_archive(NODE_HOME, self._configuration(node))

    def _configuration(self, node: int) -> bytes:
        """Return the node's configuration, key and token as a tar archive."""
        mesh = self._mesh
        peers = [peer for peer in range(self._cluster.nodes) if peer != node]
        relayed = self._cluster.wiring == "relayed"
        addresses = {
            peer: f"{mesh.relay}:{proxy_port(node, peer)}" if relayed else f"{mesh.node(peer)}:{MESH_PORT}"
            for peer in peers
        }
        with tempfile.TemporaryDirectory() as directory:
            write_configuration(
                Path(directory),
                self._cluster,
                node,
                self._nodes,
                network=self.network_name,
                authority=self._authority,
                listen=f"{mesh.node(node)}:{MESH_PORT}",
                control=f"0.0.0.0:{CONTROL_PORT}",
                peer_addresses=addresses,
                data=NODE_DATA,
            )
            return archive_of(Path(directory))

    def _start(self, node: int) -> None:
        self._killed.discard(node)
        self._watch.started(node)
        container = self._containers[node]
        with engine_errors(f"node {node}"):
            container.start()
            container.reload()
        self._lives[node] = life_of(container)

    async def _all(self, what: Callable[[int], Any]) -> None:
        results = await asyncio.gather(*map(what, range(self._cluster.nodes)), return_exceptions=True)
        for result in results:
            if isinstance(result, BaseException):
                raise result

    async def _ready(self, node: int) -> None:
        until = time.monotonic() + READY_SECONDS
        async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=2.0)) as session:
            while not await answers(session, *self.control(node)):
                died = self._watch.ended(node)
                if died is not None or time.monotonic() > until:
                    said = await asyncio.to_thread(last_words, self._containers[node])
                    raise HostError(f"node {node} {died or 'does not answer'} while starting: {said}")
                await asyncio.sleep(READY_EVERY_S)

    def broken(self) -> str | None:
        """Return one line if the disk is full, or if the relay, a packet filter or the engine's events have failed.

        After `stop`, this also reports errors of the engine at the end of the run.
        """
        lacking = self._shortage.look(self._disk)
        return lacking or (self._vigil.broken() if self._vigil is not None else None) or self._unasked

    def ended(self, node: int) -> str | None:
        how = None if node in self._killed or self._vigil is None else self._vigil.ended(node)
        return None if how is None else f"{how}: {last_words(self._containers[node])}"

    async def kill(self, node: int, *, wipe: bool) -> None:
        """Send SIGKILL.  With `wipe`, also remove the container and its data volume.  `restart` then makes new ones."""
        self._killed.add(node)
        await asyncio.to_thread(self._kill, node, wipe)

    def _kill(self, node: int, wipe: bool) -> None:
        container = self._containers[node]
        with engine_errors(f"node {node}"):
            container.reload()
            if container.status != "exited":  # another fault may have killed it already
                container.kill()  # the engine unfreezes a paused container after the signal, so the node never runs
                container.wait(timeout=STOP_SECONDS)
            if wipe:
                container.remove(force=True, v=True)  # v=True removes the volumes that its image declares
                self._made.client.volumes.get(self._made.name(f"data{node}")).remove(force=True)
                self._wiped.add(node)

    async def restart(self, node: int) -> None:
        """Start the node's container again.  After a wipe, first make a new container with an empty volume."""
        if self._network_faults[node]:  # `overlaps` knows only planned times, and a fault may end late
            raise HostError(f"node {node} cannot restart under {', '.join(sorted(self._network_faults[node]))}")
        await asyncio.to_thread(self._replace_wiped, node)
        await asyncio.to_thread(self._start, node)
        await self._ready(node)

    def _replace_wiped(self, node: int) -> None:
        if node in self._wiped:
            self._create(node)
            self._wiped.discard(node)

    async def preset_clock(self, node: int, offset_ns: int) -> None:
        await asyncio.to_thread(self._preset_clock, node, offset_ns)

    def _preset_clock(self, node: int, offset_ns: int) -> None:
        self._replace_wiped(node)
        with tempfile.TemporaryDirectory() as directory, engine_errors(f"node {node}"):
            write_clock(Path(directory), offset_ns)
            self._containers[node].put_archive(NODE_HOME, archive_of(Path(directory)))

    def life(self, node: int) -> str:
        """Return a text that is different after each start of the node: the container's id and its start time."""
        container = self._containers[node]
        with engine_errors(f"node {node}"):
            container.reload()
        return f"{container.id}:{container.attrs['State']['StartedAt']}"

    def is_empty(self, node: int) -> bool:
        """Return whether the node has no data, because a wipe has removed its data volume."""
        try:
            with engine_errors(f"node {node}"):
                self._made.client.volumes.get(self._made.name(f"data{node}"))
        except HostError:
            return node in self._wiped
        return False

    async def pause(self, node: int) -> None:
        """Freeze the container."""
        await asyncio.to_thread(self._freeze, node, True)

    async def resume(self, node: int) -> None:
        """Unfreeze the container."""
        await asyncio.to_thread(self._freeze, node, False)

    def _freeze(self, node: int, frozen: bool) -> None:
        if self.paused(node) == frozen:
            return
        container = self._containers[node]
        with engine_errors(f"node {node}"):
            container.pause() if frozen else container.unpause()
        if self.paused(node) != frozen:
            raise HostError(f"node {node} does not {'stand still' if frozen else 'go on'}")

    def paused(self, node: int) -> bool:
        with engine_errors(f"node {node}"):
            self._containers[node].reload()
        return bool(self._containers[node].status == "paused")

    def failpoint(self, node: int) -> str | None:
        """Return None, because containers have no failpoints."""
        return None

    async def disconnect(self, node: int) -> None:
        """Disconnect the container from the network `mesh`."""
        await asyncio.to_thread(self._set_connected, node, False)
        self._network_faults[node].add("a disconnect")

    async def reconnect(self, node: int) -> None:
        """Connect the container to the network `mesh` again, with its old address."""
        await asyncio.to_thread(self._set_connected, node, True)
        self._network_faults[node].discard("a disconnect")

    def _set_connected(self, node: int, connected: bool) -> None:
        container, name = self._containers[node], self._made.name("mesh")
        with engine_errors(f"node {node}"):
            network = self._made.client.networks.get(name)
            if connected:
                network.connect(container, ipv4_address=self._mesh.node(node))
            else:
                network.disconnect(container, force=True)
        if self._is_connected(node) != connected:
            raise HostError(f"node {node} is {'not in' if connected else 'still in'} the mesh's network")

    async def is_connected(self, node: int) -> bool:
        return await asyncio.to_thread(self._is_connected, node)

    def _is_connected(self, node: int) -> bool:
        with engine_errors(f"node {node}"):
            self._containers[node].reload()
        return self._made.name("mesh") in self._containers[node].attrs["NetworkSettings"]["Networks"]

    async def drop(self, node: int, peers: list[int], fault: str) -> None:
        assert self._filter is not None
        await asyncio.to_thread(self._filter.drop, self._containers[node], peers, fault)
        self._network_faults[node].add(fault)

    async def allow(self, node: int, peers: list[int], fault: str) -> int:
        assert self._filter is not None
        dropped = await asyncio.to_thread(self._filter.dropped, self._containers[node], fault)
        await asyncio.to_thread(self._filter.allow, self._containers[node], peers, fault)
        self._network_faults[node].discard(fault)
        return dropped

    def containers(self) -> frozenset[str]:
        return frozenset(self._workshop.containers if self._workshop else ())

    def memory(self) -> dict[int, int]:
        """Return the resident bytes of all processes in each node's container.

        The numbers come from the engine's `ps`, because its own statistics take a second for each node.
        """
        found = {}
        for node, container in self._containers.copy().items():
            with suppress(DockerException, OSError):
                processes = container.top(ps_args="-o pid,rss")["Processes"] or ()  # none if it is just ending
                found[node] = sum(int(kilobytes) * 1024 for _, kilobytes in processes)
        return found

    def traffic(self) -> dict[int, int]:
        return self._traffic

    async def stop(self, artifacts: Path | None) -> dict[int, str]:
        """End all nodes, copy their logs and data to `artifacts`, and remove all that the run has made in Docker.

        Return how a node ended, for each node that ended wrongly.
        """
        bad: dict[int, str] = {}
        if self._workshop is None:
            return bad
        self._workshop.close()
        try:
            if self._up:  # nodes that never came up need no orderly end
                await asyncio.to_thread(self._watch.end)
                await self._gather(lambda node: self._end(node, bad))
                if self._relay is not None:
                    self._traffic = await asyncio.to_thread(traffic_of, self._relay)
            if artifacts is not None:
                await self._gather(lambda node: self._keep(node, artifacts))
        finally:
            self._shortage.look(self._disk)  # a last time, because the removal frees disk space
            workshop, self._workshop = self._workshop, None
            if self._vigil is not None:
                self._vigil.close()
            for line in await asyncio.to_thread(workshop.remove_all):
                say(f"left behind: {line}", file=sys.stderr)
        return bad

    async def _gather(self, what: Callable[[int], None]) -> None:
        """Call `what` for all nodes in parallel.

        An error with one node does not stop the others; `broken` reports it.
        """
        work = (asyncio.to_thread(what, node) for node in self._containers)
        for result in await asyncio.gather(*work, return_exceptions=True):
            if isinstance(result, Exception):
                self._unasked = self._unasked or f"{type(result).__name__}: {result}"

    def _end(self, node: int, bad: dict[int, str]) -> None:
        if node in self._killed or self._watch.ended(node) is not None:
            return  # a fault has killed it, or its end is already known
        try:
            with engine_errors(f"node {node}"):
                how = self._ask_to_end(node)
        except HostError as error:
            self._unasked = str(error)
            return
        if how is not None:
            bad[node] = how

    def _ask_to_end(self, node: int) -> str | None:
        """End a node by SIGTERM.  Return one line if it ended wrongly, or if it had ended or restarted before.

        An event of the engine can be missed, but the engine's record of the container shows every restart.
        """
        container, life = self._containers[node], self._lives[node]
        container.reload()
        if container.status not in ("paused", "running"):
            return f"had ended before (exit {container.attrs['State']['ExitCode']}): {last_words(container)}"
        if life_of(container) != life:
            return f"ended and was started anew, not by the harness: {life_of(container)} instead of {life}"
        if container.status == "paused":
            container.unpause()
        container.stop(timeout=STOP_SECONDS)
        code = container.wait(timeout=STOP_SECONDS)["StatusCode"]
        return f"exit {code} after SIGTERM: {last_words(container)}" if code != 0 else None

    def _keep(self, node: int, artifacts: Path) -> None:
        """Copy the node's log and data to `artifacts`, but no keys and tokens."""
        kept, container = node_directory(artifacts, node), self._containers[node]
        with suppress(DockerException, OSError):
            (kept / "node.log").write_bytes(container.logs(tail=100_000)[-LOG_BYTES_MAX:])
        try:
            with tempfile.TemporaryFile() as archive:
                self._fetch_data(node, archive)
                with tarfile.open(fileobj=archive) as tar:
                    tar.extractall(kept, filter="data")
        except (DockerException, tarfile.TarError, OSError) as error:
            say(f"node {node}: its data is not kept: {reason(error)}", file=sys.stderr)

    def _fetch_data(self, node: int, archive: IO[bytes]) -> None:
        chunks, _ = self._containers[node].get_archive(NODE_DATA)
        for chunk in chunks:
            if archive.tell() + len(chunk) > DATA_BYTES_MAX:
                raise OSError(f"it is more than {DATA_BYTES_MAX} bytes")
            archive.write(chunk)
        archive.seek(0)


def missing_here(plan: Plan, subject: Subject) -> list[str]:
    """Return what this machine lacks for the plan, with how to get it.

    Raises BadInput if the subject names an image that is missing.
    """
    liars = (LIAR_IMAGE,) if byzantine_seats(plan) else ()
    ours = () if subject.image else (NODE_IMAGE,)
    problem = problem_here((*ours, RELAY_IMAGE, *liars))
    if problem is not None:
        return [f"containers ({problem})"]
    problem = problem_here((subject.image,)) if subject.image else None
    if problem is not None:  # the user named this image, so this is wrong input
        raise BadInput(subject.name, "image", problem)
    if any("filter" in capabilities_needed(one) for one in plan.faults):
        problem = filter_problem_here()
    return [f"packet filter ({problem})"] if problem is not None else []


def overlaps(plan: Plan) -> list[str]:
    """Return a text for each pair of planned faults that overlap on one container but exclude each other.

    For example, a kill excludes a packet filter cut, because a restart of the container removes the filter's rules.
    """
    alone: list[tuple[str, PlannedFault, set[int]]] = []
    for one in plan.faults:
        if isinstance(one.fault, Disconnect | Kill) or (isinstance(one.fault, Cut) and one.fault.by == "filter"):
            alone.append((kind_of(one.fault), one, set(fault_nodes(one))))
    found = []
    for (name, one, nodes), (other_name, other, others) in combinations(alone, 2):
        both_cut = isinstance(one.fault, Cut) and isinstance(other.fault, Cut)
        if nodes & others and not both_cut and (name, other_name) != ("kill", "kill") and _overlap(one, other):
            found.append(f"{name} and {other_name} of node {min(nodes & others)} at one time")
    return found


def _overlap(one: PlannedFault, other: PlannedFault) -> bool:
    """Return whether both faults may be in force at the same time.  This is assumed if one of them has a trigger."""
    if not isinstance(one.start, At) or not isinstance(other.start, At):
        return True
    first, second = sorted((one, other), key=lambda fault: fault.start.at_ns)  # type: ignore[union-attr]
    assert isinstance(first.start, At) and isinstance(second.start, At)
    end = None if first.duration_ns is None else first.start.at_ns + first.duration_ns + SETTLE_NS
    return end is None or second.start.at_ns < end


@cache
def filter_problem_here() -> str | None:
    """Return one line if packet filter rules cannot be set in containers here, else None.

    This is tried only once in a process.
    """
    client = connect()
    try:
        return try_filter(client)
    finally:
        client.close()
