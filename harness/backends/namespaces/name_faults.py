"""The handlers of the faults `dns` and `new-address` on real nodes."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import cast

from faults.fault import Proof
from faults.kinds.dns import Dns
from faults.kinds.new_address import NewAddress
from harness.backends.dns.service import Move, ready_for_faults
from harness.backends.namespaces.network import SwitchNetwork
from harness.backends.real.handler import Handler


class OnLookUps(Handler):
    async def inject(self, name: str, fault: Dns) -> Proof:
        ready_for_faults(self.machines.dns).apply(name, fault)
        return {}

    async def lift(self, name: str, fault: Dns) -> Proof:
        return ready_for_faults(self.machines.dns).lift(name)

    async def clean_up(self, name: str, fault: Dns) -> None:
        """The start is one step, so a failed one has left nothing."""


class OnNewAddresses(Handler):
    async def inject(self, name: str, fault: NewAddress) -> Proof:
        nodes = ready_for_faults(self.machines.dns).movable(fault.nodes)
        await self.states.for_each(nodes, partial(self.states.kill, name, wipe=False))
        return {}

    async def lift(self, name: str, fault: NewAddress) -> Proof:
        service, network = ready_for_faults(self.machines.dns), cast(SwitchNetwork, self.network)
        moves: list[Move] = []

        async def move_node(node: int) -> None:
            for move in service.move([node]):
                await asyncio.to_thread(network.call, "move", node, f"{move.new}/{move.prefix_length}")
                moves.append(move)

        await self.states.for_each(self._stopped(name, fault), move_node)
        await self.clean_up(name, fault)
        return service.proof_of(fault, moves)

    async def clean_up(self, name: str, fault: NewAddress) -> None:
        await self.states.undo_each(self._stopped(name, fault), partial(self.states.release, name))

    def _stopped(self, name: str, fault: NewAddress) -> list[int]:
        return [node for node in fault.nodes if self.states.holds(name, node)]
