"""The handler of the fault `toxic`.  Toxiproxy confirms each toxic, and the kernel counts the data that meets it."""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import cast

from faults.fault import Proof
from faults.kinds.toxic import PortToxic
from harness.backends.namespaces.network import SwitchNetwork
from harness.backends.real.handler import Handler, HandlerContext


class OnToxics(Handler):
    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._proxies = cast(SwitchNetwork, self.network).proxies
        self._before: dict[str, Counter[tuple[int, int]]] = {}

    async def inject(self, name: str, fault: PortToxic) -> Proof:
        for source, target in fault.links:
            await self._proxies[source].add(name, fault, target)
        self._before[name] = await self._entered(fault)
        return {"links": len(fault.links)}

    async def lift(self, name: str, fault: PortToxic) -> Proof:
        try:
            entered = await self._entered(fault) - self._before.pop(name)
        finally:
            await self.clean_up(name, fault)
        hit = sum(amount > fault.attributes.get("bytes", 0) for amount in entered.values())
        return {
            "bites": hit,
            "links": len(fault.links),
            "closes" if fault.type == "slow_close" else "bytes": entered.total(),
        }

    async def clean_up(self, name: str, fault: PortToxic) -> None:
        await asyncio.gather(*(self._proxies[source].remove(name, fault, target) for source, target in fault.links))

    async def _entered(self, fault: PortToxic) -> Counter[tuple[int, int]]:
        entered: Counter[tuple[int, int]] = Counter()
        for source in dict(fault.links):
            amounts = await self._proxies[source].entered(fault, [b for a, b in fault.links if a == source])
            entered.update({(source, target): amount for target, amount in amounts.items()})
        return entered
