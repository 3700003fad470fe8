"""Embedded nodes, `knhk_mesh.Mesh`, for tests: several in one event loop, over real sockets on loopback."""

import asyncio
from contextlib import AsyncExitStack, asynccontextmanager

import pytest

import knhk_mesh
from harness.backends.local.ports import free_ports
from knhk_mesh import Mesh
from tests.waiting import PATIENCE_S

SECRET = "4b1f0c9e7a2d86f3105cbe9d3a7f6428"
each_transport = pytest.mark.parametrize("transport", ["quic", "tcp"])
real_nodes = pytest.mark.real_nodes


def addresses(count):
    return [f"127.0.0.1:{port}" for port in free_ports(count)]


def nodes(home, count, *, voters=0, **arguments):
    """Nodes that have not started.  The first is the seed, and the first `voters` vote."""
    listens = addresses(count)
    ids = [knhk_mesh.node_id(home / str(number)) for number in range(voters)]
    return [
        Mesh(listen=listen, seeds=listens[:1], data=home / str(at), voters=ids if at < voters else (), **arguments)
        for at, listen in enumerate(listens)
    ]


@asynccontextmanager
async def running(meshes):
    async with AsyncExitStack() as stack:
        yield [await stack.enter_async_context(mesh) for mesh in meshes]


def run(program):
    return asyncio.run(asyncio.wait_for(program, PATIENCE_S))


async def until(condition):
    while not condition():
        await asyncio.sleep(0.02)


async def shows(mesh, expected, name="s", type="gset"):
    async for value in mesh.watch(name, type):
        if value == expected:
            return True
    return False


def lines(caplog, mesh):
    """The level and the first words of each line that `mesh` has logged."""
    prefix = f"node {mesh.id[:8]}: "
    own = [record for record in caplog.records if record.getMessage().startswith(prefix)]
    return [(record.levelname, " ".join(record.getMessage().split()[2:4]).strip(":,")) for record in own]
