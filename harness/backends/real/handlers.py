"""The table of fault handlers for real nodes, and the handlers for partitions, pauses, kills and other basic faults.

`RealFaults` looks up each fault in `HANDLERS`.  It calls `inject` to start the fault, and `lift` to end it.  If
`inject` fails, it calls `clean_up`.  `name` is always the fault's id.  `handler.py` describes this interface.

A fault only counts if its effect was observed, so `lift` returns a *proof* with these keys:

    bites   the number of observed effects (hits)
    bit     the number of nodes or links that showed an effect
    of      the number of nodes or links that should have shown one

For a fault on nodes, the handler observes the process or its clock.  A fault on links is a *toxic* on the *relay*: a
rule in the proxy that all links pass through.  Our UDP relay counts what its toxics do.  Toxiproxy, the relay for TCP,
does not, so the nodes are asked about their links (see `link_proof.py`).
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
    """Adds latency, loss and the like to links, or partitions them, with toxics on the relay."""

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._proofs: dict[str, LinkProof] = {}

    async def prepare(self, faults: list[Cut | Link]) -> None:
        """Measure the normal round trips of the TCP links that a fault will slow down."""
        slowed = {link for fault in faults if isinstance(fault, Link) for link in fault.links}
        if slowed and self.context.transport != "quic" and self._has_peer_lists():
            await self._observed_proof(Link(links=tuple(sorted(slowed)))).learn_round_trips()

    def _has_peer_lists(self) -> bool:
        """Return whether the nodes describe their connections in GET /status."""
        return self.context.run is None or "peers" in self.run.subject.offers

    def _observed_proof(self, fault: Cut | Link) -> ObservedProof:
        return ObservedProof(fault, self.control.agents(), self.control.status, self.context.interference)

    async def inject(self, name: str, fault: Cut | Link) -> Proof:
        if self.context.transport == "quic":
            proof: LinkProof = CountedProof(cast(RelayNetwork, self.network).server, name, fault)
        elif self._has_peer_lists():
            proof = self._observed_proof(fault)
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
    """Partitions the network with toxics on the relay, or with rules in the nodes' packet filters."""

    async def inject(self, name: str, fault: Cut | Link) -> Proof:
        if not _is_by_filter(fault):
            return await super().inject(name, fault)
        peers = _blocked_peers(fault.links)
        await self.states.for_each(tuple(peers), lambda node: self.network.drop(node, peers[node], name))
        return {"links": len(fault.links)}

    async def lift(self, name: str, fault: Cut | Link) -> Proof:
        if not _is_by_filter(fault):
            return await super().lift(name, fault)
        dropped = await self._remove_filters(name, fault.links)
        return {"bites": dropped, "dropped": dropped}

    async def clean_up(self, name: str, fault: Cut | Link) -> None:
        if _is_by_filter(fault):
            await self._remove_filters(name, fault.links)
        else:
            await super().clean_up(name, fault)

    async def _remove_filters(self, name: str, links: Links | LinkBlocks) -> int:
        """Remove the packet filters' rules for the fault `name`.  Return how many packets they have dropped."""
        peers, dropped = _blocked_peers(links), []

        async def allow(node: int) -> None:
            dropped.append(await self.network.allow(node, peers[node], name))

        await self.states.undo_each(tuple(peers), allow)
        return sum(dropped)


class OnDisconnects(Handler):
    """Disconnects nodes from the network that they share with their peers."""

    async def inject(self, name: str, fault: Disconnect) -> Proof:
        self.context.interference.in_force[name] = fault
        await self.states.for_each(fault.nodes, partial(self.network.set_connected, connected=False))
        return {"disconnected": len(fault.nodes)}

    async def lift(self, name: str, fault: Disconnect) -> Proof:
        is_offline = [not await self.network.is_connected(node) for node in fault.nodes]
        await self.states.undo_each(fault.nodes, partial(self.network.set_connected, connected=True))
        del self.context.interference.in_force[name]
        return node_proof(fault.nodes, sum(is_offline))

    async def clean_up(self, name: str, fault: Disconnect) -> None:
        await self.states.undo_each(fault.nodes, self._connect)
        del self.context.interference.in_force[name]

    async def _connect(self, node: int) -> None:
        if not await self.network.is_connected(node):
            await self.network.set_connected(node, connected=True)


