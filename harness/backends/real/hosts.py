"""A cluster of real nodes has three parts: its machines, its network, and the control of its subject.

Faults use the parts directly.  `Hosts` has only the steps that need more than one part.  Every method may raise
HostError.  `machines` says what an instance is.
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

BYZANTINE_MODULE = "faults.byzantine"
"""The program that runs as a Byzantine node, whatever the subject is."""
NO_NETWORK = "these nodes have no network of their own"
REQUEST_TIMEOUT_S = 2.0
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
    """The links between the nodes.  Methods that are not async block."""

    def __init__(self, machines: Machines) -> None:
        self._seat, self._plan, self._cluster = machines.seat, machines.plan, machines.plan.cluster
        self._silent: set[int] = set()
        self.counts: list[tuple[int, str, dict[str, Any]]] = []
        """After `stop`, the events that say what each node has sent: node, name and data."""

    @abstractmethod
    async def start(self) -> None:
        """Make a link from every node to every other."""

    def make_ordinary(self) -> None:
        """Give the links their latency and loss without faults, unless they have had them from the start."""
        return

    @abstractmethod
    def apply(self, name: str, fault: Cut | Link) -> Proof: ...

    @abstractmethod
    def lift(self, name: str, fault: Cut | Link) -> Proof: ...

    @abstractmethod
    def add(self, instances: Iterable[int]) -> None:
        """Make the links from `instances` to their peers, unless they exist."""

    @abstractmethod
    def route(self, sides: Sides) -> None:
        """Let each link lead where `wiring.reached` says."""

    @abstractmethod
    def traffic(self, instance: int) -> Traffic: ...

    def received(self, node: int) -> int | None:
        """Return the bytes that have reached the node so far, or None if they are not counted."""
        return None

    @abstractmethod
    def _set_silent(self, node: int, *, silent: bool) -> None: ...

    async def silence(self, node: int) -> None:
        """Before a power loss: let the node's peers see no end of a connection, until the node starts again."""
        if self._plan.machines.silent_power_loss and node not in self._silent:
            self._silent.add(node)
            await asyncio.to_thread(self._set_silent, node, silent=True)

    async def before_start(self, instance: int) -> None:
        if (seat := self._seat(instance)) in self._silent:
            self._silent.remove(seat)
            await asyncio.to_thread(self._set_silent, seat, silent=False)

    async def set_connected(self, node: int, *, connected: bool) -> None:
        """Take the node's network away or give it back, and confirm this.  Its control API can still be reached."""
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
        """Return one line if this network has harmed the nodes without any fault.  That may explain a failed start."""
        return None

    def broken(self) -> str | None:
        return None

    @abstractmethod
    async def stop(self) -> None: ...


class NodeControl(ABC):
    """Sets up the subject on the machines, and talks to it: by the node contract, or by an adapter's clients."""

    network_name: str

    @abstractmethod
    def agents(self) -> list[str]:
        """Return the id of each node.  The ids are known before `start`."""

    @abstractmethod
    def install(self, instance: int) -> Awaitable[None]:
        """Make all that a dead instance needs to start.  An existing disk stays."""

    @abstractmethod
    async def start(self) -> None:
        """Install all nodes, and start those that are present.  Return when these are ready."""

    @abstractmethod
    async def restart(self, instance: int) -> None: ...

    @abstractmethod
    async def invoke(self, instance: int, op: Op) -> Answer: ...

    @abstractmethod
    async def status(self, instance: int, timeout_s: float = REQUEST_TIMEOUT_S) -> Any:
        """Return at least the instance's "state" and its "wall" clock.  Raises NoAnswer."""

    @abstractmethod
    async def leave(self, node: int) -> None:
        """Tell the node that it will leave for good.  Raises NoAnswer."""

    @abstractmethod
    async def set_clock(self, node: int, offset_ns: int) -> None:
        """Set how much the wall clock of a running node is off.  Raises NoAnswer."""

    @abstractmethod
    async def preset_clock(self, node: int, offset_ns: int) -> None:
        """Do the same for a dead or paused node, just before it runs again."""

    def clock_lead(self) -> ClockLead:
        return ClockLead()

    def take_events(self) -> list[tuple[int, str, int, dict[str, Any]]]:
        """Return the events that nodes have sent unasked since the last call: node, name, monotonic time and data."""
        return []

    def ends_run(self) -> bool:
        """Return whether a node has failed so that the rest of the run would show nothing more.

        Raises CannotFollow if the nodes do more than the harness can carry out.
        """
        return False

    async def observe_after_load(self) -> None:
        """Observe what only shows after the last operation.  A run that is given up does not come here."""
        return

    def broken(self) -> str | None:
        return None

    @abstractmethod
    async def stop(self) -> None: ...


