"""`Hosts` is a cluster of real nodes.  It joins the three parts that each real backend supplies.

    Machines      start, kill and pause processes or containers, and reach their disks (machines.py)
    Network       connects the nodes, and injects faults into the links
    NodeControl   installs the subject (the system under test), and sends requests to it

`RealBackend` and the fault handlers mostly use these parts directly.  `Hosts` has only the steps that need several
parts, such as starting the cluster.  Every method may raise HostError.

An *instance* is one process or container with its disk.  In a cluster of N nodes, instance n is node n.  Two faults
start further instances:

    twin       instance N + n has the identity of node n, and runs at the same time.  Some peers talk with the twin:
               they are its *side*.  The others talk with the original
    stranger   instance 2N + n belongs to another cluster, and runs at the address of the dead node n
"""

from __future__ import annotations

import asyncio
import shutil
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

from faults.fault import Proof
from faults.kinds.cut import Cut
from faults.kinds.link import Link
from faults.toxiproxy import ToxiproxyError
from harness.backends.backend import Answer, Op
from harness.backends.real.machines import Machines
from harness.subjects.subject import Subject
from harness.support.errors import HostError, NotReady
from harness.support.redaction import known_secrets

BYZANTINE_MODULE = "faults.byzantine"
"""The Python module that runs in place of the subject on a Byzantine node."""
NO_NETWORK = "these nodes have no network of their own"
"""The error of a network that cannot disconnect a node or filter its packets."""
REQUEST_TIMEOUT_S = 2.0
"""The default timeout of the harness's own requests to a node, such as GET /status."""
T = TypeVar("T")
Sides = Mapping[int, frozenset[int]]
"""For each node that has a twin, the nodes that talk with the twin."""


class Traffic(NamedTuple):
    """The bytes that the network has forwarded from an instance to its peers, and back on the same connections."""

    sent: int
    answered: int


class ClockLead(NamedTuple):
    """How far the clocks of the nodes' machine are ahead of the harness's clocks (ns), without any skew."""

    monotonic: int = 0
    wall: int = 0


class Network(ABC):
    """The links between the nodes.  Methods that are not async block, so call them in a thread."""

    def __init__(self, machines: Machines) -> None:
        self._seat, self._plan, self._cluster = machines.seat, machines.plan, machines.plan.cluster
        self._silent: set[int] = set()
        self.counts: list[tuple[int, str, dict[str, Any]]] = []
        """After `stop`, the events that say what each node has sent: node, name and data."""

    @abstractmethod
    async def start(self) -> None:
        """Make a link from every node to every other."""

    def make_ordinary(self) -> None:
        """Give each link the latency and loss that it has without faults, unless `start` has already done so."""
        return

    @abstractmethod
    def apply(self, name: str, fault: Cut | Link) -> Proof:
        """Put the fault with the id `name` on its links, and return the confirmation for the history."""

    @abstractmethod
    def lift(self, name: str, fault: Cut | Link) -> Proof:
        """Remove the fault from its links, and return its effects if this network counts them."""

    @abstractmethod
    def add(self, instances: Iterable[int]) -> None:
        """Create the links from `instances` to their peers, unless they exist."""

    @abstractmethod
    def route(self, sides: Sides) -> None:
        """Connect each link to a twin, to an original or to nothing, as `relay_network.reached_instance` says."""

    @abstractmethod
    def traffic(self, instance: int) -> Traffic:
        """Return the bytes that the instance has exchanged with its peers so far."""

    def received(self, node: int) -> int | None:
        """Return the bytes that have reached the node so far, or None if they are not counted."""
        return None

    @abstractmethod
    def _set_silent(self, node: int, *, silent: bool) -> None:
        """Start or stop hiding from the node's peers that its connections have closed."""

    async def silence(self, node: int) -> None:
        """Hide the node's death from its peers until it restarts.  A machine that loses power closes no connections."""
        if node not in self._silent:
            self._silent.add(node)
            await asyncio.to_thread(self._set_silent, node, silent=True)

    async def before_start(self, instance: int) -> None:
        """Undo `silence` for the address at which the instance is about to start.

        `seat` is the instance that owns this address: the instance itself, or the node that a stranger replaces.
        """
        if (seat := self._seat(instance)) in self._silent:
            self._silent.remove(seat)
            await asyncio.to_thread(self._set_silent, seat, silent=False)

    async def set_connected(self, node: int, *, connected: bool) -> None:
        """Disconnect the node from its peers, or reconnect it, and confirm this.  Its control API stays reachable."""
        raise HostError(NO_NETWORK)

    async def is_connected(self, node: int) -> bool:
        """Return whether the node is connected to the network of its peers."""
        raise HostError(NO_NETWORK)

    async def drop(self, node: int, peers: list[int], fault: str) -> None:
        """For `fault`, make the node's packet filter drop packets from `peers`, and confirm that the rules are set."""
        raise HostError(NO_NETWORK)

    async def allow(self, node: int, peers: list[int], fault: str) -> int:
        """Remove the rules that `drop` has set for `fault`.  Return how many packets they have dropped."""
        raise HostError(NO_NETWORK)

    async def start_problem(self) -> str | None:
        """Return one line if the network has harmed the nodes without any fault.  That may explain a failed start."""
        return None

    def broken(self) -> str | None:
        """Return one line if a process of this network has failed, or else None."""
        return None

    @abstractmethod
    async def stop(self) -> None: ...


