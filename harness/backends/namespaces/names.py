"""Gives real nodes each other's names: by /etc/hosts, and by our resolver if the run has a name service."""

from __future__ import annotations

import socket
from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness.backends.dns.resolver import Resolver
from harness.backends.dns.service import service_of_servers
from harness.backends.dns.settings import PORT, RESOLVER, resolver_files
from harness.backends.local.machines import LocalMachines
from harness.subjects.adapter.adapter import Host
from harness.subjects.subject import Subject


class Names:
    """`call` calls the switch.  Call `start`, then `serve` for each instance, and `close` in any case."""

    def __init__(self, machines: LocalMachines, subject: Subject, call: Callable[..., Any]) -> None:
        self._machines, self._subject, self._call = machines, subject, call
        self._resolver: Resolver | None = None
        self._binds: dict[str, str] = {}

    def start(self) -> None:
        """A compose project has made its name service already."""
        machines, plan = self._machines, self._machines.plan
        if machines.dns is None:
            machines.dns = service_of_servers(plan, self._subject, machines.tell, machines.directory)
        if machines.dns is not None:
            self._resolver = Resolver(machines.dns.reply)
            files = resolver_files(machines.directory, without_daemons=machines.dns.expects_faults)
            self._binds = {str(target): str(source) for target, source in files.items()}

    def serve(self, instance: int, node: int) -> None:
        if self._resolver is None:
            return
        for type in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
            listener: socket.socket = self._call("listen", instance, (RESOLVER, PORT), type)
            self._resolver.serve(listener, node)

    def binds(self, host: Host, home: Path) -> dict[str, str]:
        """Return the files that a node's processes see in place of this machine's."""
        if not (home / "hosts").exists():
            home.mkdir(exist_ok=True)
            entries = {"localhost": "127.0.0.1", **self._entries(host)}
            (home / "hosts").write_text("".join(f"{ip} {name}\n" for name, ip in entries.items()))
        return {"/etc/hosts": str(home / "hosts"), **self._binds}

    def _entries(self, host: Host) -> dict[str, str]:
        dns = self._machines.dns
        if dns is not None and dns.expects_faults:
            return {host.name: host.ip} if host.name.lower() not in dns.zone.names else {}  # a stranger's own name
        entries = {node.name: node.ip for node in host.nodes}
        return entries if dns is None else entries | dns.zone.single_addresses()

    def close(self) -> None:
        resolver, self._resolver = self._resolver, None
        if resolver is not None:
            resolver.close()
