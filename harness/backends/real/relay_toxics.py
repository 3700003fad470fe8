"""Turns link faults into toxics, and adds them to the relay or removes them.

The *relay* is a server with one proxy for each directed link: Toxiproxy for TCP, and our own relay with the same API
for UDP.  A *toxic* is Toxiproxy's word for a rule that disturbs a proxy's traffic, such as a delay.  `faults.toxics`
says which toxics a fault needs, and `relay_network.RelayNetwork` calls this module to put them in place.

Messages from node a to node b use the connection that a dials, through the proxy "a-b".  Messages from b to a use
another connection and another proxy, so a partition can block one direction alone.  On each proxy, the stream
"upstream" carries the bytes of the node that has dialled, and "downstream" carries the replies.
"""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from functools import partial

from faults.kinds.cut import Cut
from faults.kinds.link import Link
from faults.toxics import Toxic, toxics_of
from faults.toxiproxy import ToxiproxyError, ToxiproxyServer
from harness.backends.real.hosts import proxy_name
from harness.plan.network import ordinary_link
from harness.plan.plan import PlannedCluster

NETWORK = "network"
"""The fault id under which a link gets its normal latency and loss."""
SILENT = "silent"
"""The prefix of the toxics that hide the end of a connection."""
SILENT_MS = 86_400_000
"""How long these toxics delay the end: one day, which is longer than any run."""
RECEIVED_METRIC = "toxiproxy_proxy_received_bytes_total"
ORDINARY_MS = 2.0
"""A lossless link whose normal latency and jitter add up to at most this needs no toxics without a fault."""

CAPABILITIES = {
    "quic": ("cut", "latency", "jitter", "loss", "duplicate", "reorder", "corrupt", "rate", "replay", "alter"),
    # Toxiproxy can limit the rate, but no node could observe this limit.
    "tcp": ("cut", "latency", "jitter"),
}
"""The effects that link faults can have, for each transport."""


def bytes_sent_by_node(relay: ToxiproxyServer) -> dict[int, int]:
    """Return how many bytes each node has sent, including acknowledgements.  Return {} if the relay does not answer.

    Toxiproxy counts a connection when it closes, so the numbers are complete only after the nodes have stopped.
    """
    sent: Counter[int] = Counter()
    with suppress(ToxiproxyError):
        for (name, labels), count in relay.metrics().items():
            if name == RECEIVED_METRIC:
                label = dict(labels)
                dialling, _, dialled = label["proxy"].partition("-")
                sent[int(dialling if label["direction"] == "upstream" else dialled)] += int(count)
    return sent


class LinkFaults:
    """Adds and removes the toxics of link faults, one change at a time.

    Every method blocks, so call it in a thread.  Every method may raise ToxiproxyError.
    """

    def __init__(self, relay: ToxiproxyServer, transport: str) -> None:
        self._relay = relay
        self._remove_from_relay = relay.remove_from_chains if transport == "tcp" else relay.remove_toxics
        self._changing = threading.Lock()

    def _add(self, toxics: list[tuple[str, Toxic]]) -> None:
        with self._changing:
            self._relay.add_toxics(toxics)

    def _remove(self, names: list[tuple[str, str]]) -> None:
        with self._changing:
            self._remove_from_relay(names)

    def make_ordinary(self, cluster: PlannedCluster) -> None:
        """Give every link the latency, jitter and loss that it has while no fault is in force."""
        pairs = [(a, b) for a in range(cluster.nodes) for b in range(cluster.nodes) if a != b]
        shaped = [pair for pair in pairs if is_shaped(cluster, *pair)]
        self._add([toxic for pair in shaped for toxic in toxics_by_proxy(NETWORK, ordinary_link(cluster, *pair))])

    def apply(self, name: str, fault: Cut | Link) -> int:
        """Put a fault on its links.  Return the number of toxics, after the relay has confirmed them."""
        toxics = toxics_by_proxy(name, fault)
        self._add(toxics)
        return len(toxics)

    def hold_closes(self, links: Iterable[tuple[str, str]]) -> None:
        """Hide the end of TCP connections from the receiver of each (proxy, stream), until `release_closes`."""
        hold = partial(Toxic, type="slow_close", attributes={"delay": SILENT_MS})
        self._add([(proxy, hold(name=f"{SILENT}-{stream}", stream=stream)) for proxy, stream in links])

    def release_closes(self, links: Iterable[tuple[str, str]]) -> None:
        self._remove([(proxy, f"{SILENT}-{stream}") for proxy, stream in links])

    def lift(self, name: str, fault: Cut | Link) -> None:
        """Remove a fault from its links, and wait until the relay has confirmed this."""
        self._remove([(proxy, toxic.name) for proxy, toxic in toxics_by_proxy(name, fault)])


def streams_from(node: int, nodes: int) -> list[tuple[str, str]]:
    """Return each (proxy, stream) that carries bytes from `node` to a peer, in a cluster of `nodes` nodes."""
    peers = [peer for peer in range(nodes) if peer != node]
    requests = [(proxy_name(node, peer), "upstream") for peer in peers]
    replies = [(proxy_name(peer, node), "downstream") for peer in peers]
    return [*requests, *replies]


def toxics_by_proxy(name: str, fault: Cut | Link) -> list[tuple[str, Toxic]]:
    """Return (proxy, toxic) for each toxic of the fault called `name`."""
    return [(proxy_name(*link), toxic) for link in fault.links for toxic in toxics_of(name, fault)]


def is_shaped(cluster: PlannedCluster, source: int, target: int) -> bool:
    """Return whether a link needs toxics even without faults, because the plan's network is worse than loopback."""
    link = ordinary_link(cluster, source, target)
    return bool(link.loss) or link.latency_ms + link.jitter_ms > ORDINARY_MS
