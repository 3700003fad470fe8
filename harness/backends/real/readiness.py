"""Waits until a node or a relay (the proxy between the nodes) answers after its start.

The local and Docker backends call `wait_for_node` and `wait_for_relay`.  Only the backend knows how to tell that its
process has died, and where its log is.  So it passes a `StartCheck`, which raises the error if the wait must end.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable

import aiohttp

from faults.toxiproxy import ToxiproxyError, ToxiproxyServer

READY_TIMEOUT_S = 20.0
"""The time that a node or a relay may take to start."""
POLL_INTERVAL_S = 0.08
"""The pause between polls.  Each poll costs milliseconds of CPU time, which the nodes need for their start."""
StartCheck = Callable[[bool], None]
"""Called after each failed poll, with whether READY_TIMEOUT_S has passed.

It must raise HostError if that time has passed, or if the process has exited.  It runs in a thread, and may block.
"""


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
    """Wait until the node's control API at `address` answers."""
    async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=2.0)) as session:
        await _poll_until(lambda: is_ready(session, address, token), check)


async def wait_for_relay(relay: ToxiproxyServer, check: StartCheck) -> ToxiproxyServer:
    """Wait until the relay's API answers, and return the relay."""

    async def relay_is_ready() -> bool:
        try:
            await asyncio.to_thread(relay.version)
        except ToxiproxyError:
            return False
        return True

    await _poll_until(relay_is_ready, check)
    return relay


async def _poll_until(probe: Callable[[], Awaitable[bool]], check: StartCheck) -> None:
    deadline = time.monotonic() + READY_TIMEOUT_S
    while not await probe():
        has_timed_out = time.monotonic() > deadline
        await asyncio.to_thread(check, has_timed_out)
        await asyncio.sleep(POLL_INTERVAL_S)
