"""The common part of both transports: diallers, an acceptor, and the timer that drives them."""

from __future__ import annotations

import asyncio
import secrets
import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Mapping, Sequence
from functools import partial
from random import Random, SystemRandom

from knhk_mesh.admission import Admission
from knhk_mesh.effects import RandomSource
from knhk_mesh.errors import ConfigError
from knhk_mesh.identity import UNKNOWN_AGENT, AgentId, Signer
from knhk_mesh.transport import Destination, LinkReport, Observer, Sink, TransportConfig, TransportError
from knhk_mesh.transport.acceptor import Acceptor
from knhk_mesh.transport.carrier import DialledConnection, Handler, split_address
from knhk_mesh.transport.channel import DiallerChannel
from knhk_mesh.transport.dialler import Dialler
from knhk_mesh.transport.handshake import INSTANCE_BYTES, PROTOCOL_VERSION, Introduction
from knhk_mesh.transport.join_watch import JoinWatch
from knhk_mesh.transport.names import Names
from knhk_mesh.transport.race import Race
from knhk_mesh.transport.seed_finder import FinderContext, Found, SeedFinder

TICK_S = 0.025
DRAIN_STEP_S = 0.005
STARVED_NS = 100_000_000
"""If the time between two ticks is longer than this, the process gets too little processor time."""
COPY_ROUNDS_MAX = 10


