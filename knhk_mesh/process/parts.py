"""Makes the transport and the telemetry exporter of a node.  Each library is imported only if the settings need it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from knhk_mesh.config import NodeConfig
from knhk_mesh.identity import Signer
from knhk_mesh.settings import Settings
from knhk_mesh.transport import Transport, TransportConfig

if TYPE_CHECKING:
    from knhk_mesh.telemetry.export import Exporter

PINGS_PER_TIMEOUT = 3


def make_exporter(settings: Settings) -> Exporter | None:
    """The telemetry exporter for these settings, or None."""
    if settings.telemetry is None:
        return None
    from knhk_mesh.telemetry.export import Exporter

    config = settings.config
    agent = Signer(settings.seed).agent_id.hex()
    return Exporter(settings.telemetry, agent=agent, region=config.region, topology=config.strategy)


def make_transport(settings: Settings) -> Transport | None:
    """The transport for these settings, or None for a node without peers and without discovery."""
    discovery = settings.config.discovery
    peers = [(peer.agent_id, peer.addr) for peer in settings.config.peers] if discovery is None else []
    if not peers and discovery is None:
        return None
    if settings.transport == "quic":
        from knhk_mesh.transport.quic import QuicTransport as Chosen
    else:
        from knhk_mesh.transport.tcp import TcpTransport as Chosen  # type: ignore[assignment]
    return Chosen(
        seed=settings.seed,
        network=settings.config.network,
        listen=settings.listen,
        peers=peers,
        advertise=discovery.advertise if discovery is not None else "",
        admission=discovery.admission if discovery is not None else None,
        config=transport_config(settings.config),
    )


def transport_config(config: NodeConfig) -> TransportConfig:
    """The limits and times of a node's transport.

    Pings cost CPU time on every link, so a node with slow rounds pings less often, too.  A connection still gets
    PINGS_PER_TIMEOUT of them before it counts as silent.
    """
    usual = TransportConfig(frame_bytes_max=config.frame_bytes_max)
    round_ns = max(config.gossip_interval_ns, config.probe_interval_ns, usual.ping_interval_ns)
    return replace(usual, ping_interval_ns=min(round_ns, usual.silence_timeout_ns // PINGS_PER_TIMEOUT))
