"""Puts link faults on the relay: on Toxiproxy for TCP, and on our own relay for UDP.

Frames from a to b use the connection that a dials, through the proxy "a-b".  Frames from b to a use another connection
and another proxy, so one direction can be cut alone.  `faults.toxics` turns a fault into toxics.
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
SILENT, SILENT_MS = "silent", 86_400_000
RECEIVED_METRIC = "toxiproxy_proxy_received_bytes_total"
ORDINARY_MS = 2.0
"""A link without loss needs no toxics for its ordinary state if latency and jitter add up to at most this."""

CAPABILITIES = {
    "quic": ("cut", "latency", "jitter", "loss", "duplicate", "reorder", "corrupt", "rate", "replay", "alter"),
    # Toxiproxy can limit the rate, but no node could observe this limit.
    "tcp": ("cut", "latency", "jitter"),
}


def bytes_sent_by_node(relay: ToxiproxyServer) -> dict[int, int]:
    """Return how many bytes each node has sent on its links, with acknowledgements.

    The result is empty if the relay does not answer.

    Toxiproxy counts a connection when it closes, so the numbers are complete only after the nodes have ended.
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
    """Adds and removes toxics, by which the relay cuts or disturbs a link.

    Every method blocks, so call it in a thread.  One change waits for the other.  Raises ToxiproxyError.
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
        self._add([one for pair in shaped for one in toxics_by_proxy(NETWORK, ordinary_link(cluster, *pair))])

    def apply(self, name: str, fault: Cut | Link) -> int:
        """Put a fault on its links.  Return the number of toxics, after the relay has confirmed them."""
        toxics = toxics_by_proxy(name, fault)
        self._add(toxics)
        return len(toxics)

    def hold_closes(self, links: Iterable[tuple[str, str]]) -> None:
        """For each (proxy, stream), keep the end of a TCP connection from the receiver, until `release_closes`."""
        hold = partial(Toxic, type="slow_close", attributes={"delay": SILENT_MS})
        self._add([(proxy, hold(name=f"{SILENT}-{way}", stream=way)) for proxy, way in links])

    def release_closes(self, links: Iterable[tuple[str, str]]) -> None:
        self._remove([(proxy, f"{SILENT}-{way}") for proxy, way in links])

    def lift(self, name: str, fault: Cut | Link) -> None:
        """Remove a fault from its links, and wait until the relay has confirmed this."""
        self._remove([(proxy, toxic.name) for proxy, toxic in toxics_by_proxy(name, fault)])


def streams_from(node: int, nodes: int) -> list[tuple[str, str]]:
    """Return (proxy, stream) for each way on which the node's bytes reach a peer."""
    peers = [peer for peer in range(nodes) if peer != node]
    dialled = [(proxy_name(peer, node), "downstream") for peer in peers]
    return [*((proxy_name(node, peer), "upstream") for peer in peers), *dialled]


def toxics_by_proxy(name: str, fault: Cut | Link) -> list[tuple[str, Toxic]]:
    """Return (proxy, toxic) for each toxic of the fault called `name`."""
    return [(proxy_name(*link), toxic) for link in fault.links for toxic in toxics_of(name, fault)]


def is_shaped(cluster: PlannedCluster, source: int, target: int) -> bool:
    """Return whether a link needs toxics even without faults, because this machine's own network is too good."""
    link = ordinary_link(cluster, source, target)
    return bool(link.loss) or link.latency_ms + link.jitter_ms > ORDINARY_MS