class BaseTransport(ABC):
    """Implements `knhk_mesh.transport.Transport` except for the sockets.

    `seed` is the private key's 32 bytes, for the authentication and the certificate.  `peers` are (agent id,
    "host:port").  Only they may dial this node, or with an `admission` all agents that its authority has admitted.
    `advertise` is the address that peers dial, if that is not `listen`.  Raises ConfigError for an invalid address.
    """

    def __init__(
        self,
        *,
        seed: bytes,
        network: str,
        listen: str,
        peers: Sequence[tuple[AgentId, str]],
        advertise: str = "",
        config: TransportConfig | None = None,
        random: RandomSource | None = None,
        admission: Admission | None = None,
    ) -> None:
        self.counters: Counter[str] = Counter()
        self._config = config or TransportConfig()
        self._listen_on = listen
        for field, address in [("listen", listen), *(("peers", address) for _, address in peers)]:
            try:
                split_address(address)
            except ValueError as error:
                raise ConfigError(f"{field}: {error}") from None
        signer = Signer(seed)
        shown = listen if advertise in ("", listen) else f"{advertise} (listens on {listen})"
        own = Introduction(PROTOCOL_VERSION, secrets.token_bytes(INSTANCE_BYTES), shown)
        self._acceptor = Acceptor(
            signer.agent_id,
            network=network,
            members=frozenset(agent for agent, _ in peers),
            config=self._config,
            counters=self.counters,
            own=own,
            admission=admission,
        )
        self._random = random or Random(SystemRandom().getrandbits(256))
        self._sockets_each = self._config.dial_sockets_max
        self._make_dialler = partial(
            Dialler,
            signer=signer,
            network=network,
            config=self._config,
            random=self._random,
            dial=self._dial,
            counters=self.counters,
            admission=admission,
            own=own,
        )
        self._diallers = {agent: self._make_dialler(agent, address) for agent, address in peers}
        self._agent = signer.agent_id
        self._names = Names()
        self._finder_context = FinderContext(
            agent=signer.agent_id,
            instance=own.instance,
            config=self._config,
            names=self._names,
            connect=self._connect,
            channel_to_own_key=partial(
                DiallerChannel,
                signer,
                network=network,
                peer=self._agent,
                config=self._config,
                admission=admission,
                own=own,
            ),
            found_copy=self._acceptor.found_copy,
        )
        self._finders: list[SeedFinder] = []
        self._copy_finders: list[SeedFinder] = []
        self._watching: asyncio.Task[None] | None = None
        self._unflushed: dict[Dialler, None] = {}
        self._ticker: asyncio.TimerHandle | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._ticked_at = 0

    @property
    @abstractmethod
    def address(self) -> str:
        """The address "host:port" at which peers reach this transport, after `start`."""

    @abstractmethod
    async def _listen(self, host: str, port: int) -> None:
        """Start to accept connections.  If it raises OSError, no socket is left open."""

    @abstractmethod
    def _connect(self, peer: AgentId, target: str, handler: Handler) -> DialledConnection:
        """Start a connection to the peer at "ip:port", without waiting.  `handler` is not called during this call."""

    @abstractmethod
    async def _has_other_transport(self, target: str) -> bool:
        """Whether "ip:port" answers over the transport that this is not."""

    @abstractmethod
    async def _unlisten(self) -> None:
        """Stop accepting, and wait for the cleanup of the connections.  All of them are closed already."""

    def _dial(self, peer: AgentId, address: str, handler: Handler) -> Race:
        """Like `_connect`, for "host:port"."""
        lookup = self._names.look_up(address)
        return Race(
            peer,
            address,
            handler,
            lookup=lookup,
            connect=self._connect,
            sockets_max=self._sockets_each,
            random=self._random,
        )

    def receive_messages(self, sink: Sink) -> None:
        """Pass every received frame to `sink`.  Call it before `start`."""
        self._acceptor.sink = sink

    def report_to(self, observer: Observer) -> None:
        """Tell `observer` why connections fail.  Call it before `start`."""
        self._acceptor.observer = observer
        for dialler in self._diallers.values():
            dialler.observer = observer

    async def start(self) -> None:
        """Listen, and start to dial every peer.  Raises TransportError."""
        assert self._loop is None, "a transport is started once"
        self._loop = asyncio.get_running_loop()
        try:
            await self._listen(*split_address(self._listen_on))
        except OSError as error:
            problem = (error.strerror or str(error)).strip().lower()
            raise TransportError(f"listen: {self._listen_on} cannot be had: {problem}") from None
        self._tick()
        watch = JoinWatch(self._survey, self._acceptor.observer, self._has_other_transport)
        self._watching = self._loop.create_task(watch.run())

    def _tick(self) -> None:
        assert self._loop is not None
        self._ticker = self._loop.call_later(TICK_S, self._tick)
        now = time.monotonic_ns()
        starved = now - self._ticked_at > STARVED_NS
        self._ticked_at = now
        self._acceptor.tick(now)
        unconnected = sum(not dialler.connected for dialler in self._diallers.values())
        self._sockets_each = max(1, self._config.dial_sockets_max // max(1, unconnected))
        for dialler in self._diallers.values():
            dialler.tick(now, starved=starved, sockets_max=self._sockets_each)
        for finder in self._finders:
            finder.tick(now, asks=not self._has_found(finder))
        for finder in self._copy_finders:
            finder.tick(now, asks=not finder.agents and finder.rounds < COPY_ROUNDS_MAX)

    def _has_found(self, finder: SeedFinder) -> bool:
        """Whether a node at the seed's address is connected.  If this node is there itself, any peer will do."""
        agents = finder.agents.values()
        if self._agent in agents:
            return any(dialler.connected for dialler in self._diallers.values())
        return any(self._diallers[agent].connected for agent in agents if agent in self._diallers)

    def find_seed(self, address: str, found: Found) -> None:
        """Call `found` with each agent that listens at `address`.  `SeedFinder` has the details."""
        self._finders.append(SeedFinder(address, self._finder_context, found))

    def own_seeds(self) -> list[str]:
        """The addresses of the seeds that stand for no other node than this one."""
        return [finder.address for finder in self._finders if finder.is_only_this_node]

    def look_for_copy(self, address: str) -> None:
        """Ask for a few seconds whether another process with this node's key listens at `address`."""
        self._copy_finders.append(SeedFinder(address, self._finder_context, lambda address, agent: None))

    def _survey(self) -> list[Destination]:
        """The seeds and the peers.  A seed is left out if it is this node, or if a peer is dialled at its address."""
        dialled = {dialler.address for dialler in self._diallers.values()}
        destinations = [
            Destination(UNKNOWN_AGENT, finder.address, dict(finder.tried))
            for finder in self._finders
            if finder.address not in dialled and not finder.is_only_this_node
        ]
        for peer, dialler in self._diallers.items():
            has_dialled, is_dialling = peer in self._acceptor.ever_accepted, self._acceptor.is_connected(peer)
            destinations.append(
                Destination(peer, dialler.address, dialler.tried, dialler.was_connected, has_dialled, is_dialling)
            )
        return destinations

    def set_peers(self, addresses: Mapping[AgentId, str]) -> None:
        """Dial exactly these peers from now on.  A connection stays if its peer's address is unchanged."""
        for agent, dialler in list(self._diallers.items()):
            if addresses.get(agent) != dialler.address:
                self._diallers.pop(agent).end()
            if agent not in addresses:
                self._acceptor.forget_peer(agent)
        for agent, address in addresses.items():
            if agent in self._diallers:
                continue
            try:
                split_address(address)
            except ValueError:
                self.counters["bad-address"] += 1
            else:
                self._diallers[agent] = self._make_dialler(agent, address, observer=self._acceptor.observer)

    def send_message(self, peer: AgentId, frame: bytes) -> bool:
        """Queue `frame` for `peer`.  Returns False if it was dropped."""
        dialler = self._diallers.get(peer)
        if dialler is None:
            self.counters["dropped-unknown-peer"] += 1
            return False
        if not dialler.send(frame):
            return False
        if not self._unflushed:
            assert self._loop is not None
            self._loop.call_soon(self._flush)
        self._unflushed[dialler] = None
        return True

    def _flush(self) -> None:
        """Send all frames that were queued in one turn of the event loop together."""
        diallers, self._unflushed = self._unflushed, {}
        for dialler in diallers:
            dialler.flush()

    def backlog(self, peer: AgentId) -> int:
        """The bytes for `peer` that it has not acknowledged yet.  A new frame waits behind them."""
        dialler = self._diallers.get(peer)
        return 0 if dialler is None else dialler.backlog

    def links(self) -> list[LinkReport]:
        """The state of the connection to each peer."""
        now = time.monotonic_ns()
        return [dialler.report(now) for dialler in self._diallers.values()]

    async def stop(self, drain_s: float = 1.0) -> None:
        """Wait at most `drain_s` for acknowledgements, then close.

        It may be called repeatedly, and without `start`.
        """
        try:
            await self._drain(drain_s)
        finally:
            if self._ticker is not None:
                self._ticker.cancel()
                self._ticker = None
            for dialler in self._diallers.values():
                dialler.end()
            for finder in (*self._finders, *self._copy_finders):
                finder.end()
            self._acceptor.end()
            if self._watching is not None:
                self._watching.cancel()
            try:
                await self._unlisten()
            finally:
                await self._names.end()
            if self._watching is not None:
                await asyncio.wait([self._watching])

    async def _drain(self, drain_s: float) -> None:
        if self._ticker is None:
            return
        give_up = time.monotonic() + drain_s
        for dialler in self._diallers.values():
            dialler.hurry()
        while not all(dialler.idle for dialler in self._diallers.values()) and time.monotonic() < give_up:
            await asyncio.sleep(DRAIN_STEP_S)