class NodeControl(ABC):
    """Installs the subject on the machines, and talks to it: through its HTTP control API, or a user's adapter."""

    network_name: str

    @abstractmethod
    def agents(self) -> list[str]:
        """Return the id of each node.  The ids are known before `start`."""

    @abstractmethod
    def install(self, instance: int) -> Awaitable[None]:
        """Create all that a dead instance needs to start.  An existing disk is kept."""

    @abstractmethod
    async def start(self) -> None:
        """Install all nodes, and start those that are present.  Return when these are ready."""

    @abstractmethod
    async def restart(self, instance: int) -> None:
        """Start a dead instance that is already installed."""

    @abstractmethod
    async def invoke(self, instance: int, op: Op) -> Answer:
        """Send one client operation to the instance, and return the answer."""

    @abstractmethod
    async def status(self, instance: int, timeout_s: float = REQUEST_TIMEOUT_S) -> Any:
        """Return the instance's status, with at least its "state" and its "wall" clock.  Raises NoAnswer."""

    @abstractmethod
    async def leave(self, node: int) -> None:
        """Tell the node that it will leave for good.  Raises NoAnswer."""

    @abstractmethod
    async def set_clock(self, node: int, offset_ns: int) -> None:
        """Set the offset of a running node's wall clock.  Raises NoAnswer."""

    @abstractmethod
    async def preset_clock(self, node: int, offset_ns: int) -> None:
        """Set the offset of a dead or paused node's wall clock, just before the node runs again."""

    def clock_lead(self) -> ClockLead:
        """Return how far the clocks of the nodes' machine are ahead.  They are not, if the harness runs there too."""
        return ClockLead()

    def take_events(self) -> list[tuple[int, str, int, dict[str, Any]]]:
        """Return the events that nodes have pushed since the last call: node, name, monotonic time and data."""
        return []

    def ends_run(self) -> bool:
        """Return whether the run should end early, because a node has failed and the rest would show nothing more.

        Raises CannotFollow if the subject has done something that this backend cannot carry out.
        """
        return False

    async def observe_after_load(self) -> None:
        """Observe what only shows after the last operation.  This is not called if the run is aborted."""
        return

    def broken(self) -> str | None:
        """Return one line if the harness's side of the control has failed, or else None."""
        return None

    @abstractmethod
    async def stop(self) -> None: ...