class Hosts:
    def __init__(self, machines: Machines, network: Network, control: NodeControl) -> None:
        self.machines, self.network, self.control = machines, network, control
        self._nodes = machines.plan.cluster.nodes
        self._sides: dict[int, frozenset[int]] = {}
        self._rewiring = asyncio.Lock()
        self._traffic_before: dict[int, Traffic] = {}

    async def start(self) -> None:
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
        """Let a dead instance run `subject` from its next start, on the same disk."""
        self.machines.subjects[instance] = subject
        self.machines.killed.add(instance)
        await self.control.install(instance)

    def broken(self) -> str | None:
        """Return one line if a part of the harness has failed.  Such a run proves nothing.  Ask again after `stop`."""
        return self.control.broken() or self.network.broken() or self.machines.broken()

    async def stop(self, artifacts: Path | None) -> dict[int, str]:
        """End and remove everything.  Return what `Machines.stop` returns.  May be called again."""
        try:
            await self.control.stop()
            bad = await self.machines.stop()
            await self.network.stop()  # Toxiproxy counts a connection only when it has closed
            return bad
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
        await self._prepare(twin)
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
        try:
            return await self._dismiss(self._nodes + node)
        finally:
            if self._sides.pop(node, None) is not None:
                await self._rewire(self.network.route, dict(self._sides))

    async def start_stranger(self, node: int) -> int:
        """Start a node of another cluster at the address of a dead node.  Call `stop_stranger` even after an error."""
        stranger = 2 * self._nodes + node
        await self._prepare(stranger)
        await self.restart(stranger)
        return stranger

    async def stop_stranger(self, node: int) -> Traffic:
        return await self._dismiss(2 * self._nodes + node)

    async def _prepare(self, instance: int) -> None:
        """Make a twin or a stranger with an empty disk."""
        before = await self._rewire(self.network.traffic, self.machines.seat(instance))
        if instance in self.machines.subjects:
            await self.machines.kill(instance, wipe=True)
        await self.install(instance, self.machines.subjects[instance % self._nodes])
        self._traffic_before[instance] = before

    async def _dismiss(self, instance: int) -> Traffic:
        before = self._traffic_before.pop(instance, None)
        if before is None:
            return Traffic(0, 0)
        await self.machines.kill(instance, wipe=False)
        after = await self._rewire(self.network.traffic, self.machines.seat(instance))
        return Traffic(after.sent - before.sent, after.answered - before.answered)

    async def _rewire(self, method: Callable[[Any], T], argument: object) -> T:
        try:
            async with self._rewiring:
                return await asyncio.to_thread(method, argument)
        except ToxiproxyError as error:
            raise HostError(f"the relay takes no proxies: {error}") from None


async def for_all(nodes: Iterable[int], what: Callable[[int], Awaitable[None]]) -> None:
    """Call `what` for all nodes in parallel.  The first error cancels the other calls."""
    tasks = [asyncio.ensure_future(what(node)) for node in nodes]
    try:
        await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def run_concurrently(steps: Sequence[Callable[[], Awaitable[None]]]) -> None:
    """Take all steps in parallel.  The first error cancels the others."""
    await for_all(range(len(steps)), lambda step: steps[step]())


def proxy_name(source: int, target: int) -> str:
    """Return the name of the proxy that `source` dials to reach `target`."""
    return f"{source}-{target}"


def keep_file(source: Path, target: Path) -> None:
    """Copy a file of a run to `target`.  Skip sockets and links.  If this fails, write a file that says why."""
    try:
        if source.is_file() and not source.is_symlink():
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(source, target)
    except OSError as error:
        with suppress(OSError):
            target.parent.mkdir(parents=True, exist_ok=True)
            (target.parent / f"{target.name}.not-kept").write_text(f"{error.strerror}\n")


def node_directory(artifacts: Path, node: int) -> Path:
    """Return the directory for a node's files.  Make it, if possible."""
    directory = artifacts / f"node{node}"
    with suppress(OSError):
        directory.mkdir(parents=True, exist_ok=True)
    return directory
