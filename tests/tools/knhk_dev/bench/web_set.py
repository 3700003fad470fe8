"""The web service of `bench runs`, and its adapter: a set whose nodes fetch their peers' elements over HTTP.

Only simulated nodes import this module, because the harness does not depend on these packages.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from importlib import import_module
from typing import Any

fastapi, httpx, uvicorn = map(import_module, ("fastapi", "httpx", "uvicorn"))

PORT = 7000
FETCH_EVERY_S = 0.5


class WebSet:
    def __init__(self, ip: str, peers: list[str]) -> None:
        self._elements: set[int] = set()
        self._client = httpx.AsyncClient(trust_env=False)
        app = fastapi.FastAPI()
        app.get("/elements")(self._list)
        server = uvicorn.Server(uvicorn.Config(app, host=ip, port=PORT, log_level="warning"))
        self._tasks = [asyncio.create_task(work) for work in (server.serve(), *map(self._follow, peers))]

    async def _list(self) -> list[int]:
        return sorted(self._elements)

    async def _follow(self, peer: str) -> None:
        while True:
            await asyncio.sleep(FETCH_EVERY_S)
            with suppress(httpx.HTTPError):
                response = await self._client.get(f"http://{peer}:{PORT}/elements")
                self._elements.update(response.raise_for_status().json())

    async def add(self, _key: str, element: int) -> None:
        self._elements.add(element)

    async def read(self, _key: str) -> list[int]:
        return await self._list()


async def start(node: Any) -> WebSet:
    return WebSet(node.ip, [peer.ip for peer in node.peers])
