"""The handler for the fault `wrong-key`, which tests whether nodes verify the signatures of their peers.

The node is killed, and an *impostor* runs at its address: the same program with an empty disk and a wrong secret key.
The impostor gets writes with values that no client writes.  If a correct node later shows such a value, it has accepted
data without a valid signature.

The writes continue throughout the fault.  A subject may be read-only without a quorum, and the impostor may then accept
writes only after its peers have answered it.

`RealFaults` calls `inject` when the fault starts, and `lift` when it ends.  The evidence of an effect is that the
impostor has sent bytes to its peers.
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
    """Runs impostors.  They start and stop like strangers (nodes of another cluster), and only their keys differ."""

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._contract = cast(ContractControl, self.control)
        self._values = count(2 * FIRST_FORGED)  # above the values that the fault `signer` forges
        self._accepted_writes: dict[str, int] = {}

    async def inject(self, name: str, fault: NodesFault) -> Proof:
        assert isinstance(fault, WrongKey)
        impostors: list[int] = []

        async def start(node: int) -> None:
            await self._vacate_address(name, node)
            impostors.append(await self._start_impostor(node))

        await self.states.for_each(fault.nodes, start)
        self._accepted_writes[name] = 0
        self._tasks[name] = asyncio.create_task(self._keep_writing(name, impostors))
        proof: Proof = {"impostors": len(impostors)}
        if any(self._contract.impostors[node] is Impostor.OWN_NAME for node in fault.nodes):
            proof[UNDER_OWN_NAME] = 1
        return proof

    async def _start_impostor(self, node: int) -> int:
        """Start an impostor with the node's id, and return its instance number.

        A careful program refuses to start if its key does not match its id.  It then gets the id of the wrong key.
        """
        self._contract.impostors[node] = Impostor.MEMBERS_NAME
        try:
            return await self.hosts.start_stranger(node)
        except HostError:
            self._contract.impostors[node] = Impostor.OWN_NAME
            return await self.hosts.start_stranger(node)

    async def _keep_writing(self, name: str, impostors: list[int]) -> None:
        """Send new writes to the impostors until cancelled, and count those that they accept."""
        for entry in cycle(forgeable_objects(self.run.plan)):
            for impostor in impostors:
                action, value = WORKLOADS[entry.type].new_write(next(self._values))
                answer = await self.control.invoke(impostor, Op(entry.name, entry.type, action, value))
                self._accepted_writes[name] += answer.outcome == "ok"
            await asyncio.sleep(WRITE_INTERVAL_S)

    async def lift(self, name: str, fault: NodesFault) -> Proof:
        await self._cancel(name)
        for node in fault.nodes:
            self._contract.impostors.pop(node, None)
        return await super().lift(name, fault) | {"writes": self._accepted_writes.pop(name, 0)}
