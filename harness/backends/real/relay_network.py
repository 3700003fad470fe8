"""The network of nodes under the node contract: each directed link goes through a proxy of the relay.

A twin has proxies of its own to all peers.  The proxies from the nodes on its side lead to the twin.  All other links
of the twin, and the links from the original to that side, are cut.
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


def reached_instance(source: int, target: int, sides: Sides, nodes: int) -> int | None:
    """Return the instance that `source` reaches when it dials node `target`, or None.  Twin n is `nodes` + n."""
    if source >= nodes:
        if target in sides:
            return nodes + target
        return target if target in sides.get(source - nodes, ()) else None
    if source in sides:
        return None if target in sides[source] and target not in sides else target
    return nodes + target if source in sides.get(target, ()) else target


class RelayNetwork(Network):
    """A subclass gives the addresses, and starts the relay's server.  Methods raise ToxiproxyError."""

    def __init__(self, machines: Machines) -> None:
        super().__init__(machines)
        self._server: ToxiproxyServer | None = None
        self._upstreams: dict[Edge, int] = {}
        self._cut: set[Edge] = set()
        self.addresses: dict[int, dict[int, str]] = {}
        """The address at which each instance dials each peer.  Empty with direct wiring."""

    @abstractmethod
    def control_address(self, instance: int) -> str: ...

    @abstractmethod
    def listen(self, instance: int) -> str:
        """Return the address at which the relay reaches the instance."""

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
        if self._cluster.transport == "tcp":  # the UDP relay tells no peer of a death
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
            if source >= nodes and is_shaped(self._cluster, source - nodes, target):
                toxics = toxics_of(NETWORK, ordinary_link(self._cluster, source - nodes, target))
                server.add_toxics([(proxy["name"], toxic) for toxic in toxics])

    def route(self, sides: Sides) -> None:
        targets = {link: reached_instance(*link, sides, self._cluster.nodes) for link in self._upstreams}
        cut = {link for link, instance in targets.items() if instance is None}
        if closed := tuple(sorted(cut - self._cut)):
            self.apply(TWINS, Cut(links=closed))
        for link, instance in targets.items():
            if instance is not None and instance != self._upstreams[link]:
                self.server.set_upstream(proxy_name(*link), self.listen(instance))
                self._upstreams[link] = instance
        if opened := tuple(sorted(self._cut - cut)):
            self.lift(TWINS, Cut(links=opened))
        self._cut = cut

    def traffic(self, instance: int) -> Traffic:
        """Count on the proxies that `instance` dials.  Toxiproxy counts a connection only when it closes."""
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
