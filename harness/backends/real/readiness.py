"""Waits until a node or a relay that was just started answers."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable

import aiohttp

from faults.toxiproxy import ToxiproxyError, ToxiproxyServer

READY_TIMEOUT_S = 20.0
POLL_INTERVAL_S = 0.08
"""Each question costs milliseconds of CPU time, which the nodes need for their start."""
StartCheck = Callable[[bool], None]
"""Raises HostError if the process has ended, or if the argument says that its time is over.  It may block."""


async def is_ready(session: aiohttp.ClientSession, address: str, token: str) -> bool:
    """Return whether GET /status at `address` ("host:port") gives 200."""
    try:
        headers = {"Authorization": f"Bearer {token}"}
        # The body is not read, because it may have no end.
        async with session.get(f"http://{address}/status", headers=headers, allow_redirects=False) as response:
            return response.status == 200
    except (aiohttp.ClientError, TimeoutError, OSError):
        return False


async def wait_for_node(address: str, token: str, check: StartCheck) -> None:
    async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=2.0)) as session:
        await _poll_until(lambda: is_ready(session, address, token), check)


async def wait_for_relay(relay: ToxiproxyServer, check: StartCheck) -> ToxiproxyServer:
    async def is_ready() -> bool:
        try:
            await asyncio.to_thread(relay.version)
        except ToxiproxyError:
            return False
        return True

    await _poll_until(is_ready, check)
    return relay


async def _poll_until(is_ready: Callable[[], Awaitable[bool]], check: StartCheck) -> None:
    until = time.monotonic() + READY_TIMEOUT_S
    while not await is_ready():
        await asyncio.to_thread(check, time.monotonic() > until)
        await asyncio.sleep(POLL_INTERVAL_S)
