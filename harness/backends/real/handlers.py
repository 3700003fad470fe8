"""One handler for each kind of fault on real nodes.  It starts the fault, observes its effect, and ends it.

The evidence of a fault has `bites`, the number of observed effects.  For UDP links, the relay counts them.  For TCP
links, Toxiproxy counts nothing, so the nodes that dial the links are asked (`proof`).  For faults on nodes, the state
of the process or its clock is observed.  `bit` is the number of nodes or links with an effect, and `of` the number that
should have one.
"""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress
from functools import partial
from typing import cast

from checkers.evidence.emptied_files import FILES_EMPTIED, emptied_files
from checkers.evidence.excuses import EXCUSED
from faults.blocks import LinkBlocks
from faults.fault import Proof
from faults.grudges import Links
from faults.kinds.byzantine import Byzantine
from faults.kinds.cut import Cut
from faults.kinds.disconnect import Disconnect
from faults.kinds.disk import Disk
from faults.kinds.join import Join
from faults.kinds.kill import DAMAGES, Kill
from faults.kinds.kind import BaseFault
from faults.kinds.lag import Lag
from faults.kinds.leave import Leave
from faults.kinds.link import Link
from faults.kinds.pause import Pause
from faults.kinds.pause_holder import PauseHolder
from faults.kinds.restart import Restart
from faults.kinds.restore import Restore
from faults.kinds.skew import Skew
from faults.kinds.slow_disk import SlowDisk
from faults.kinds.small_frames import SmallFrames
from faults.kinds.stranger import Stranger
from faults.kinds.twins import Twins
from faults.kinds.upgrade import Upgrade
from faults.kinds.wrong_key import WrongKey
from harness.backends.damage import proof_of
from harness.backends.real.answers import NoAnswer
from harness.backends.real.churn import OnJoins, OnLeaves, OnRestarts, OnStrangers, OnUpgrades
from harness.backends.real.contract_control import ContractControl
from harness.backends.real.disk_faults import OnDisks, OnRestores, OnSlowDisks
from harness.backends.real.handler import Handler, HandlerContext, node_proof
from harness.backends.real.lags import OnLags
from harness.backends.real.link_proof import CountedProof, LinkProof, ObservedProof, UncountedProof
from harness.backends.real.power_loss import emptied_paths, file_sizes, undone_between
from harness.backends.real.relay_network import RelayNetwork
from harness.backends.real.small_frames import OnSmallFrames
from harness.backends.real.twins import OnTwins
from harness.backends.real.wrong_keys import OnWrongKeys
from harness.backends.undone import UNDONE
from harness.support.errors import HostError


class OnLinks(Handler):
    """Cuts or disturbs links by toxics on the relay."""

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._proofs: dict[str, LinkProof] = {}

    async def prepare(self, faults: list[Cut | Link]) -> None:
        slowed = {link for fault in faults if isinstance(fault, Link) for link in fault.links}
        if slowed and self.context.transport != "quic" and self._has_peer_lists():
            await self._observed(Link(links=tuple(sorted(slowed)))).learn_round_trips()

    def _has_peer_lists(self) -> bool:
        return self.context.run is None or "peers" in self.run.subject.offers

    def _observed(self, fault: Cut | Link) -> ObservedProof:
        return ObservedProof(fault, self.control.agents(), self.control.status, self.context.interference)

    async def inject(self, name: str, fault: Cut | Link) -> Proof:
        if self.context.transport == "quic":
            proof: LinkProof = CountedProof(cast(RelayNetwork, self.network).server, name, fault)
        elif self._has_peer_lists():
            proof = self._observed(fault)
        else:
            proof = UncountedProof()
        await proof.begin()
        self.context.interference.in_force[name] = fault
        confirmed = await asyncio.to_thread(self.network.apply, name, fault)
        self._proofs[name] = proof
        self._tasks[name] = asyncio.ensure_future(proof.watch())
        return confirmed

    async def lift(self, name: str, fault: Cut | Link) -> Proof:
        await self._cancel(name)
        evidence = await self._proofs.pop(name).evidence()
        await self.clean_up(name, fault)
        return evidence

    async def clean_up(self, name: str, fault: Cut | Link) -> None:
        await asyncio.to_thread(self.network.lift, name, fault)
        self.context.interference.in_force.pop(name, None)


