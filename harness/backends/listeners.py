"""Tells from the listening TCP sockets of a node why a client cannot connect."""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import ip_address

from faults.switch.tcp_table import SERVER_PORTS

Listener = tuple[str, int]
"""An IP address and a port."""
LISTENERS_SHOWN = 6


def listener_advice(listeners: Iterable[Listener], problem: str, *, in_compose: bool) -> list[str]:
    """Return a clause for a node that is not ready because of `problem`, if its address or port may be the cause."""
    found = _of_programs(listeners)
    if not found:
        return []
    named = ", ".join(f"[{ip}]:{port}" if ":" in ip else f"{ip}:{port}" for ip, port in found[:LISTENERS_SHOWN])
    if all(map(_is_local, found)):
        address = "0.0.0.0" if in_compose else "node.ip"
        return [f"it listens only on {named}, which no other node can reach, so let it listen on {address}"]
    if "connect" not in problem.lower():  # each client library has its own words for a failed connect
        return []
    if in_compose:
        return [f"it listens on {named}, and the client needs the port inside the container, not a published port"]
    return [f"it listens on {named}"]


def _of_programs(listeners: Iterable[Listener]) -> list[Listener]:
    return sorted({(ip, port) for ip, port in listeners if port in SERVER_PORTS})


def _is_local(listener: Listener) -> bool:
    return ip_address(listener[0]).is_loopback
