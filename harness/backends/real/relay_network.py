"""`RelayNetwork` connects nodes through a relay, so that faults can be injected into each directed link.

The *relay* is a server with one proxy for each directed link: Toxiproxy for TCP, or our own relay for UDP.  A node that
follows the node contract dials the addresses in its configuration, so it is given those of its proxies.  The local and
Docker backends subclass this network.  `relay_toxics` puts the faults on the proxies.

The network also routes *twins*.  A twin is a second process (*instance*) with a node's identity.  Of N nodes, the twin
of node n is instance N + n, and has its own proxies to all peers.  The twin's *side* is the set of peers that talk with
it instead of the original.  For example, if node 0 has a twin whose side is {1}:

    node 1    dials node 0 and reaches the twin
    node 2    dials node 0 and reaches the original
    the twin  reaches node 1; its link to node 2 is blocked
    node 0    reaches node 2; its link to node 1 is blocked
"""

from __future__ import annotations

import asyncio
from abc import abstractmethod
from collections.abc import Iterable
from functools import cached_property

from faults.fault import Proof
from faults.kinds.cut import Cut
from faults.kinds.link import Link
from faults.toxics import toxics_of
from faults.toxiproxy import ToxiproxyError, ToxiproxyServer
from harness.backends.real.hosts import Network, Sides, Traffic, proxy_name
from harness.backends.real.interference import Edge
from harness.backends.real.machines import Machines
from harness.backends.real.relay_toxics import NETWORK, LinkFaults, bytes_sent_by_node, is_shaped, streams_from
from harness.plan.network import ordinary_link
from harness.support.errors import HostError

FORWARDED_METRIC = "toxiproxy_proxy_sent_bytes_total"
TWINS = "(twins)"
"""The fault id under which the links of twins and their originals are blocked."""


def reached_instance(source: int, target: int, sides: Sides, nodes: int) -> int | None:
    """Return the instance that `source` reaches when it dials node `target`, or None if the link is blocked.

    `sides` has the side of each node that has a twin, and `nodes` is the size of the cluster.
    """
    twin_of_target = nodes + target
    if source >= nodes:  # a twin reaches the other twins, and its own side
        if target in sides:
            return twin_of_target
        return target if target in sides.get(source - nodes, ()) else None
    if source in sides:  # an original reaches the other originals, and the peers outside its twin's side
        is_blocked = target in sides[source] and target not in sides
        return None if is_blocked else target
    return twin_of_target if source in sides.get(target, ()) else target


class RelayNetwork(Network):
    """A network whose links are proxies.  A subclass chooses the addresses, and starts the relay's server.

    The methods may raise ToxiproxyError.  `hosts.Network` documents those that it declares.
    """

    def __init__(self, machines: Machines) -> None:
        super().__init__(machines)
        self._server: ToxiproxyServer | None = None
        self._upstreams: dict[Edge, int] = {}  # link -> the instance to which its proxy forwards
        self._blocked: set[Edge] = set()  # the links that `route` has blocked
        self.addresses: dict[int, dict[int, str]] = {}
        """The address at which each instance dials each peer.  It is empty if the plan connects the nodes directly."""

    @abstractmethod
    def control_address(self, instance: int) -> str:
        """Return the address at which the harness reaches the instance's control API."""

    @abstractmethod
    def listen(self, instance: int) -> str:
        """Return the address on which the instance listens for its peers, and to which the relay forwards."""

    @abstractmethod
    def _entrance(self, source: int, target: int) -> str:
        """Return the address on which the proxy of a link shall listen."""

    @property
    def server(self) -> ToxiproxyServer:
        if self._server is None:
            raise HostError('twins and strangers need the relay: wiring = "relayed"')
        return self._server

    @cached_property
    def _links(self) -> LinkFaults:
        return LinkFaults(self.server, self._cluster.transport)

    async def _make_proxies(self, server: ToxiproxyServer) -> None:
        """Create the proxies between all nodes.  A subclass calls this when its server has started."""
        self._server, self.addresses = server, {}
        try:
            await asyncio.to_thread(self.add, range(self._cluster.nodes))
        except ToxiproxyError as error:
            raise HostError(f"the relay takes no proxies: {error}") from None

    def make_ordinary(self) -> None:
        try:
            if self._server is not None:
                self._links.make_ordinary(self._cluster)
        except ToxiproxyError as error:
            raise HostError(f"the relay does not take the links' ordinary state: {error}") from None

    def apply(self, name: str, fault: Cut | Link) -> Proof:
        return {"toxics": self._links.apply(name, fault), "links": len(fault.links)}

    def lift(self, name: str, fault: Cut | Link) -> Proof:
        self._links.lift(name, fault)
        return {}

    def _set_silent(self, node: int, *, silent: bool) -> None:
        if self._cluster.transport == "tcp":  # over UDP, peers do not see that a node has died anyway
            change = self._links.hold_closes if silent else self._links.release_closes
            change(streams_from(node, self._cluster.nodes))

    def add(self, instances: Iterable[int]) -> None:
        nodes, server = self._cluster.nodes, self.server
        new = [instance for instance in instances if instance not in self.addresses]
        links = [(source, target) for source in new for target in range(nodes) if target != source % nodes]
        wanted = [
            {"name": proxy_name(*link), "listen": self._entrance(*link), "upstream": self.listen(link[1])}
            for link in links
        ]
        self.addresses.update({instance: {} for instance in new})
        for (source, target), proxy in zip(links, server.populate(wanted), strict=True):
            self.addresses[source][target] = proxy["listen"]
            self._upstreams[source, target] = target
            # A twin's links get the normal latency and loss of its node's links.
            if source >= nodes and is_shaped(self._cluster, source - nodes, target):
                toxics = toxics_of(NETWORK, ordinary_link(self._cluster, source - nodes, target))
                server.add_toxics([(proxy["name"], toxic) for toxic in toxics])

    def route(self, sides: Sides) -> None:
        targets = {link: reached_instance(*link, sides, self._cluster.nodes) for link in self._upstreams}
        blocked = {link for link, instance in targets.items() if instance is None}
        if closed := tuple(sorted(blocked - self._blocked)):
            self.apply(TWINS, Cut(links=closed))
        for link, instance in targets.items():
            if instance is not None and instance != self._upstreams[link]:
                self.server.set_upstream(proxy_name(*link), self.listen(instance))
                self._upstreams[link] = instance
        if opened := tuple(sorted(self._blocked - blocked)):
            self.lift(TWINS, Cut(links=opened))
        self._blocked = blocked

    def traffic(self, instance: int) -> Traffic:
        """Return the bytes on the proxies that `instance` dials.  Toxiproxy counts a connection only when it closes."""
        metrics = self.server.metrics()
        proxies = {proxy_name(instance, peer) for peer in self.addresses[instance]}
        counts = {"upstream": 0, "downstream": 0}
        for (name, labels), count in metrics.items():
            label = dict(labels)
            if name == FORWARDED_METRIC and label["proxy"] in proxies:
                counts[label["direction"]] += int(count)
        return Traffic(sent=counts["upstream"], answered=counts["downstream"])

    async def stop(self) -> None:
        server, self._server = self._server, None
        if server is not None:
            sent = sorted((await asyncio.to_thread(bytes_sent_by_node, server)).items())
            self.counts = [(node, "traffic", {"bytes": count}) for node, count in sent if node < self._cluster.nodes]