class OnPartitions(OnLinks):
    """Cuts links by toxics on the relay, or by rules in the nodes' packet filters."""

    async def inject(self, name: str, fault: Cut | Link) -> Proof:
        if not _is_by_filter(fault):
            return await super().inject(name, fault)
        peers = _blocked_peers(fault.links)
        await self.states.for_each(tuple(peers), lambda node: self.network.drop(node, peers[node], name))
        return {"links": len(fault.links)}

    async def lift(self, name: str, fault: Cut | Link) -> Proof:
        if not _is_by_filter(fault):
            return await super().lift(name, fault)
        dropped = await self._allow(name, fault.links)
        return {"bites": dropped, "dropped": dropped}

    async def clean_up(self, name: str, fault: Cut | Link) -> None:
        if _is_by_filter(fault):
            await self._allow(name, fault.links)
        else:
            await super().clean_up(name, fault)

    async def _allow(self, name: str, links: Links | LinkBlocks) -> int:
        """Remove the packet filters' rules for the fault `name`.  Return how many packets they have dropped."""
        peers, dropped = _blocked_peers(links), []

        async def allow(node: int) -> None:
            dropped.append(await self.network.allow(node, peers[node], name))

        await self.states.undo_each(tuple(peers), allow)
        return sum(dropped)


class OnDisconnects(Handler):
    """Disconnects nodes from the network that connects them to all peers."""

    async def inject(self, name: str, fault: Disconnect) -> Proof:
        self.context.interference.in_force[name] = fault
        await self.states.for_each(fault.nodes, partial(self.network.set_connected, connected=False))
        return {"disconnected": len(fault.nodes)}

    async def lift(self, name: str, fault: Disconnect) -> Proof:
        without = [not await self.network.is_connected(node) for node in fault.nodes]
        await self.states.undo_each(fault.nodes, partial(self.network.set_connected, connected=True))
        del self.context.interference.in_force[name]
        return node_proof(fault.nodes, sum(without))

    async def clean_up(self, name: str, fault: Disconnect) -> None:
        await self.states.undo_each(fault.nodes, self._connect)
        del self.context.interference.in_force[name]

    async def _connect(self, node: int) -> None:
        if not await self.network.is_connected(node):
            await self.network.set_connected(node, connected=True)


class OnPauses(Handler):
    """Pauses processes.  Until the fault is lifted, each process must stand still and must not answer."""

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._found_dead: dict[str, list[int]] = {}

    async def inject(self, name: str, fault: Pause) -> Proof:
        await self.states.for_each(fault.nodes, partial(self.states.pause, name))
        self._found_dead[name] = list(filter(self.states.is_dead, fault.nodes))
        return {"paused": len(fault.nodes)}

    async def lift(self, name: str, fault: Pause) -> Proof:
        still = sum(await asyncio.gather(*map(self.states.stands_still, fault.nodes)))
        await self.clean_up(name, fault)
        always_dead = sum(map(self.states.is_held, self._found_dead.pop(name)))
        return {**node_proof(fault.nodes, still), "bites": still - always_dead}

    async def clean_up(self, name: str, fault: Pause) -> None:
        await self.states.undo_each(fault.nodes, partial(self.states.release, name))


class OnPausedHolders(Handler):
    """Under the node contract, the clients are the run's own.  These already send nothing during their pause."""

    async def inject(self, name: str, fault: PauseHolder) -> Proof:
        return {}

    async def lift(self, name: str, fault: PauseHolder) -> Proof:
        return {"bites": 1}

    async def clean_up(self, name: str, fault: PauseHolder) -> None:
        pass