class Hosts:
    """The machines, the network and the control of one cluster."""

    def __init__(self, machines: Machines, network: Network, control: NodeControl) -> None:
        self.machines, self.network, self.control = machines, network, control
        self._nodes = machines.plan.cluster.nodes
        self._sides: dict[int, frozenset[int]] = {}
        self._rewiring = asyncio.Lock()
        self._traffic_before: dict[int, Traffic] = {}  # twin or stranger -> the traffic of its links before its start

    async def start(self) -> None:
        """Start the network and the nodes, and return when the nodes are ready."""
        self.machines.killed.update(range(self._nodes))  # a node counts as dead until it starts
        async with self.machines.starting():
            await self.network.start()
            if self.machines.collects_spans:
                await self.machines.start_collector()
            try:
                await self.control.start()
            except NotReady as error:
                if cause := await self.network.start_problem():
                    error.args = (f"{cause}. So {error}",)
                raise

    async def restart(self, instance: int) -> None:
        await self.network.before_start(instance)
        await self.control.restart(instance)

    async def install(self, instance: int, subject: Subject) -> None:
        """Make a dead instance run `subject` from its next start, on the same disk."""
        self.machines.subjects[instance] = subject
        self.machines.killed.add(instance)
        await self.control.install(instance)

    def broken(self) -> str | None:
        """Return one line if a part of the harness has failed.  Such a run proves nothing.

        Call this again after `stop`, which may reveal a failure.
        """
        return self.control.broken() or self.network.broken() or self.machines.broken()

    async def stop(self, artifacts: Path | None) -> dict[int, str]:
        """Stop and remove everything.  Return how each node exited that did not exit cleanly.  Safe to call twice."""
        try:
            await self.control.stop()
            bad_exits = await self.machines.stop()
            await self.network.stop()  # Toxiproxy counts a connection only when it has closed
            return bad_exits
        finally:
            await self.machines.remove(artifacts)

    async def start_twin(self, node: int, side: Collection[int]) -> int:
        """Start a second instance of the node, with the same identity and a copy of its disk.  Return the instance.

        The twin talks only with the nodes in `side` and with other twins.  The original talks only with the other
        nodes, and with the originals of other twins.  Link faults do not act on the connections that a twin dials.
        Call `stop_twin` even after an error.
        """
        if node in self._sides:
            raise HostError(f"node {node} has a twin already")
        twin = self._nodes + node
        await self._rewire(self.network.add, [twin])
        await self._create_instance(twin)
        self._sides[node] = frozenset(side)
        await self._rewire(self.network.route, dict(self._sides))
        with closing(await self.machines.copy_disk(node)) as copy:
            await self.machines.restore_disk(twin, copy)
        await self.restart(twin)
        return twin

    async def move_twins(self, side: Collection[int]) -> None:
        """Let all twins talk with the nodes in `side` from now on, and their originals with the other nodes."""
        self._sides = dict.fromkeys(self._sides, frozenset(side))
        await self._rewire(self.network.route, dict(self._sides))

    async def stop_twin(self, node: int) -> Traffic:
        """Kill the node's twin, and restore the links of the original.  Return the twin's traffic."""
        try:
            return await self._stop_instance(self._nodes + node)
        finally:
            if self._sides.pop(node, None) is not None:
                await self._rewire(self.network.route, dict(self._sides))

    async def start_stranger(self, node: int) -> int:
        """Start a node of another cluster at the address of a dead node.  Call `stop_stranger` even after an error."""
        stranger = 2 * self._nodes + node
        await self._create_instance(stranger)
        await self.restart(stranger)
        return stranger

    async def stop_stranger(self, node: int) -> Traffic:
        """Kill the stranger at the node's address, and return its traffic."""
        return await self._stop_instance(2 * self._nodes + node)

    async def _create_instance(self, instance: int) -> None:
        """Install a twin or a stranger with an empty disk, and begin to count its traffic."""
        before = await self._rewire(self.network.traffic, self.machines.seat(instance))
        if instance in self.machines.subjects:
            await self.machines.kill(instance, wipe=True)
        await self.install(instance, self.machines.subjects[instance % self._nodes])
        self._traffic_before[instance] = before

    async def _stop_instance(self, instance: int) -> Traffic:
        """Kill a twin or a stranger, and return its traffic.  Do nothing if it was never installed."""
        before = self._traffic_before.pop(instance, None)
        if before is None:
            return Traffic(0, 0)
        await self.machines.kill(instance, wipe=False)
        after = await self._rewire(self.network.traffic, self.machines.seat(instance))
        return Traffic(after.sent - before.sent, after.answered - before.answered)

    async def _rewire(self, method: Callable[[Any], T], argument: object) -> T:
        """Call a blocking method of the network in a thread.  Only one such call runs at a time."""
        try:
            async with self._rewiring:
                return await asyncio.to_thread(method, argument)
        except ToxiproxyError as error:
            raise HostError(f"the relay takes no proxies: {error}") from None


async def for_all(nodes: Iterable[int], action: Callable[[int], Awaitable[None]]) -> None:
    """Await `action(node)` for all nodes concurrently.  The first error cancels the other calls, and is raised."""
    tasks = [asyncio.ensure_future(action(node)) for node in nodes]
    try:
        await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def run_concurrently(steps: Sequence[Callable[[], Awaitable[None]]]) -> None:
    """Await all steps concurrently.  The first error cancels the other steps, and is raised."""
    await for_all(range(len(steps)), lambda step: steps[step]())


def proxy_name(source: int, target: int) -> str:
    """Return the name of the proxy that `source` dials to reach `target`."""
    return f"{source}-{target}"


def keep_file(source: Path, target: Path) -> None:
    """Copy a node's file into the run's artifacts, without its secrets.  Skip sockets and symlinks.

    If the copy fails, write the reason into TARGET.not-kept.
    """
    try:
        if source.is_file() and not source.is_symlink():
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(source, target)
            known_secrets().in_file(target)
    except OSError as error:
        with suppress(OSError):
            target.unlink(missing_ok=True)
            target.parent.mkdir(parents=True, exist_ok=True)
            (target.parent / f"{target.name}.not-kept").write_text(f"{error.strerror}\n")


def node_directory(artifacts: Path, node: int) -> Path:
    """Return the directory for a node's artifacts, and try to create it."""
    directory = artifacts / f"node{node}"
    with suppress(OSError):
        directory.mkdir(parents=True, exist_ok=True)
    return directory
