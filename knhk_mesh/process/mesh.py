"""`Mesh`: one node inside the caller's program.  docs/reference/mesh-api.md is its manual.

Every node with sockets starts here, also that of `python -m knhk_mesh run`.  This module owns the node's life, and
turns its results into values and exceptions.  It leaves signals and the configuration of logging to the program.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Iterable
from concurrent.futures import ThreadPoolExecutor
from os import PathLike
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, Self, TypeVar, get_args

import msgspec

from knhk_mesh.errors import InvalidRequest, NotRunning, OutcomeUnknown
from knhk_mesh.identity import Signer
from knhk_mesh.partition import PartitionState, PartitionStatus
from knhk_mesh.peer_registry.selection import REPUTATION_MAX
from knhk_mesh.process.arguments import settings_of
from knhk_mesh.process.loading import Loaded, load_node
from knhk_mesh.process.parts import make_exporter, make_transport
from knhk_mesh.process.server import NodeServer, Wrap
from knhk_mesh.requests import (
    CatchUpWithPeers,
    ClientOperation,
    Command,
    Converged,
    HandOver,
    Indefinite,
    Read,
    Refusal,
    Value,
    Write,
    Written,
)
from knhk_mesh.settings import Settings, read_settings
from knhk_mesh.telemetry.tally import Tally
from knhk_mesh.topology.round_trips import RoundTripReport
from knhk_mesh.transport import Transport

if TYPE_CHECKING:
    from knhk_mesh.telemetry.export import Exporter

Answer = TypeVar("Answer")
Operation = tuple[str, str, str, Any] | tuple[str, str, str]
"""The name, type, action and value of a write.  Some actions need no value."""


class Peer(msgspec.Struct, frozen=True, kw_only=True):
    """What this node knows of another member at one moment."""

    id: str
    address: str
    live: bool
    """Whether this node has heard from the peer recently: with seeds, within 30 gossip rounds."""
    reputation: float
    """From 0 to 1.  Below 0.5 this node ignores the peer, until the reputation has recovered."""
    byzantine: bool
    """Whether this node has a proof that the peer has signed two commits for one slot."""
    round_trips: RoundTripReport | None
    """None until the peer has answered a probe."""
    votes: bool = False
    """Whether this node and the peer are voters of one epoch, and the peer has last said that it votes."""


class Mesh:
    """One node of a mesh, as an asynchronous context manager.  Use it only in the thread of its event loop.

    `listen` is its "host:port", and `advertise` the address that peers dial if that differs.  `data` is the directory
    for its key and its journal.  `seeds` are addresses of some other nodes.  All nodes have the same `secret`, which
    only nodes on loopback may lack.  `voters` are the ids of the nodes that certify stable writes, this one included.
    To change the voters, or to repair one that has lost its journal, restart them all with the next `epoch`.

    A gossip round goes to `fanout` peers, which `strategy` chooses, for example by their latency or by this node's
    `region`.  With `gate_local_writes`, a voter without a quorum refuses all writes.  `telemetry` is the URL of an
    OpenTelemetry collector, "otlp" for the one that the environment names, or "console".

    Raises ConfigError for a wrong argument, and StorageError if the key cannot be made.
    """

    def __init__(
        self,
        *,
        listen: str,
        data: str | PathLike[str],
        seeds: Iterable[str] = (),
        secret: str | None = None,
        advertise: str | None = None,
        voters: Iterable[str] = (),
        epoch: int = 1,
        transport: Literal["quic", "tcp"] = "quic",
        strategy: Literal["random", "nearest", "hybrid", "region"] = "random",
        fanout: int = 5,
        region: str = "",
        gate_local_writes: bool = False,
        telemetry: str | None = None,
    ) -> None:
        settings = settings_of(
            listen=listen,
            data=data,
            seeds=seeds,
            secret=secret,
            advertise=advertise,
            voters=voters,
            epoch=epoch,
            transport=transport,
            strategy=strategy,
            fanout=fanout,
            region=region,
            gate_local_writes=gate_local_writes,
            telemetry=telemetry,
        )
        self._configure(settings)

    @classmethod
    def from_file(cls, path: str | PathLike[str]) -> Self:
        """The node of a configuration file, which has all settings.  `control` and `token` are ignored."""
        return cls._from_settings(read_settings(Path(path), control=False))

    @classmethod
    def _from_settings(cls, settings: Settings, *, wrap: Wrap | None = None, server: NodeServer | None = None) -> Self:
        """For the process of a node.  `server` is one that the caller starts and stops itself."""
        mesh = cls.__new__(cls)
        mesh._configure(settings, wrap)
        mesh._server = server
        return mesh

    def _configure(self, settings: Settings, wrap: Wrap | None = None) -> None:
        self._settings = settings
        self._wrap = wrap
        self._id = Signer(settings.seed).agent_id.hex()
        self._server: NodeServer | None = None
        self._exporter: Exporter | None = None
        self._starting: asyncio.Task[None] | None = None
        self._stopping: asyncio.Task[None] | None = None

    @property
    def id(self) -> str:
        """This node's public key, in hex."""
        return self._id

    # Start and stop

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.stop()

    async def start(self) -> None:
        """Load the journal and listen.  It does not wait for peers.  If it fails or is cancelled, nothing runs.

        Raises StorageError and TransportError, and ConfigError if the voters may not follow those in the journal.
        """
        if self._starting is not None:
            raise RuntimeError("this node has been started already; stop it first")
        self._starting = asyncio.create_task(self._start())
        try:
            await _await_to_the_end(self._starting)
        except BaseException:
            await self.stop()
            raise

    async def _start(self) -> None:
        # The loop's own executor would keep its thread after the node has stopped.
        with ThreadPoolExecutor(max_workers=1, thread_name_prefix="knhk_mesh start") as thread:
            transport, tally, loaded = await asyncio.get_running_loop().run_in_executor(thread, self._load)
        self._server = NodeServer(self._settings, transport, wrap=self._wrap, tally=tally, loaded=loaded)
        await self._server.start()
        if self._exporter is not None:
            self._exporter.start(self._server.readings)

    def _load(self) -> tuple[Transport | None, Tally, Loaded]:
        """All that would block the event loop: the imports of large libraries, and the replay of the journal."""
        self._exporter = make_exporter(self._settings)
        tally = self._exporter.tally if self._exporter is not None else Tally(time.perf_counter_ns)
        transport = make_transport(self._settings)
        # A Byzantine wrapper searches all commits of its node, so they must be in memory.
        return transport, tally, load_node(self._settings, tally, checkpoints=self._wrap is None)

    async def stop(self) -> None:
        """Finish the open requests, hand the last writes over to the peers, and close everything.

        The first two steps take at most 5 s.  A cancellation takes effect only after the stop.

        If the node has ended by itself, this raises the cause, such as a StorageError.  It also raises the failure of a
        `leave` that was not awaited.
        """
        if self._starting is None:
            return
        if self._stopping is None:
            self._stopping = asyncio.create_task(self._stop(self._starting))
        await _await_to_the_end(self._stopping)

    async def _stop(self, starting: asyncio.Task[None]) -> None:
        await asyncio.wait([starting])
        server, exporter = self._server, self._exporter
        try:
            if server is not None:
                await server.stop()
        finally:
            if exporter is not None:
                await exporter.stop()
            self._server = self._exporter = self._starting = self._stopping = None
        if server is not None:
            server.finished.result()
            if server.departure is not None:
                server.departure.raise_unreported()

    def leave(self) -> Awaitable[None]:
        """Refuse writes, hand all data over, and then tell the peers to forget this node.  The next start joins again.

        It begins at once.  Await the result: that raises NoPeers if no peer that stays has confirmed the data within
        5 s.  The node is then still a member, and takes writes again.
        """
        return self._running().leave()

    # Objects

    async def write(self, name: str, type: str, action: str, value: Any = None, *, stable: bool = False) -> Written:
        """Change the object `name`.  Returns when the write is on this node's disk, or if `stable` on a quorum's.

        A stable write sees all stable writes that have returned before.  Raises Refused if nothing was written, and
        OutcomeUnknown if the write may take effect.
        """
        return await self.write_batch([(name, type, action, value)], stable=stable)

    async def write_batch(self, operations: Iterable[Operation], *, stable: bool = False) -> Written:
        """Like `write`, for several (name, type, action, value).  Each node shows all of them or none."""
        asked = tuple(_operation(number, operation) for number, operation in enumerate(operations))
        return await self._ask(Write(asked, "stable" if stable else "local"), Written)

    async def read(self, name: str, type: str, *, quorum: bool = False) -> Any:
        """The object's value on this node.  With `quorum` it includes all stable writes that have returned before.

        Raises Refused.
        """
        return (await self.read_versioned(name, type, quorum=quorum)).value

    async def read_versioned(self, name: str, type: str, *, quorum: bool = False) -> Value:
        """Like `read`, with the ids of the newest commits that the value includes."""
        _check_object(name, type)
        return await self._ask(Read(name, type, "quorum" if quorum else "local"), Value)

    async def watch(self, name: str, type: str) -> AsyncIterator[Any]:
        """Yield the object's value now, and again whenever it has changed.  Ends when the node is stopped.

        A slow reader skips values, and always gets the newest.
        """
        _check_object(name, type)
        server = self._running()
        last: bytes | None = None
        while not server.stopped:
            changed = server.watchers.next_change((type, name))  # before the read, so that no change is missed
            try:
                value = await self.read(name, type)
            except NotRunning:
                if server.stopped:
                    break
                raise
            encoded = msgspec.json.encode(value)  # a copy, because the caller may change the value
            if encoded != last:
                last = encoded
                yield value
            await changed.wait()
        if last is not None:  # the stop may have overtaken this reader
            value = server.node.replica.state.shown(type, name).value()
            if msgspec.json.encode(value) != last:
                yield value

    async def _ask(self, request: Command, expected: type[Answer]) -> Answer:
        result = await self._running().submit(request)
        if isinstance(result, Refusal):
            raise result.error(result.reason)
        if isinstance(result, Indefinite):
            raise OutcomeUnknown(result.reason)
        assert isinstance(result, expected)
        return result

    def _running(self) -> NodeServer:
        if self._server is None:
            raise NotRunning("this node is not running; use it inside `async with`")
        self._server.check_running()
        return self._server

    # Convergence

    async def wait_until_caught_up(self) -> list[str]:
        """Wait until this node has all that its live peers had when the call began.

        Returns the ids of the peers that it has skipped, because they were silent, or the address of a seed whose id it
        does not know.  At least one peer must answer, and there is no time limit; use `asyncio.timeout`.  Raises
        NoPeers after 3 s on a node without any seed or peer.
        """
        return _skipped(await self._ask(CatchUpWithPeers(), Converged))

    async def wait_until_replicated(self) -> list[str]:
        """Wait until each live peer has on its disk all that this node had written when the call began.

        Returns the ids of the peers that it has skipped, because they were silent, or the address of a seed whose id it
        does not know.  At least one peer must answer, and there is no time limit; use `asyncio.timeout`.  Raises
        NoPeers after 3 s on a node without any seed or peer.
        """
        return _skipped(await self._ask(HandOver(), Converged))

    # Peers and partitions

    def peers(self) -> list[Peer]:
        """The other members that this node knows, by id, without those that have left."""
        server = self._running()
        node = server.node
        live = set(node.live_peers(server.instant()))
        round_trips = node.topology.measure_latency()
        other_voters = node.member.others
        peers = [
            Peer(
                id=known.agent_id.hex(),
                address=known.addr,
                live=known.agent_id in live,
                reputation=known.reputation / REPUTATION_MAX,
                byzantine=known.agent_id in node.replica.log.proofs,
                round_trips=round_trips.get(known.agent_id),
                votes=other_voters is not None and other_voters.votes(known.agent_id),
            )
            for known in node.registry.get_all_peers()
            if node.discovery is None or not node.discovery.has_left(known.agent_id)
        ]
        return sorted(peers, key=lambda peer: peer.id)

    def partition(self) -> PartitionStatus:
        """The state of the partition detector, with the numbers of members that the node reaches and needs."""
        server = self._running()
        return server.node.member.detector.status(server.instant().monotonic)

    def voting(self) -> Literal["no roster", "enrolling", "votes", "abstains"]:
        """Whether this node votes.  It is "enrolling" after a start, and "abstains" if it has lost its journal."""
        return self._running().node.member.voting

    async def wait_until(self, state: PartitionState) -> None:
        """Wait until the partition detector is in `state`.  Raises NotRunning if the node stops before that."""
        if state not in get_args(PartitionState):
            raise InvalidRequest(f"state: is one of {', '.join(get_args(PartitionState))}, not {state!r}")
        while self.partition().state != state:
            await self._running().watchers.next_change("state").wait()


