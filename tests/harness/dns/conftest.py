import socket
from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest

from harness.backends.dns.resolver import Resolver
from harness.backends.dns.service import NameService
from harness.backends.dns.zone import zone_of
from tests.harness.backends.test_simulator import plan_with

COPIES = 100


@pytest.fixture
def name_server():
    """Our resolver as node 1 sees it, on ports of the loopback device.  The name "many" has all hosts."""
    interfaces = [f"10.77.0.{number + 1}/24" for number in range(COPIES)]
    zone = zone_of([f"n{number}" for number in range(COPIES)], interfaces)
    zone = zone._replace(names={**zone.names, "many": range(COPIES)})
    service = NameService(plan_with(), zone, interfaces, lambda *event: None)
    with ExitStack() as stack:
        resolver = stack.enter_context(closing(Resolver(service.reply)))
        ports = []
        for type in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
            listener = socket.socket(type=type)
            listener.bind(("127.0.0.1", 0))
            ports.append(listener.getsockname()[1])
            resolver.serve(listener, 1)
        yield SimpleNamespace(service=service, udp_port=ports[0], tcp_port=ports[1], copies=COPIES)
