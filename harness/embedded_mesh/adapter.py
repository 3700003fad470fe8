"""Starts one `Mesh` on each node."""

from __future__ import annotations

from harness.embedded_mesh.node import Node, make_keys
from harness.subjects.adapter.adapter import Host


def prepare(nodes: list[Host]) -> None:
    make_keys(nodes)


async def start(host: Host) -> Node:
    node = Node(host)
    await node.start()
    return node
