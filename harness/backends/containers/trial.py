"""Tries for `doctor` whether one container reaches another by its name, with the holders and the resolver of a run.

This fails if the engine does not share this machine's files and processes.  It needs root, or the runner.
"""

from __future__ import annotations

import os
import socket
import sys
from contextlib import ExitStack, closing
from pathlib import Path
from subprocess import TimeoutExpired

from faults.switch.ports import inside, ip
from harness.backends.containers.container import Container
from harness.backends.containers.holders import joining_options, make_holder
from harness.backends.containers.tools import SLEEP, namespace_of, tool_options
from harness.backends.dns import settings
from harness.backends.dns.resolver import Resolver
from harness.backends.dns.settings import RESOLVER
from harness.backends.dns.zone import zone_of
from harness.backends.docker.engine import TIMEOUT_S, connect, engine_errors
from harness.backends.docker.workshop import Workshop
from harness.support.errors import HostError
from harness.support.last_words import last_words

CLIENT_IP, SERVER_IP = "192.0.2.1", "192.0.2.2"
SERVER, PORT = "server", 7000
DIAL = f"import socket; socket.create_connection({(SERVER, PORT)}, timeout=5)"


def try_names() -> str | None:
    """Return one line if the trial fails, else None."""
    try:
        with ExitStack() as stack, engine_errors("a test container"):
            workshop = Workshop(connect())
            stack.callback(workshop.remove_all)
            _dial_by_name(workshop, stack)
    except (HostError, TimeoutExpired) as error:
        return str(error)
    return None


def _dial_by_name(workshop: Workshop, stack: ExitStack) -> None:
    holders = [make_holder(workshop, f"{name}-network", dns=[RESOLVER]) for name in ("client", SERVER)]
    for holder in holders:
        holder.start()
    paths = [namespace_of(holder) for holder in holders]
    client_network, server_network = (stack.enter_context(Path(path).open()).fileno() for path in paths)  # noqa: SIM115
    _connect(client_network, server_network)
    with inside(server_network):
        stack.enter_context(socket.create_server((SERVER_IP, PORT)))

    with inside(client_network):
        listener = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
    listener.bind((settings.RESOLVER, settings.PORT))
    resolver = stack.enter_context(closing(Resolver(_reply)))
    resolver.serve(listener, 0)

    options = tool_options(workshop.client) | joining_options(workshop, holders[0])
    made = workshop.make_plain_container("client", options.pop("image"), SLEEP, **options)
    made.start()
    client = Container(workshop.client.api, made.id, name="a test container", log=Path(os.devnull))
    dialled = client.execute([sys.executable, "-S", "-c", DIAL], timeout_s=TIMEOUT_S)
    if dialled.code != 0:
        raise HostError(f"a container does not reach another by its name: {last_words(dialled.output)}")


def _reply(asker: int, message: bytes, now: int, *, over_tcp: bool) -> tuple[bytes | None, int]:
    from harness.backends.dns.messages import answer_to

    return answer_to(message, zone_of([SERVER], [SERVER_IP]), lambda _: 0, over_tcp=over_tcp), 0


def _connect(client_network: int, server_network: int) -> None:
    with inside(client_network):
        ip(f"link add eth0 type veth peer name eth0 netns /proc/self/fd/{server_network}", namespace=server_network)
    for network, address in ((client_network, CLIENT_IP), (server_network, SERVER_IP)):
        with inside(network):
            ip(f"address add {address}/24 dev eth0", "link set eth0 up", "link set lo up", namespace=network)