class OnPauses(Handler):
    """Pauses processes.  The evidence is that each is still stopped, and does not answer, when the fault ends."""

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._dead_at_start: dict[str, list[int]] = {}

    async def inject(self, name: str, fault: Pause) -> Proof:
        await self.states.for_each(fault.nodes, partial(self.states.pause, name))
        self._dead_at_start[name] = list(filter(self.states.is_dead, fault.nodes))
        return {"paused": len(fault.nodes)}

    async def lift(self, name: str, fault: Pause) -> Proof:
        frozen = sum(await asyncio.gather(*map(self.states.stands_still, fault.nodes)))
        await self.clean_up(name, fault)
        # A node that another fault has kept dead throughout the pause is not a hit.
        dead_throughout = sum(map(self.states.is_held, self._dead_at_start.pop(name)))
        return {**node_proof(fault.nodes, frozen), "bites": frozen - dead_throughout}

    async def clean_up(self, name: str, fault: Pause) -> None:
        await self.states.undo_each(fault.nodes, partial(self.states.release, name))


class OnPausedHolders(Handler):
    """Handles the fault that pauses a client while it holds a lock.  This handler has nothing to do.

    For nodes with our HTTP API, the clients run inside the harness, and already send nothing during their pause.
    """

    async def inject(self, name: str, fault: PauseHolder) -> Proof:
        return {}

    async def lift(self, name: str, fault: PauseHolder) -> Proof:
        return {"bites": 1}

    async def clean_up(self, name: str, fault: PauseHolder) -> None:
        pass


class OnKills(Handler):
    """Kills processes, and restarts them when the fault ends.

    The evidence is that each node stops answering, and comes back as a new process.  `fault.disk` says what happens to
    the node's disk, and may need further evidence:

        keep            nothing happens
        wipe            the disk must be empty at the restart
        lose-unsynced   a power loss: a test write that was not synced must be gone.  Only some backends can do this,
                        and they also watch whether the subject uses its disk at all
        any other       a file is damaged, and must really have changed
    """

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._disks_hit: dict[str, list[int]] = {}  # fault -> the nodes whose disks have lost power or were damaged

    async def inject(self, name: str, fault: Kill) -> Proof:
        affected = self._disks_hit[name] = []
        changes: dict[int, str] = {}  # node -> a description of the damage

        async def kill(node: int) -> None:
            if fault.disk == "lose-unsynced":
                await self.network.silence(node)
            await self.states.kill(name, node, wipe=fault.disk == "wipe")
            if fault.disk == "lose-unsynced" and self.states.is_dead(node) and await self._lose_power(name, node):
                affected.append(node)
            if fault.disk in DAMAGES and self.states.is_dead(node):
                changes[node] = await self.machines.damage(node, fault.disk, name)
                if changes[node]:
                    affected.append(node)
                    self.run.record_event(node, EXCUSED, {"fault": name, "why": changes[node]})

        await self.states.for_each(fault.nodes, kill)
        return {"killed": len(fault.nodes), **proof_of(changes)}

    async def _lose_power(self, fault: str, node: int) -> bool:
        """Drop the dead node's unsynced data, and record what was lost.  Return whether the power loss has worked."""
        before = await asyncio.to_thread(file_sizes, self.machines.data_directories().get(node))
        has_lost = await self.machines.lose_power(node)
        after = await asyncio.to_thread(file_sizes, self.machines.data_directories().get(node))
        if paths := emptied_paths(before, after):
            self.run.record_event(node, FILES_EMPTIED, emptied_files(paths, were_replaced=False))
        if undone := undone_between(before, after):
            self.run.record_event(node, UNDONE, undone.event(fault))
        return has_lost

    async def lift(self, name: str, fault: Kill) -> Proof:
        await self._release_nodes(name, fault)
        affected = self._disks_hit.pop(name)
        candidates = fault.nodes if fault.disk in ("keep", "wipe") else affected
        observed_deaths = sum(map(self.states.death_was_observed, candidates))
        return {**node_proof(fault.nodes, observed_deaths), "disk": fault.disk}

    async def clean_up(self, name: str, fault: Kill) -> None:
        # The disk may already have lost writes.  Without this fault's proof, checkers would blame the node for that.
        if fault.disk != "keep":
            raise HostError("a disk may be lost")
        await self._release_nodes(name, fault)

    async def _release_nodes(self, name: str, fault: Kill) -> None:
        await self.states.undo_each(fault.nodes, partial(self.states.release, name))


