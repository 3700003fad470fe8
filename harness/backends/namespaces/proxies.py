"""Leads the connections that a node dials to named ports through a Toxiproxy in the node's own namespace.

Each named port has a second number.  One rule turns a connection to a peer's port to the proxy.  The proxy dials the
peer at the second number, which another rule turns back.  So the peer sees the true source.

Toxiproxy closes both directions of a connection at the first FIN, so a caller that half-closes loses its reply.  Two
counters show that together: a caller still had its socket after its FIN, and the proxy answered a peer with a reset.
"""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

from faults.kinds.custom import Custom
from faults.kinds.toxic import PortToxic
from faults.switch.ports import find_tool
from faults.toxiproxy import HOW_TO_GET, TIMEOUT_S, find_server
from harness.backends.adapter_calls import START_SECONDS
from harness.backends.namespaces import proxy_adapter
from harness.backends.namespaces.client import ClientProcess
from harness.backends.namespaces.programs import Launch, Programs
from harness.backends.namespaces.proxy_adapter import API
from harness.plan.plan import Plan
from harness.subjects.adapter.adapter import Host
from harness.subjects.subject import Subject
from harness.support.errors import BadInput, HostError

PROXY_LOG = "toxiproxy.log"
HEADER_BYTES = 52
"""Of IP, and of TCP with time stamps."""


@cache
def missing_tool() -> str | None:
    if find_tool("nft") is None:
        return "toxics need the program nft: install nftables"
    return None if find_server() else HOW_TO_GET


def check_ports(plan: Plan, subject: Subject) -> None:
    """Raises BadInput if the subject names ports, but not that of a toxic."""
    for fault in (planned.fault for planned in plan.faults):
        if isinstance(fault, PortToxic) and subject.ports and fault.port not in subject.ports:
            known = ", ".join(subject.ports)
            raise BadInput(subject.source, "ports", f'has no "{fault.port}", which a toxic names; it has {known}')


def proxied_ports(plan: Plan, subject: Subject) -> Mapping[str, int]:
    """A proxy changes how a connection fails.  So only a run that may have a toxic gets proxies, such as a script."""
    may = plan.is_open or any(isinstance(planned.fault, PortToxic | Custom) for planned in plan.faults)
    return subject.ports if may and subject.ports and not missing_tool() else {}


