"""The process of a node: a `Mesh` with the control API, which runs until a signal ends it."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Iterable

from aiohttp import web

from knhk_mesh.process.api import ControlApi
from knhk_mesh.process.mesh import Mesh
from knhk_mesh.process.server import Wrap
from knhk_mesh.settings import Settings


async def serve(settings: Settings, *, wrap: Wrap | None = None, routes: Iterable[web.RouteDef] = ()) -> None:
    """Run the node until SIGTERM or SIGINT, then drain.  Raises MeshError if it cannot start or continue.

    `wrap` can wrap the node in another object with the same calls.  `routes` are added to those of the node contract.
    """
    loop = asyncio.get_running_loop()
    asked_to_stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, asked_to_stop.set)
    async with Mesh._from_settings(settings, wrap=wrap) as mesh:
        server = mesh._server
        assert server is not None
        server.finished.add_done_callback(lambda _: asked_to_stop.set())
        api = ControlApi(mesh, address=settings.control, token=settings.token, routes=routes)
        try:
            await api.start()
            await asked_to_stop.wait()
        finally:
            server.draining = True
            await api.stop()