class OnSkews(Handler):
    """Shifts wall clocks.  The evidence is that each node's own clock shows the offset.

    In the mode "strobe", the offset flips on and off, and the observed flips are counted.  In the mode "step", the
    offset stays after the fault.
    """

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._flips: dict[str, dict[int, int]] = {}  # fault -> node -> the flips that its clock has shown

    async def inject(self, name: str, fault: Skew) -> Proof:
        offset = int(fault.offset_ms * 1e6)
        self.states.skew_stops.begin(name)
        await self.states.for_each(fault.nodes, partial(self.states.set_skew, name, offset))
        if fault.mode == "strobe":
            self._flips[name] = {node: int(bool(self.states.clocks.was_observed(name, node))) for node in fault.nodes}
            self._tasks[name] = asyncio.ensure_future(self._strobe(name, fault, offset))
        return {"clocks": len(fault.nodes)}

    async def _strobe(self, name: str, fault: Skew, offset: int) -> None:
        """Turn the offset off and on after each period, until cancelled.

        Each node has its own task, so that a node that is restarting does not delay the others.
        """
        start_s, period_s = time.monotonic(), fault.period_ms / 1000
        is_on = dict.fromkeys(fault.nodes, True)

        async def flip(node: int) -> None:
            is_on[node] = not is_on[node]
            await self.states.set_skew(name, offset if is_on[node] else 0, node)
            if is_on[node] and not self.states.is_held(node):
                self._flips[name][node] += bool(self.states.clocks.was_observed(name, node))

        async def keep_flipping(node: int) -> None:
            while True:
                # The offset goes off at odd multiples of the period, so a late node falls into step again.
                phase_s = period_s if is_on[node] else 0
                await asyncio.sleep((start_s + phase_s - time.monotonic()) % (2 * period_s))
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
            shown = self.states.clocks.was_observed(name, node)
            if shown is None and fault.mode == "step":  # a step stays, so it is checked when the node resumes
                shown = self.states.is_held(node)
            seen.append(bool(shown or counts.get(node) or self.states.skew_stops.has_stopped(name, node)))
            if fault.mode != "step":
                await self.states.set_skew(name, 0, node)

        await self.states.undo_each(fault.nodes, end)
        self.states.skew_stops.end(name, fault, time.monotonic_ns())
        flips = min(counts.values(), default=0)
        return {**node_proof(fault.nodes, sum(seen)), "bites": flips or sum(seen), "flips": flips}

    async def clean_up(self, name: str, fault: Skew) -> None:
        skewed = [node for node in fault.nodes if self.states.clocks.has_skew(name, node)]
        await self.states.undo_each(skewed, partial(self.states.set_skew, name, 0))
        self.states.skew_stops.end(name, fault, time.monotonic_ns())


class OnByzantine(Handler):
    """Makes nodes misbehave according to a Byzantine strategy.  The evidence is the nodes' own count of their lies.

    On a paused node, the strategy begins or ends when the node resumes.
    """

    def __init__(self, context: HandlerContext) -> None:
        super().__init__(context)
        self._byzantine: dict[str, list[int]] = {}  # fault -> the nodes that follow its strategy

    async def inject(self, name: str, fault: Byzantine) -> Proof:
        started = self._byzantine[name] = []

        async def start(node: int) -> None:
            await cast(ContractControl, self.control).set_strategy(node, name, fault.strategy)
            started.append(node)

        await self.states.for_each(fault.nodes, start, running=True)
        return {"liars": len(started)}

    async def lift(self, name: str, fault: Byzantine) -> Proof:
        lies = dict.fromkeys(fault.nodes, 0)

        async def stop(node: int) -> None:
            lies[node] = await cast(ContractControl, self.control).set_strategy(node, name, None)

        await self.states.undo_each(self._byzantine.pop(name), stop, running=True)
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
    """Return whether the fault is a partition by packet filters, and not by the relay."""
    return isinstance(fault, Cut) and fault.by == "filter"


def _blocked_peers(links: Links | LinkBlocks) -> dict[int, list[int]]:
    """Return, for each node, the peers whose packets it must drop."""
    peers: dict[int, list[int]] = {}
    for source, target in links:
        peers.setdefault(target, []).append(source)
    return peers
