"""Starts and stops one node process: storage, transport, node and control API."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Iterable
from typing import TYPE_CHECKING

from aiohttp import web

from knhk_mesh.identity import Signer
from knhk_mesh.process.api import ControlApi
from knhk_mesh.process.server import NodeServer, Wrap
from knhk_mesh.settings import Settings
from knhk_mesh.transport import Transport, TransportConfig

if TYPE_CHECKING:
    from knhk_mesh.telemetry.export import Exporter


async def serve(settings: Settings, *, wrap: Wrap | None = None, routes: Iterable[web.RouteDef] = ()) -> None:
    """Run the node until SIGTERM or SIGINT, then drain.  Raises MeshError if it cannot start or continue.

    `wrap` can wrap the node in another object with the same calls.  `routes` are added to those of the node contract.
    """
    loop = asyncio.get_running_loop()
    asked_to_stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, asked_to_stop.set)
    exporter = make_exporter(settings)
    tally = exporter.tally if exporter is not None else None
    server = NodeServer(settings, make_transport(settings), wrap=wrap, tally=tally)
    api = ControlApi(server, address=settings.control, token=settings.token, routes=routes)
    try:
        await server.start()
        await api.start()
        if exporter is not None:
            exporter.start(server.readings)
        server.finished.add_done_callback(lambda _: asked_to_stop.set())
        await asked_to_stop.wait()
    finally:
        server.draining = True
        await api.stop()
        await server.stop()
        if exporter is not None:
            await exporter.stop()
    if server.finished.done():
        server.finished.result()


def make_exporter(settings: Settings) -> Exporter | None:
    """The telemetry exporter for these settings, or None.  The SDK is imported only if it is needed."""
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
        admission=discovery.admission if discovery is not None else None,
        config=TransportConfig(frame_bytes_max=settings.config.frame_bytes_max),
    )
