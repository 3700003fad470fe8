"""Looks into the nodes of a run, between two events of the simulator.

A look only reads.  It draws no random number, plans no event, makes no process, and undoes writes only in a copy of the
files and of their logs.  So the run could go on, and would end with the same trace hash.  The exception is
`Look.asks_runtimes`.  That is for a run that ends there, and comes after the trace hash and the node's files are taken.
"""

from __future__ import annotations

from collections.abc import Iterable

from harness.backends.simulator.host import Host
from harness.backends.simulator.view import DiskView, Look, NodeView, ThreadsView
from harness.support.errors import BadInput


def view_nodes(look: Look, hosts: Iterable[Host], twins: Iterable[Host]) -> list[NodeView]:
    """Raises BadInput if a file cannot be copied."""
    of_members = [_view_node(look, host, is_twin=False) for host in hosts]
    return of_members + [_view_node(look, twin, is_twin=True) for twin in twins]


def _view_node(look: Look, host: Host, *, is_twin: bool) -> NodeView:
    name = f"{'twin' if is_twin else 'node'}-{host.number}"
    disk = _copy_disk(look, host, name)
    if host.node is None:
        return NodeView(host.number, is_twin, "down", name, disk, ThreadsView())
    threads = host.view_threads(asks_runtimes=look.asks_runtimes)
    return NodeView(host.number, is_twin, "paused" if host.paused else "running", name, disk, threads)


def _copy_disk(look: Look, host: Host, name: str) -> DiskView:
    folder = look.folder / name
    try:
        folder.mkdir()
        return host.view_disk(folder)
    except OSError as error:
        raise BadInput(str(folder), "", f"the node's files cannot be copied there: {error.strerror}") from None
