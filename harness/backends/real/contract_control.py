"""`ContractControl` sets up nodes that follow the node contract, and talks to them.

Under the *node contract* (docs/reference/node-contract.md), a node reads its keys and its configuration from files, and
serves an HTTP control API.  This module creates the keys, decides what each configuration contains, and sends requests
to the right address.  The local and Docker backends subclass it.

An *instance* is one process.  Most instances are the nodes themselves, and faults add three more kinds:

    twin       a second process with the identity of a running node
    stranger   runs at the address of a dead node, but belongs to another cluster with other keys
    impostor   runs at the address of a dead node and in the same cluster, but has a wrong secret key

`machines.py` explains how instances are numbered.  An impostor has the number that a stranger would have.
"""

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
    """The identity of one cluster: its name, the key that signs its membership, and the credentials of its nodes."""

    network: str
    authority: SigningKey
    nodes: list[NodeCredentials]


def make_keys(nodes: int) -> ClusterKeys:
    return ClusterKeys(f"run-{secrets.token_hex(8)}", SigningKey.generate(), [make_credentials() for _ in range(nodes)])


class Impostor(Enum):
    """Which id an impostor claims: that of the member whom it replaces, or the one that matches its wrong key."""

    MEMBERS_NAME = auto()
    OWN_NAME = auto()


class ContractControl(NodeControl):
    """Controls nodes through their control API.  A subclass copies the files to its machines, and starts the nodes."""

    def __init__(self, machines: Machines, relay: RelayNetwork) -> None:
        self._machines, self._relay, self._cluster = machines, relay, machines.plan.cluster
        self._byzantine = strategy_seats(machines.plan)
        self._keys = make_keys(self._cluster.nodes)
        self._foreign_keys = make_keys(self._cluster.nodes)  # for strangers and impostors
        self._http: ControlClient | None = None
        self.network_name = self._keys.network
        self.collector = ""
        """The URL to which nodes export their telemetry.  It is set before `start`."""
        self.impostors: dict[int, Impostor] = {}
        """The nodes that are to be replaced by an impostor.  Any other replacement is a stranger."""
        self.failpoints: dict[int, list[str]] = {}
        """The places at which each node must stop itself, such as "persist:17".  They are set before `start`."""

    @abstractmethod
    def _put(self, instance: int, write: Callable[[Path], None]) -> None:
        """Call `write` with a directory, and copy the files that it writes there to the instance."""

    def failpoint(self, node: int) -> str | None:
        """Return the failpoint at which the node has stopped, or None.  Each stop is returned once."""
        return None

    def agents(self) -> list[str]:
        return [node.agent for node in self._keys.nodes]

    def address(self, instance: int) -> tuple[str, str]:
        """Return the address ("host:port") of the instance's control API, and its bearer token."""
        return self._relay.control_address(instance), self._token(instance)

    def _token(self, instance: int) -> str:
        return self._keys.nodes[instance % self._cluster.nodes].token

    def _configure(self, instance: int, directory: Path, *, control: str, data: str) -> None:
        """Write the instance's configuration and secrets into `directory`.

        `control` is the address on which its control API listens, and `data` is the path of its data directory.
        """
        node = instance % self._cluster.nodes
        seat = self._machines.seat(instance)  # the instance whose address this one uses
        replaces_node = seat != instance
        is_impostor = replaces_node and node in self.impostors
        is_stranger = replaces_node and not is_impostor
        keys = self._foreign_keys if is_stranger else self._keys

        # A hosted subject is a Python class that runs in our wrapper, and it addresses its peers by their ids.  So a
        # stranger keeps the ids of the real cluster, and gets its foreign id only in the extra key "name".
        is_hosted = self._machines.subjects[instance].kind.hosted
        credentials = list(self._keys.nodes if is_hosted else keys.nodes)
        agent, seed = credentials[node].agent, credentials[node].seed
        if is_impostor:
            wrong = self._foreign_keys.nodes[node]
            seed = wrong.seed
            if self.impostors[node] is Impostor.OWN_NAME:
                agent = wrong.agent
        credentials[node] = NodeCredentials(agent, seed, self._token(instance))

        listen_addresses = [self._relay.listen(peer) for peer in range(self._cluster.nodes)]
        direct = {peer: address for peer, address in enumerate(listen_addresses) if peer != node}
        cluster = self._cluster
        if cluster.seeds and replaces_node:  # otherwise a replacement of the only seed node would dial no member
            cluster = replace(cluster, seeds=tuple(direct))
        hosted_keys = {"name": keys.nodes[node].agent, "link_bytes_max": self._machines.link_limit}
        write_configuration(
            directory,
            cluster,
            node,
            credentials,
            network=keys.network,
            authority=keys.authority,
            listen=self._relay.listen(seat),
            control=control,
            peer_addresses=self._relay.addresses.get(seat, direct),
            data=data,
            collector=self.collector if instance == node else "",
            advertised=self.agents() if is_hosted else listen_addresses,
            extra_keys=hosted_keys if is_hosted else None,
        )

    @property
    def http(self) -> ControlClient:
        """The HTTP client.  It is created on first use, because it needs the running event loop."""
        self._http = self._http or ControlClient()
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
        """Make a Byzantine node follow `strategy`, or stop with None.  Return how often it has lied for `fault`."""
        return await self.http.set_strategy(*self.address(node), fault, strategy, timeout_s)

    async def stop(self) -> None:
        http, self._http = self._http, None
        if http is not None:
            await http.close()
