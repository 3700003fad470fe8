"""The addresses in the networks of a run.

In the network `mesh`, the nodes talk to each other, through the relay or directly.  In `control`, the harness's gateway
reaches the nodes and the relay, and no fault affects that.  A second network makes each start of a container about half
as long again, so both are one network unless a fault needs them apart.  Addresses are fixed, so that a new container of
a node has the old address.
"""

from __future__ import annotations

import secrets
from ipaddress import IPv4Address
from typing import NamedTuple

from faults.kinds.custom import Custom
from faults.kinds.disconnect import Disconnect
from faults.kinds.stranger import Stranger
from faults.kinds.wrong_key import WrongKey
from harness.plan.plan import Plan

MESH_PORT = 7000
CONTROL_PORT = 7001
RELAY_API_PORT = 8474
FIRST_PROXY_PORT = 20_000
NODES_A_NETWORK = 200


class Subnet(NamedTuple):
    """The private subnet 172.`second`.`third`.0/24, for one network of a run."""

    second: int
    third: int

    def __str__(self) -> str:
        return f"172.{self.second}.{self.third}.0/24"

    def host(self, number: int) -> str:
        """Return the address of host `number`, 0 to 255."""
        return f"172.{self.second}.{self.third}.{number}"

    @property
    def gateway(self) -> str:
        """The address of the engine's machine in the subnet."""
        return self.host(1)

    @property
    def relay(self) -> str:
        """The relay's address in the subnet."""
        return self.host(2)

    @property
    def tunnel(self) -> str:
        """The address of the container at the far end of the tunnel."""
        return self.host(3)

    @property
    def collector(self) -> str:
        """The address of the container that receives the nodes' spans."""
        return self.host(4)

    def node(self, number: int) -> str:
        """Return the address of node `number`."""
        return self.host(10 + number)


def needs_control_network(plan: Plan) -> bool:
    """Return whether a fault may take a node's address in `mesh` away.  Scripts and users' faults may inject any."""
    takes_address = Disconnect | Stranger | WrongKey | Custom
    return plan.is_open or any(isinstance(planned.fault, takes_address) for planned in plan.faults)


def random_subnet() -> Subnet:
    """Return one of 512 subnets at random.  It may be in use, and Docker then refuses it."""
    return Subnet(30 + secrets.randbelow(2), secrets.randbelow(256))


def endpoint_at(address: str) -> dict[str, str]:
    """Return the options that give a container this address in a network, and a MAC address that follows from it.

    Podman would draw a new MAC address at each start, and announce it only once.  A peer that misses that keeps sending
    to the old one, so the node would stay cut off for many seconds after its fault has ended.
    """
    return {"ipv4_address": address, "mac_address": "02:42:" + IPv4Address(address).packed.hex(":")}


def proxy_port(source: int, target: int) -> int:
    """Return the relay's port for what `source` sends to `target`."""
    return FIRST_PROXY_PORT + source * NODES_A_NETWORK + target