def _skipped(converged: Converged) -> list[str]:
    """A silent seed may be one of the skipped peers under another name, so it is named only if there are none."""
    return [peer.hex() for peer in converged.skipped] or list(converged.silent_seeds)


def _check_object(name: object, type: object) -> None:
    if not isinstance(name, str) or not isinstance(type, str):
        raise InvalidRequest("the name and the type of an object are strings")


def _operation(number: int, given: object) -> ClientOperation:
    """Check what the core relies on, because an exception inside the core would end the node."""
    place = f"operations[{number}]"
    if not isinstance(given, (list, tuple)) or len(given) not in (3, 4):
        raise InvalidRequest(f"{place}: is a tuple of name, type, action and value")
    name, kind, action = given[:3]
    value = given[3] if len(given) == 4 else None
    if not all(isinstance(text, str) for text in (name, kind, action)):
        raise InvalidRequest(f"{place}: name, type and action are strings")
    try:
        # Encoding also turns a member of a StrEnum into a plain string.
        name, kind, action = (text.encode().decode() for text in (name, kind, action))
        return ClientOperation(name, kind, action, _copy_of(value))
    except UnicodeEncodeError:
        raise InvalidRequest(f"{place}: a string with a lone surrogate has no UTF-8 form") from None
    except RecursionError:
        raise InvalidRequest(f"{place}: the value is nested too deeply") from None


def _copy_of(value: object) -> object:
    """The node keeps the lists of an update of a map, so the caller must not be able to change them later."""
    if isinstance(value, (list, tuple)):
        return [_copy_of(item) for item in value]
    return value


async def _await_to_the_end(task: asyncio.Task[None]) -> None:
    """Await `task`.  If the caller is cancelled meanwhile, the task still runs to its end, and then the caller ends.

    A start or a stop that was broken off would leave sockets open.
    """
    cancellation: asyncio.CancelledError | None = None
    while not task.done():
        try:
            await asyncio.wait([task])
        except asyncio.CancelledError as error:
            cancellation = error
    if cancellation is None:
        task.result()
        return
    cause = None if task.cancelled() else task.exception()
    raise cancellation from cause
