"""Faults in which voters lose their journals, or an operator restarts them with other voters.

The operator follows the steps of the guide: restart each voter with the same new list and the next epoch, in any order,
and wait until they are healthy.  stable.py and voters.py judge what the nodes answer meanwhile.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any

from faults.fault import Fault, Nemesis
from harness.embedded_mesh.steps import NEWS_S, TRY_EVERY_S, VOTERS, attempt, await_status, is_healthy, new_element

FIRST = tuple(range(VOTERS))
WRITE_TRIES = 5
READ_TRIES = 6
"""Quorum reads are tried for longer than new voters need to find each other."""


class LostJournals(Fault, frozen=True):
    """Two of four voters lose their journals in turn.  The operator repairs them, then replaces node 3 by 4."""

    object: str = "stable"

    async def start(self, nemesis: Nemesis) -> None:
        await _use_voters(nemesis, FIRST, self.object)
        losers = nemesis.random.sample(FIRST, 2)
        for loser in losers:
            await nemesis.lift(await nemesis.inject("kill", nodes=[loser], disk="wipe"))
            await await_status(nemesis, [loser], is_healthy)
        await await_status(nemesis, FIRST, partial(_shows_abstentions, losers))
        await nemesis.sleep(NEWS_S)
        await attempt(nemesis, nemesis.random.choice(FIRST), "add_stable", new_element(nemesis), object=self.object)

        await _restart_in_any_order(nemesis, FIRST, FIRST, epoch=2)
        await _use_voters(nemesis, FIRST, self.object)

        replaced = (0, 1, 2, 4)
        await _restart_in_any_order(nemesis, range(5), replaced, epoch=3)
        await _use_voters(nemesis, replaced, self.object)


class OtherVoters(Fault, frozen=True):
    """Node 3 misses stable writes.  The operator then gives it voters that have missed them, too: the nodes 4 and 5.

    The first tries break the rules for epochs.  The last one follows them, but begins while node 2 is still cut off.
    """

    object: str = "stable"

    async def start(self, nemesis: Nemesis) -> None:
        stale, new_voters = (3, 4, 5), (2, 3, 4, 5)
        await _use_voters(nemesis, FIRST, self.object)
        partition = await nemesis.inject("partition", groups=[[0, 1, 2], list(stale)])
        await _write(nemesis, 2, self.object)

        for voters, epoch in (((3,), 1), ((3,), 2), (new_voters, 1), (new_voters, 2)):
            among_them = [node for node in stale if node in voters]
            if started := await _restart_in_any_order(nemesis, among_them, voters, epoch=epoch):
                await self._read_for_a_while(nemesis, started)

        await nemesis.lift(partition)
        await _restart_in_any_order(nemesis, (0, 1, 2), new_voters, epoch=2)
        await _use_voters(nemesis, new_voters, self.object)

    async def _read_for_a_while(self, nemesis: Nemesis, nodes: Sequence[int]) -> None:
        for _ in range(READ_TRIES):
            await nemesis.sleep(TRY_EVERY_S)
            nemesis.send(nemesis.random.choice(nodes), "read_quorum", object=self.object)


def _shows_abstentions(losers: Sequence[int], voter: int, status: dict[str, Any]) -> bool:
    knows_of_itself = voter not in losers or status["voting"] == "abstains"
    return knows_of_itself and set(status["voting_peers"]) == set(FIRST) - {voter, *losers}


async def _restart_in_any_order(
    nemesis: Nemesis, nodes: Sequence[int], voters: Sequence[int], *, epoch: int
) -> list[int]:
    """Return the nodes that have not refused the start."""
    started = []
    for node in nemesis.random.sample(nodes, len(nodes)):
        if await attempt(nemesis, node, "restart_with", {"voters": list(voters), "epoch": epoch}):
            started.append(node)
            await nemesis.sleep(nemesis.random.uniform(0.001, 0.4))
    return started


async def _use_voters(nemesis: Nemesis, voters: Sequence[int], object: str) -> None:
    """Wait until the voters are healthy.  Then each makes a quorum read and a stable write."""
    await await_status(nemesis, voters, is_healthy)
    for voter in voters:
        for _ in range(READ_TRIES):
            if await attempt(nemesis, voter, "read_quorum", object=object):
                break
            await nemesis.sleep(TRY_EVERY_S)
        await _write(nemesis, voter, object)


async def _write(nemesis: Nemesis, voter: int, object: str) -> None:
    """Retry a stable write, as the guide's program does."""
    for _ in range(WRITE_TRIES):
        if await attempt(nemesis, voter, "add_stable", new_element(nemesis), object=object):
            return
        await nemesis.sleep(TRY_EVERY_S)
