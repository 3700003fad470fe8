"""Names and addresses on loopback, for tests of how embedded nodes find each other."""

import asyncio
import socket
import time

import pytest

from knhk_mesh import Mesh
from tests.embedded import SECRET, shows


class Hosts(dict):
    """Stands in for /etc/hosts: the IP addresses of each name.  No other name is found."""

    def __init__(self, monkeypatch):
        self.delay_s = 0.0
        self.lookups = 0
        self._real = socket.getaddrinfo
        monkeypatch.setattr(socket, "getaddrinfo", self._look_up)

    def _look_up(self, host, port, family=0, type=0, proto=0, flags=0):
        self.lookups += 1
        time.sleep(self.delay_s)
        flags |= socket.AI_NUMERICHOST
        return [found for ip in self.get(host, [host]) for found in self._real(ip, port, family, type, proto, flags)]


def _has_ipv6():
    try:
        with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as made:
            made.bind(("::1", 0))
    except OSError:
        return False
    return True


needs_ipv6 = pytest.mark.skipif(not _has_ipv6(), reason="loopback has no IPv6 address")
many_loopback_addresses = pytest.mark.linux("for 127.0.0.2")


def silent(transport, ip, port):
    """A socket that takes what is sent to it and never answers, like a host that is down."""
    made = socket.socket(socket.AF_INET, socket.SOCK_DGRAM if transport == "quic" else socket.SOCK_STREAM)
    made.bind((ip, port))
    if transport == "tcp":
        made.listen()
    return made


def node(data, transport, listen, *seeds, secret=SECRET, **more):
    return Mesh(listen=listen, seeds=seeds, data=data, secret=secret, transport=transport, **more)


async def exchange(*meshes, name="s"):
    """Wait until each node has a write of each other."""
    for number, mesh in enumerate(meshes):
        await mesh.write(name, "gset", "add", number)
    assert all(await asyncio.gather(*(shows(mesh, list(range(len(meshes))), name) for mesh in meshes)))
    if len(meshes) > 1:  # otherwise each stop waits for this
        await asyncio.gather(*(mesh.wait_until_replicated() for mesh in meshes))


def said(caplog, mesh, words):
    """The lines with these words that a node with the id of `mesh` has logged."""
    return [text for text in caplog.messages if text.startswith(f"node {mesh.id[:8]}: ") and words in text]
