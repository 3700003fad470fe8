"""Probes of two nodes together.

Writes must reach the other node, a cut must stop them, and nodes must survive faults.
"""

from __future__ import annotations

import asyncio

from harness.backends.backend import Op
from harness.backends.real.proof import ObservedProof
from harness.diagnose.check_subject.mesh import BOTH, CUT, WAIT_S, Mesh, came_true
from harness.diagnose.check_subject.rules import Rule
from harness.plan.workloads import WORKLOADS

CUT_S = 3.0
PAUSE_S = 1.0


async def crossing(mesh: Mesh) -> str:
    """Check that a write on each node reaches the other, and that GET /digest is then equal on both."""
    took = await asyncio.gather(*(_crosses(mesh, source, "crossing", WAIT_S) for source in BOTH))
    for source, seconds in zip(BOTH, took, strict=True):
        came = f"a write on node {source} is not on node {1 - source} after {WAIT_S:g} s"
        mesh.expect(seconds is not None, "GET /objects/{name}", came, Rule.CONVERGE)
    if None in took:
        return ""

    async def equal() -> bool:
        first, second = [(await mesh.ask(node, Op("", "", "digest"), Rule.ROOT)).value for node in BOTH]
        return bool(first == second)

    came = f"nodes with equal values differ after {WAIT_S:g} s"
    mesh.expect(await came_true(equal) is not None, "GET /digest", came, Rule.EQUAL_ROOTS)
    return f"after {max(one or 0.0 for one in took):.2f} s; the deadline of such a campaign is {mesh.deadline_s:.1f} s"


async def cut(mesh: Mesh) -> str:
    """Check that no write passes a cut of both links.  Over TCP, nodes that offer "peers" must also report the cut."""
    proof = ObservedProof(CUT, mesh.hosts.control.agents(), lambda node: mesh.get(node, "/status"))
    await proof.begin()
    async with mesh.cut():
        proof.note_in_force()
        crossed = await asyncio.gather(*(_crosses(mesh, source, "cut", CUT_S) for source in BOTH))
        seen = await proof.evidence()
    came = "a write crossed while the relay let nothing pass"
    mesh.expect(crossed == [None, None], "a partition of both links", came, Rule.PEERS_ONLY)
    if mesh.transport == "tcp" and "peers" in mesh.subject.offers and crossed == [None, None]:
        mesh.expect(bool(seen["bites"]), "GET /status", f'"peers" show no partition in {CUT_S:g} s', Rule.PROOF)
    return f"nothing crossed in {CUT_S:g} s" if crossed == [None, None] else "data still crosses"


async def kill(mesh: Mesh) -> None:
    """Check that a node still has an acknowledged write after SIGKILL and a restart.

    The links are cut meanwhile, so that the other node cannot send the write back.
    """
    kind = mesh.subject.types[0]
    action, value = WORKLOADS[kind].a_write
    async with mesh.cut():
        await mesh.write(0, "kill", kind, action, value)
        await mesh.hosts.machines.kill(0, wipe=False)
        await mesh.hosts.restart(0)
        kept = await mesh.read(0, "kill", kind)
    mesh.expect(bool(kept), "a restart after SIGKILL", "an acknowledged write is missing", Rule.SIGKILL)


async def pause(mesh: Mesh) -> None:
    """Check that a node still accepts writes after SIGSTOP and SIGCONT."""
    kind = mesh.subject.types[0]
    await mesh.hosts.machines.pause(0)
    await asyncio.sleep(PAUSE_S)
    await mesh.hosts.machines.resume(0)
    await mesh.ask(0, Op("pause", kind, *WORKLOADS[kind].a_write), Rule.SIGSTOP)


async def _crosses(mesh: Mesh, source: int, name: str, within_s: float) -> float | None:
    """Write on node `source`.  Return after how many seconds the other node shows the write; None if it does not."""
    kind = mesh.subject.types[0]
    written = f"{name}-from-{source}"
    await mesh.write(source, written, kind, *WORKLOADS[kind].a_write)

    async def there() -> bool:
        return bool(await mesh.read(1 - source, written, kind) != WORKLOADS[kind].empty)

    return await came_true(there, within_s=within_s)
