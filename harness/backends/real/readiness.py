"""Waits until a node or a relay that was just started answers."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable

import aiohttp

from faults.toxiproxy import ToxiproxyError, ToxiproxyServer

READY_SECONDS = 20.0
READY_EVERY_S = 0.08
"""Each question costs milliseconds of CPU time, which the nodes need for their start."""
Check = Callable[[bool], None]
"""Raises HostError if the process has ended, or if the argument says that its time is over.  It may block."""


async def answers(session: aiohttp.ClientSession, address: str, token: str) -> bool:
    """Return whether GET /status at `address` ("host:port") gives 200."""
    try:
        headers = {"Authorization": f"Bearer {token}"}
        # The body is not read, because it may have no end.
        async with session.get(f"http://{address}/status", headers=headers, allow_redirects=False) as response:
            return response.status == 200
    except (aiohttp.ClientError, TimeoutError, OSError):
        return False


async def node_answers(address: str, token: str, check: Check) -> None:
    async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=2.0)) as session:
        await _until(lambda: answers(session, address, token), check)


async def relay_answers(relay: ToxiproxyServer, check: Check) -> ToxiproxyServer:
    async def answers() -> bool:
        try:
            await asyncio.to_thread(relay.version)
        except ToxiproxyError:
            return False
        return True

    await _until(answers, check)
    return relay


async def _until(answers: Callable[[], Awaitable[bool]], check: Check) -> None:
    until = time.monotonic() + READY_SECONDS
    while not await answers():
        await asyncio.to_thread(check, time.monotonic() > until)
        await asyncio.sleep(READY_EVERY_S)