class Proxies:
    """Those of one node.  `nft` runs a script in its namespace.  Call `open` first, and `close` in any case."""

    def __init__(self, place: Launch, ports: Mapping[str, int], nft: Callable[[str], str], log: Path) -> None:
        self._ports, self._nft = ports, nft
        command = [str(find_server()), "-host", API[0], "-port", str(API[1])]
        self._server = Programs(place._replace(commands=[command], directory="/"), log=log)
        self._client = ClientProcess(place, log)
        self._calling = asyncio.Lock()

    def _name(self, target: int, port: str) -> str:
        if port not in self._ports:
            raise HostError(f'the subject has no port "{port}"')
        return f"n{target}_{self._ports[port]}"

    async def open(self, host: Host) -> None:
        await self._client.open(Path(proxy_adapter.__file__), host)
        until = time.monotonic() + START_SECONDS
        while (await self._client.call("", "version", [], TIMEOUT_S, result=False)).error:
            if self.broken() or time.monotonic() > until:
                raise HostError(f"Toxiproxy does not start on {host.name}: {self._server.last_words()}")
            await asyncio.sleep(0.05)
        proxies, rules = (
            [],
            [
                "table ip knhk",
                "chain ip knhk turn { type nat hook output priority -100; }",
                "chain ip knhk seen { type filter hook input priority 0; }",
            ],
        )
        for second, (port, number) in enumerate(self._ports.items(), API[1] + 1):
            for peer in host.peers:
                name, entrance = self._name(peer.number, port), f"127.77.0.{peer.number + 1}"
                proxies.append({"name": name, "listen": f"{entrance}:{second}", "upstream": f"{peer.ip}:{second}"})
                rules += [
                    f"rule ip knhk turn ip daddr {peer.ip} tcp dport {number} dnat to {entrance}:{second}",
                    f"rule ip knhk turn ip daddr {peer.ip} tcp dport {second} dnat to {peer.ip}:{number}",
                    *_counters(f"{name}_upstream", f"ip daddr {entrance} tcp dport {second}"),
                    *_counters(f"{name}_downstream", f"iifname eth0 ip saddr {peer.ip} tcp sport {number}"),
                ]
        await self._call("populate", proxies)
        await self._add_rules(rules)
        with suppress(HostError):  # a kernel may lack the marks of connections, and only a message needs them
            await self._add_rules(_half_close_rules(self._ports, [peer.ip for peer in host.peers]))

    async def _add_rules(self, rules: list[str]) -> None:
        await asyncio.to_thread(self._nft, "".join(f"add {rule}\n" for rule in rules))

    async def _read_counters(self) -> dict[str, Any]:
        listed = json.loads(await asyncio.to_thread(self._nft, "list counters table ip knhk\n"))["nftables"]
        return {entry["counter"]["name"]: entry["counter"] for entry in listed if "counter" in entry}

    async def half_closed_ports(self) -> list[str]:
        """Return the names of the ports at which this node has lost replies because it half-closes."""
        seen = {name for name, counter in (await self._read_counters()).items() if counter["packets"]}
        return [port for port, number in self._ports.items() if {f"half_closed_{number}", f"reset_{number}"} <= seen]

    async def _call(self, method: str, *arguments: Any) -> None:
        async with self._calling:
            answer = await self._client.call("", method, list(arguments), 3 * TIMEOUT_S, result=False)
        if answer.error:
            raise HostError(f"Toxiproxy: {answer.error}")

    async def add(self, name: str, fault: PortToxic, target: int) -> None:
        await self._call("add", self._name(target, fault.port), name, fault.type, fault.stream, fault.attributes)

    async def remove(self, name: str, fault: PortToxic, target: int) -> None:
        await self._call("discard", self._name(target, fault.port), name)

    async def entered(self, fault: PortToxic, targets: list[int]) -> dict[int, int]:
        """Return the bytes that have entered each target's proxy in the toxic's direction; for slow_close, the FINs."""
        counters = await self._read_counters()

        def amount(name: str) -> int:
            if fault.type == "slow_close":
                return int(counters[f"{name}_ends"]["packets"])
            return int(counters[name]["bytes"] - HEADER_BYTES * counters[name]["packets"])

        return {target: amount(f"{self._name(target, fault.port)}_{fault.stream}") for target in targets}

    def broken(self) -> str | None:
        self._server.trim_log()
        code = self._server.exit_code()
        return None if code is None else f"Toxiproxy has ended by itself (exit {code}): {self._server.last_words()}"

    async def close(self) -> None:
        await asyncio.gather(asyncio.to_thread(self._server.kill), self._client.close())


def _half_close_rules(ports: Mapping[str, int], peers: list[str]) -> list[str]:
    """A packet has a `skuid` only while a process holds its socket.  The chain sees the addresses after `turn`."""
    rules = ["chain ip knhk sent { type filter hook output priority 0; }"]
    for second, number in enumerate(ports.values(), API[1] + 1):
        to_proxy = f"rule ip knhk sent ip daddr 127.77.0.0/24 tcp dport {second}"
        rules += [
            f"counter ip knhk half_closed_{number}",
            f"counter ip knhk reset_{number}",
            f"{to_proxy} ct mark 1 meta skuid >= 0 counter name half_closed_{number}",
            f"{to_proxy} tcp flags fin ct mark set 1",
        ]
        for ip in peers:
            rules.append(
                f"rule ip knhk sent ip daddr {ip} tcp dport {number} tcp flags rst counter name reset_{number}"
            )
    return rules


def _counters(name: str, match: str) -> list[str]:
    return [
        f"counter ip knhk {name}",
        f"counter ip knhk {name}_ends",
        f"rule ip knhk seen {match} tcp doff 8 counter name {name}",  # headers of HEADER_BYTES
        f"rule ip knhk seen {match} tcp flags fin counter name {name}_ends",
    ]
