"""The handler of the fault `wrong-key`.  An impostor takes the node's place, and the relay must forward its bytes.

The impostor gets new writes throughout.  If the subject is read-only without a quorum, the impostor may take them only
after its peers have answered it.
"""

from __future__ import annotations

import asyncio
from itertools import count, cycle
from typing import cast

from faults.fault import Proof
from faults.kinds.kind import NodesFault
from faults.kinds.wrong_key import UNDER_OWN_NAME, WrongKey
from harness.backends.backend import Op
from harness.backends.real.churn import OnStrangers
from harness.backends.real.contract_control import ContractControl, Impostor
from harness.backends.real.handler import HandlerContext
from harness.plan.forged_writes import FIRST_FORGED, forgeable_objects
from harness.plan.workloads import WORKLOADS
from harness.support.errors import HostError

WRITE_INTERVAL_S = 0.25


class OnWrongKeys(OnStrangers):
    """An impostor is the instance that a stranger would be."""

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._contract = cast(ContractControl, self.control)
        self._values = count(2 * FIRST_FORGED)  # apart from those of the fault `signer`
        self._taken: dict[str, int] = {}

    async def inject(self, name: str, fault: NodesFault) -> Proof:
        assert isinstance(fault, WrongKey)
        impostors: list[int] = []

        async def start(node: int) -> None:
            await self._take_address(name, node)
            impostors.append(await self._start_impostor(node))

        await self.states.for_each(fault.nodes, start)
        self._taken[name] = 0
        self._tasks[name] = asyncio.create_task(self._keep_writing(name, impostors))
        proof: Proof = {"impostors": len(impostors)}
        if any(self._contract.impostors[node] is Impostor.OWN_NAME for node in fault.nodes):
            proof[UNDER_OWN_NAME] = 1
        return proof

    async def _start_impostor(self, node: int) -> int:
        """A careful program refuses to start if its key does not fit its name."""
        self._contract.impostors[node] = Impostor.MEMBERS_NAME
        try:
            return await self.hosts.start_stranger(node)
        except HostError:
            self._contract.impostors[node] = Impostor.OWN_NAME
            return await self.hosts.start_stranger(node)

    async def _keep_writing(self, name: str, impostors: list[int]) -> None:
        for entry in cycle(forgeable_objects(self.run.plan)):
            for impostor in impostors:
                action, value = WORKLOADS[entry.type].new_write(next(self._values))
                answer = await self.control.invoke(impostor, Op(entry.name, entry.type, action, value))
                self._taken[name] += answer.outcome == "ok"
            await asyncio.sleep(WRITE_INTERVAL_S)

    async def lift(self, name: str, fault: NodesFault) -> Proof:
        await self._cancel(name)
        for node in fault.nodes:
            self._contract.impostors.pop(node, None)
        return await super().lift(name, fault) | {"writes": self._taken.pop(name, 0)}
