"""Tries for `doctor` whether the harness reaches a container, with the networks, the limits and the tunnel of a run."""

from __future__ import annotations

import asyncio
from contextlib import ExitStack, closing

from faults.toxiproxy import ToxiproxyServer
from harness.backends.docker.addresses import RELAY_API_PORT
from harness.backends.docker.engine import RELAY_IMAGE, connect, engine_errors
from harness.backends.docker.machines import NODE_MEMORY
from harness.backends.docker.tunnel import LOOPBACK, Tunnel, start_gateway
from harness.backends.docker.workshop import Workshop, last_words
from harness.backends.real.readiness import wait_for_relay
from harness.support.errors import HostError


def try_control() -> str | None:
    """Return one line if the trial fails, else None."""
    try:
        with ExitStack() as stack, engine_errors("a test container"):
            workshop = Workshop(connect())
            stack.callback(workshop.remove_all)
            _ask_a_relay(workshop, stack.enter_context(closing(Tunnel())))
    except HostError as error:
        return str(error)
    return None


def _ask_a_relay(workshop: Workshop, tunnel: Tunnel) -> None:
    workshop.make_networks()
    relay = workshop.make_container("relay", RELAY_IMAGE, None, lambda subnet: subnet.relay, NODE_MEMORY)
    relay.start()
    tunnel.open(start_gateway(workshop))
    port = tunnel.publish(workshop.subnets["control"].relay, RELAY_API_PORT)

    def check(late: bool) -> None:
        relay.reload()
        if relay.status != "running":
            raise HostError(f"a test container has ended: {last_words(relay)}")
        if late:
            raise HostError(tunnel.broken or "a test container runs, but another in its network does not reach it")

    asyncio.run(wait_for_relay(ToxiproxyServer(LOOPBACK, port), check))
