"""Controls nodes by the node contract: they get keys and a configuration, and answer on their control API."""

from __future__ import annotations

import asyncio
import secrets
from abc import abstractmethod
from collections.abc import Callable
from enum import Enum, auto
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from msgspec.structs import replace
from nacl.signing import SigningKey

from harness.backends.backend import Answer, Op
from harness.backends.real.configuration import NodeCredentials, make_credentials, write_clock, write_configuration
from harness.backends.real.control_client import ControlClient
from harness.backends.real.hosts import REQUEST_TIMEOUT_S, NodeControl
from harness.backends.real.machines import Machines
from harness.backends.real.relay_network import RelayNetwork
from harness.plan.plan import strategy_seats


class ClusterKeys(NamedTuple):
    """All that tells one cluster from another."""

    network: str
    authority: SigningKey
    nodes: list[NodeCredentials]


def make_keys(nodes: int) -> ClusterKeys:
    return ClusterKeys(f"run-{secrets.token_hex(8)}", SigningKey.generate(), [make_credentials() for _ in range(nodes)])


class Impostor(Enum):
    """The name under which an instance with a wrong key takes a member's place."""

    MEMBERS_NAME = auto()
    OWN_NAME = auto()


class ContractControl(NodeControl):
    """A subclass puts the files on its kind of machine, and starts the program there."""

    def __init__(self, machines: Machines, relay: RelayNetwork) -> None:
        self._machines, self._relay, self._cluster = machines, relay, machines.plan.cluster
        self._byzantine = strategy_seats(machines.plan)
        self._keys, self._foreign_keys = make_keys(self._cluster.nodes), make_keys(self._cluster.nodes)
        self._http: ControlClient | None = None
        self.network_name = self._keys.network
        self.collector = ""
        """The URL to which nodes export their telemetry.  It is set before `start`."""
        self.impostors: dict[int, Impostor] = {}
        """The nodes at whose addresses an impostor is to start, and no stranger."""
        self.failpoints: dict[int, list[str]] = {}
        """The places at which each node must stop, such as "persist:17".  They are set before `start`."""

    @abstractmethod
    def _put(self, instance: int, write: Callable[[Path], None]) -> None:
        """Give the instance the files that `write` writes into a directory."""

    def failpoint(self, node: int) -> str | None:
        """Return the failpoint at which the node has stopped; None if there is none.  Each stop is returned once."""
        return None

    def agents(self) -> list[str]:
        return [files.agent for files in self._keys.nodes]

    def address(self, instance: int) -> tuple[str, str]:
        """Return the address ("host:port") of the instance's control API, and its bearer token."""
        return self._relay.control_address(instance), self._token(instance)

    def _token(self, instance: int) -> str:
        return self._keys.nodes[instance % self._cluster.nodes].token

    def _configure(self, instance: int, directory: Path, *, control: str, data: str) -> None:
        node, seat = instance % self._cluster.nodes, self._machines.seat(instance)
        is_stranger = seat != instance and node not in self.impostors
        keys = self._foreign_keys if is_stranger else self._keys
        # The agent id of a class stands for its address, so a stranger has the member's, but its own name.
        by_name = self._machines.subjects[instance].kind.hosted
        files = list(self._keys.nodes if by_name else keys.nodes)
        files[node] = NodeCredentials(files[node].agent, files[node].seed, self._token(instance))
        if seat != instance and not is_stranger:
            wrong = self._foreign_keys.nodes[node]
            name = wrong.agent if self.impostors[node] is Impostor.OWN_NAME else files[node].agent
            files[node] = NodeCredentials(name, wrong.seed, files[node].token)
        direct = {peer: self._relay.listen(peer) for peer in range(self._cluster.nodes) if peer != node}
        cluster = self._cluster
        if cluster.seeds and seat != instance:  # a stranger at the only seed's address would dial no member
            cluster = replace(cluster, seeds=tuple(direct))
        for_class = {"name": keys.nodes[node].agent, "link_bytes_max": self._machines.link_limit}
        write_configuration(
            directory,
            cluster,
            node,
            files,
            network=keys.network,
            authority=keys.authority,
            listen=self._relay.listen(seat),
            control=control,
            peer_addresses=self._relay.addresses.get(seat, direct),
            data=data,
            collector=self.collector if instance == node else "",
            advertised=self.agents() if by_name else [self._relay.listen(peer) for peer in range(self._cluster.nodes)],
            for_class=for_class if by_name else None,
        )

    @property
    def http(self) -> ControlClient:
        self._http = self._http or ControlClient()  # it needs the running event loop
        return self._http

    async def invoke(self, instance: int, op: Op) -> Answer:
        return await self.http.ask(*self.address(instance), op)

    async def get(self, instance: int, path: str, timeout_s: float = REQUEST_TIMEOUT_S, **query: str) -> Any:
        return await self.http.get(*self.address(instance), path, timeout_s, **query)

    async def status(self, instance: int, timeout_s: float = REQUEST_TIMEOUT_S) -> Any:
        return await self.get(instance, "/status", timeout_s)

    async def leave(self, node: int) -> None:
        await self.http.post(*self.address(node), "/leave", REQUEST_TIMEOUT_S)

    async def set_clock(self, node: int, offset_ns: int) -> None:
        await self.http.set_clock(*self.address(node), offset_ns, REQUEST_TIMEOUT_S)

    async def preset_clock(self, node: int, offset_ns: int) -> None:
        await asyncio.to_thread(self._put, node, partial(write_clock, offset_ns=offset_ns))

    async def set_strategy(
        self, node: int, fault: str, strategy: str | None, timeout_s: float = REQUEST_TIMEOUT_S
    ) -> int:
        return await self.http.set_strategy(*self.address(node), fault, strategy, timeout_s)

    async def stop(self) -> None:
        http, self._http = self._http, None
        if http is not None:
            await http.close()