class OnKills(Handler):
    """Kills processes.

    Each node must stop answering and come back as a new process, after a wipe with an empty disk.  After a power
    loss, which only some machines have, an unsynced test write must be gone.  They watch whether the subject uses
    the disk.  Damage must have changed a file.
    """

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._disks_hit: dict[str, list[int]] = {}

    async def inject(self, name: str, fault: Kill) -> Proof:
        hit = self._disks_hit[name] = []
        changes: dict[int, str] = {}

        async def kill(node: int) -> None:
            if fault.disk == "lose-unsynced":
                await self.network.silence(node)
            await self.states.kill(name, node, wipe=fault.disk == "wipe")
            if fault.disk == "lose-unsynced" and self.states.is_dead(node) and await self._lose_power(name, node):
                hit.append(node)
            if fault.disk in DAMAGES and self.states.is_dead(node):
                changes[node] = await self.machines.damage(node, fault.disk, name)
                if changes[node]:
                    hit.append(node)
                    self.run.record_event(node, EXCUSED, {"fault": name, "why": changes[node]})

        await self.states.for_each(fault.nodes, kill)
        return {"killed": len(fault.nodes), **proof_of(changes)}

    async def _lose_power(self, fault: str, node: int) -> bool:
        before = await asyncio.to_thread(file_sizes, self.machines.data_directories().get(node))
        has_lost = await self.machines.lose_power(node)
        after = await asyncio.to_thread(file_sizes, self.machines.data_directories().get(node))
        if paths := emptied_paths(before, after):
            self.run.record_event(node, FILES_EMPTIED, emptied_files(paths, were_replaced=False))
        if undone := undone_between(before, after):
            self.run.record_event(node, UNDONE, undone.event(fault))
        return has_lost

    async def lift(self, name: str, fault: Kill) -> Proof:
        await self._let_go(name, fault)
        hit = self._disks_hit.pop(name)
        bit = sum(map(self.states.death_was_observed, fault.nodes if fault.disk in ("keep", "wipe") else hit))
        return {**node_proof(fault.nodes, bit), "disk": fault.disk}

    async def clean_up(self, name: str, fault: Kill) -> None:
        if fault.disk != "keep":  # no evidence would excuse the writes that were only on this disk
            raise HostError("a disk may be lost")
        await self._let_go(name, fault)

    async def _let_go(self, name: str, fault: Kill) -> None:
        await self.states.undo_each(fault.nodes, partial(self.states.release, name))


