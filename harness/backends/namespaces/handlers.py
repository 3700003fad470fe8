"""The handlers of the faults that the switch carries out, whose counts are their proof, and of changes of members."""

from __future__ import annotations

import asyncio
from typing import cast

from faults.fault import Proof
from faults.kinds.client_toxic import ClientToxic
from faults.kinds.cut import Cut
from faults.kinds.dead_connection import DeadConnection
from faults.kinds.dns import Dns
from faults.kinds.http_error import HttpError
from faults.kinds.link import Link
from faults.kinds.lost_reply import LostReply
from faults.kinds.member import Member
from faults.kinds.new_address import NewAddress
from faults.kinds.pause_holder import PauseHolder
from faults.kinds.reset import Reset
from faults.kinds.small_frames import SmallFrames
from faults.kinds.toxic import PortToxic
from harness.backends.namespaces.client_toxics import OnClientToxics
from harness.backends.namespaces.control import AdapterControl
from harness.backends.namespaces.holders import OnClientProcesses
from harness.backends.namespaces.lost_replies import OnLostReplies
from harness.backends.namespaces.middlebox import OnMiddlebox
from harness.backends.namespaces.name_faults import OnLookUps, OnNewAddresses
from harness.backends.namespaces.network import SwitchNetwork
from harness.backends.namespaces.toxics import OnToxics
from harness.backends.real import handlers
from harness.backends.real.churn import NodeDownHandler
from harness.backends.real.handler import Handler
from harness.backends.real.small_frames import OnSmallFrames


class OnPackets(Handler):
    async def inject(self, name: str, fault: Cut | Link) -> Proof:
        return await asyncio.to_thread(self.network.apply, name, fault)

    async def lift(self, name: str, fault: Cut | Link) -> Proof:
        return await asyncio.to_thread(self.network.lift, name, fault)

    async def clean_up(self, name: str, fault: Cut | Link) -> None:
        await self.lift(name, fault)


class OnResets(Handler):
    async def inject(self, name: str, fault: Reset) -> Proof:
        await asyncio.to_thread(cast(SwitchNetwork, self.network).call, "begin_resets", name, fault)
        return {"links": len(fault.links)}

    async def lift(self, name: str, fault: Reset) -> Proof:
        return cast(Proof, await asyncio.to_thread(cast(SwitchNetwork, self.network).call, "end_resets", name))

    async def clean_up(self, name: str, fault: Reset) -> None:
        await self.lift(name, fault)


class OnSmallDatagrams(OnSmallFrames):
    async def _poll(self) -> None:
        self._counts["switch"] = await asyncio.to_thread(cast(SwitchNetwork, self.network).call, "too_large")


class OnMembers(NodeDownHandler):
    """Stops a removed node, which may have ended by itself, and starts it as a joiner.  The nemesis does the rest."""

    async def inject(self, name: str, fault: Member) -> Proof:
        async def stop(node: int) -> None:
            await self.states.kill(name, node, wipe=False)
            if not self.states.is_dead(node):
                await self.states.hold_ended(name, node)
            await self.states.kill(name, node, wipe=fault.back == "wiped")

        await self.states.for_each(fault.nodes, stop)
        return {}

    async def lift(self, name: str, fault: Member) -> Proof:
        cast(AdapterControl, self.control).joined |= dict.fromkeys(fault.nodes, fault.members)
        await self.clean_up(name, fault)
        return {}


HANDLERS: handlers.Handlers = {
    **handlers.HANDLERS,
    ClientToxic: OnClientToxics,
    Cut: OnPackets,
    DeadConnection: OnMiddlebox,
    HttpError: OnMiddlebox,
    Dns: OnLookUps,
    Link: OnPackets,
    LostReply: OnLostReplies,
    Member: OnMembers,
    NewAddress: OnNewAddresses,
    PauseHolder: OnClientProcesses,
    PortToxic: OnToxics,
    Reset: OnResets,
    SmallFrames: OnSmallDatagrams,
}
