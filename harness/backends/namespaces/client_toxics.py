"""The handler of the fault `client-toxic`.  The switch carries it out: see `faults.switch.loopback_toxics`."""

from __future__ import annotations

import asyncio
from typing import cast

from faults.fault import Proof
from faults.kinds.client_toxic import ClientToxic
from faults.switch.ports import find_tool
from harness.backends.namespaces.control import AdapterControl
from harness.backends.namespaces.network import SwitchNetwork
from harness.backends.real.handler import Handler


def why_no_client_toxics() -> str | None:
    return None if find_tool("nft") else "toxics need the program nft: install nftables"


class OnClientToxics(Handler):
    async def inject(self, name: str, fault: ClientToxic) -> Proof:
        control = cast(AdapterControl, self.control)
        clients = {node: process.pid for node in fault.nodes if (process := control.clients_of(node))}
        await asyncio.to_thread(cast(SwitchNetwork, self.network).call, "begin_client_toxic", name, fault, clients)
        return {}

    async def lift(self, name: str, fault: ClientToxic) -> Proof:
        return cast(Proof, await asyncio.to_thread(cast(SwitchNetwork, self.network).call, "end_client_toxic", name))

    async def clean_up(self, name: str, fault: ClientToxic) -> None:
        await self.lift(name, fault)