class OnSkews(Handler):
    """Changes wall clocks.  Each node's own clock must show the offset, or the flips in the mode "strobe"."""

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._flips: dict[str, dict[int, int]] = {}  # fault -> node -> the flips that its clock has shown

    async def inject(self, name: str, fault: Skew) -> Proof:
        offset = int(fault.offset_ms * 1e6)
        self.states.skew_stops.begin(name)
        await self.states.for_each(fault.nodes, partial(self.states.set_skew, name, offset))
        if fault.mode == "strobe":
            self._flips[name] = {node: int(bool(self.states.clocks.shown(name, node))) for node in fault.nodes}
            self._tasks[name] = asyncio.ensure_future(self._strobe(name, fault, offset))
        return {"clocks": len(fault.nodes)}

    async def _strobe(self, name: str, fault: Skew, offset: int) -> None:
        """Turn the offset off and on after each period, until cancelled.  A node that restarts delays no other."""
        begun, period_s = time.monotonic(), fault.period_ms / 1000
        on = dict.fromkeys(fault.nodes, True)

        async def flip(node: int) -> None:
            on[node] = not on[node]
            await self.states.set_skew(name, offset if on[node] else 0, node)
            if on[node] and not self.states.is_held(node):
                self._flips[name][node] += bool(self.states.clocks.shown(name, node))

        async def keep_flipping(node: int) -> None:
            while True:
                # The offset goes off at odd multiples of the period, so a late node falls into step again.
                await asyncio.sleep((begun + on[node] * period_s - time.monotonic()) % (2 * period_s))
                with suppress(NoAnswer):  # the node may have crashed; otherwise the next flip sets its clock
                    await self.states.for_each([node], flip)

        async with asyncio.TaskGroup() as group:
            for node in fault.nodes:
                group.create_task(keep_flipping(node))

    async def lift(self, name: str, fault: Skew) -> Proof:
        await self._cancel(name)
        counts = self._flips.pop(name, {})
        seen: list[bool] = []

        async def end(node: int) -> None:
            await self.states.observe_clock(node)
            shown = self.states.clocks.shown(name, node)
            if shown is None and fault.mode == "step":  # a step stays, and is observed when the node continues
                shown = self.states.is_held(node)
            seen.append(bool(shown or counts.get(node) or self.states.skew_stops.has_stopped(name, node)))
            if fault.mode != "step":
                await self.states.set_skew(name, 0, node)

        await self.states.undo_each(fault.nodes, end)
        self.states.skew_stops.end(name, fault, time.monotonic_ns())
        flips = min(counts.values(), default=0)
        return {**node_proof(fault.nodes, sum(seen)), "bites": flips or sum(seen), "flips": flips}

    async def clean_up(self, name: str, fault: Skew) -> None:
        turned = [node for node in fault.nodes if self.states.clocks.turned_by(name, node)]
        await self.states.undo_each(turned, partial(self.states.set_skew, name, 0))
        self.states.skew_stops.end(name, fault, time.monotonic_ns())


class OnByzantine(Handler):
    """Makes nodes follow a Byzantine strategy.  The nodes count their lies.

    On a paused node, a strategy begins or ends when the node continues.
    """

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._liars: dict[str, list[int]] = {}  # fault -> the nodes that follow its strategy

    async def inject(self, name: str, fault: Byzantine) -> Proof:
        liars = self._liars[name] = []

        async def start(node: int) -> None:
            await cast(ContractControl, self.control).set_strategy(node, name, fault.strategy)
            liars.append(node)

        await self.states.for_each(fault.nodes, start, running=True)
        return {"liars": len(liars)}

    async def lift(self, name: str, fault: Byzantine) -> Proof:
        lies = dict.fromkeys(fault.nodes, 0)

        async def stop(node: int) -> None:
            lies[node] = await cast(ContractControl, self.control).set_strategy(node, name, None)

        await self.states.undo_each(self._liars.pop(name), stop, running=True)
        return {"bites": sum(lies.values()), **{f"node{node}": count for node, count in lies.items()}}

    async def clean_up(self, name: str, fault: Byzantine) -> None:
        await self.lift(name, fault)


Handlers = dict[type[BaseFault], type[Handler]]
HANDLERS: Handlers = {
    Cut: OnPartitions,
    Link: OnLinks,
    Disconnect: OnDisconnects,
    Pause: OnPauses,
    PauseHolder: OnPausedHolders,
    Kill: OnKills,
    Skew: OnSkews,
    Byzantine: OnByzantine,
    Join: OnJoins,
    Lag: OnLags,
    Leave: OnLeaves,
    Restart: OnRestarts,
    Upgrade: OnUpgrades,
    Stranger: OnStrangers,
    WrongKey: OnWrongKeys,
    Restore: OnRestores,
    Disk: OnDisks,
    SlowDisk: OnSlowDisks,
    Twins: OnTwins,
    SmallFrames: OnSmallFrames,
}


def _is_by_filter(fault: Cut | Link) -> bool:
    return isinstance(fault, Cut) and fault.by == "filter"


def _blocked_peers(links: Links | LinkBlocks) -> dict[int, list[int]]:
    """Return, for each node, the peers whose packets it must drop."""
    found: dict[int, list[int]] = {}
    for source, target in links:
        found.setdefault(target, []).append(source)
    return found
