"""The handler of the fault `lost-reply`.  A connection within a node passes no switch, so a packet filter resets it.

The rule drops a reply, and resets the server's end.  `faults.switch.loopback` sees that, and resets the client's end.
A counter in the rule is the proof.

A filter cannot tell whose connection it sees.  So the rule spares those that the node's other programs have open when
the fault begins, such as that of a gateway to its own server.
"""

from __future__ import annotations

import asyncio
import json
import re
import subprocess
import sys
from collections.abc import Collection
from functools import cache
from typing import cast

from faults.fault import Proof
from faults.kinds.lost_reply import LostReply
from faults.resets import EPHEMERAL, SPARED_NS
from faults.switch.ports import find_tool
from faults.switch.tcp_table import ports_of_others
from harness.backends.dns.settings import RESOLVER
from harness.backends.namespaces.control import AdapterControl
from harness.backends.namespaces.network import SwitchNetwork
from harness.backends.real.handler import Handler
from harness.plan.limits import SECOND
from harness.support.places import ROOT

TRY = (
    "import sys; from faults.switch import address, ports; ports.isolate();"
    "ports.Port('port', address(0), mtu=1500).nft(sys.argv[1])"
)


@cache
def why_no_lost_replies() -> str | None:
    """Try the rule in a new namespace, because a kernel may lack one of its modules."""
    if find_tool("nft") is None:
        return "lost replies need the program nft: install nftables"
    command = [sys.executable, "-c", TRY, _rules("probe", every=2, spared_ports=[1])]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=60)
    if done.returncode:
        error = done.stderr.strip().rpartition("\n")[2]
        return f"lost replies need a rule of nftables that fails here ({error:.120})"
    return None


class OnLostReplies(Handler):
    async def inject(self, name: str, fault: LostReply) -> Proof:
        for node in fault.nodes:
            clients = cast(AdapterControl, self.control).clients_of(node)
            pids = await asyncio.to_thread(clients.members) if clients else []
            spared = await asyncio.to_thread(ports_of_others, pids)
            await self._call("watch_loopback", name, node)
            await self._nft(node, _rules(_table(name), every=fault.every, spared_ports=spared))
        return {}

    async def lift(self, name: str, fault: LostReply) -> Proof:
        resets = 0
        try:
            for node in fault.nodes:
                listed = json.loads(await self._nft(node, f"list counters table ip {_table(name)}\n"))["nftables"]
                resets += sum(entry["counter"]["packets"] for entry in listed if "counter" in entry)
        finally:
            await self.clean_up(name, fault)
        return {"bites": resets, "resets": resets}

    async def clean_up(self, name: str, fault: LostReply) -> None:
        for node in fault.nodes:  # with `add`, it is no error that the table is missing
            await self._nft(node, f"add table ip {_table(name)}\ndelete table ip {_table(name)}\n")
        await self._call("end_watches", name)

    async def _nft(self, node: int, script: str) -> str:
        return cast(str, await self._call("nft", node, script))

    async def _call(self, *message: object) -> object:
        return await asyncio.to_thread(cast(SwitchNetwork, self.network).call, *message)


def _table(fault: str) -> str:
    return "knhk_" + re.sub(r"[^A-Za-z0-9]", "_", fault)


def _rules(table: str, *, every: int, spared_ports: Collection[int]) -> str:
    matches = ["iifname lo", "tcp flags psh", f"tcp dport {EPHEMERAL[0]}-{EPHEMERAL[-1]}"]  # a write ends with PSH
    matches.append(f"ip saddr != {RESOLVER}")  # the answers of DNS have a fault of their own
    if spared_ports:
        matches.append(f"tcp dport != {{ {', '.join(map(str, sorted(spared_ports)))} }}")
    if every > 1:
        matches.append(f"numgen inc mod {every} == {every - 1}")
    matches.append(f"limit rate {SECOND // SPARED_NS}/second burst 1 packets")
    return (
        f"add table ip {table}\n"
        f"add counter ip {table} resets\n"
        f"add chain ip {table} replies {{ type filter hook input priority 0; }}\n"
        f"add rule ip {table} replies {' '.join(matches)} counter name resets reject with tcp reset\n"
    )
