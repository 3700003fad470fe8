"""Probes of two nodes together.

Writes must reach the other node, a cut must stop them, and nodes must survive faults.
"""

from __future__ import annotations

import asyncio
import time

from checkers.service.quorum_times import TIMER_NS
from harness.backends.backend import Op
from harness.backends.real.link_proof import ObservedProof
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
    slowest = f"after {max(one or 0.0 for one in took):.2f} s"
    if "digests" not in mesh.subject.takes:
        return slowest

    async def equal() -> bool:
        first, second = [(await mesh.ask(node, Op("", "", "digest"), Rule.ROOT)).value for node in BOTH]
        return bool(first == second)

    came = f"nodes with equal values differ after {WAIT_S:g} s"
    mesh.expect(await came_true(equal) is not None, "GET /digest", came, Rule.EQUAL_ROOTS)
    return f"{slowest}; the deadline of such a campaign is {mesh.deadline_s:.1f} s"


async def cut(mesh: Mesh) -> str:
    """Check that no write passes a cut of both links.  Over TCP, nodes that offer "peers" must also report the cut.

    A node may refuse these writes if it needs a quorum.
    """
    await _await_writes(mesh, "before-cut")
    proof = ObservedProof(CUT, mesh.hosts.control.agents(), lambda node: mesh.get(node, "/status"))
    await proof.begin()
    async with mesh.cut():
        proof.note_in_force()
        crossed = await asyncio.gather(*(_crosses_cut(mesh, source) for source in BOTH))
        seen = await proof.evidence()
    came = "a write crossed while the relay let nothing pass"
    mesh.expect(crossed == [None, None], "a partition of both links", came, Rule.PEERS_ONLY)
    if mesh.transport == "tcp" and "peers" in mesh.subject.offers and crossed == [None, None]:
        mesh.expect(bool(seen["bites"]), "GET /status", f'"peers" show no partition in {CUT_S:g} s', Rule.PROOF)
    return f"nothing crossed in {CUT_S:g} s" if crossed == [None, None] else "data still crosses"


async def kill(mesh: Mesh) -> None:
    """Check that a node still has an acknowledged write after SIGKILL and a restart.

    The links are cut meanwhile, so that the other node cannot send the write back.  The write comes before the cut,
    because a node may need a quorum for it.
    """
    kind = mesh.subject.types[0]
    await mesh.write(0, "kill", kind, *WORKLOADS[kind].a_write)
    async with mesh.cut():
        await mesh.hosts.machines.kill(0, wipe=False)
        await mesh.hosts.restart(0)
        kept = await mesh.read(0, "kill", kind)
    mesh.expect(bool(kept), "a restart after SIGKILL", "an acknowledged write is missing", Rule.SIGKILL)


async def read_only(mesh: Mesh) -> str:
    """Check that a node alone stops taking writes and still reads, and that it takes writes again after the heal.

    Of two nodes, both are needed for any quorum.
    """
    assert mesh.subject.quorum is not None
    kind, detect_s = mesh.subject.types[0], mesh.subject.quorum.detect_s
    write = Op("read-only", kind, *WORKLOADS[kind].a_write)
    await _await_writes(mesh, write.object)
    async with mesh.cut():
        await asyncio.sleep(detect_s + TIMER_NS / 1e9)
        answer = await mesh.hosts.control.invoke(0, write)
        came = f"{answer.outcome}, {detect_s:g} s after the node was cut off (detect_s)"
        mesh.expect(answer.outcome != "ok", "POST /operations", came, Rule.READ_ONLY)
        await mesh.ask(0, Op(write.object, kind, "read"), Rule.READ_ONLY)
    healed = time.monotonic()
    await mesh.ask(0, write, Rule.WRITES_AGAIN)
    return f"a node wrote again {time.monotonic() - healed:.2f} s after the heal; recover_s is {mesh.recover_s:g}"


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
    return await _shows(mesh, 1 - source, written, within_s)


async def _crosses_cut(mesh: Mesh, source: int) -> float | None:
    kind = mesh.subject.types[0]
    write = Op(f"cut-from-{source}", kind, *WORKLOADS[kind].a_write)
    if mesh.subject.quorum is None:
        await mesh.ask(source, write)
    else:
        await mesh.hosts.control.invoke(source, write)
    return await _shows(mesh, 1 - source, write.object, CUT_S)


async def _shows(mesh: Mesh, node: int, name: str, within_s: float) -> float | None:
    kind = mesh.subject.types[0]

    async def there() -> bool:
        return bool(await mesh.read(node, name, kind) != WORKLOADS[kind].empty)

    return await came_true(there, within_s=within_s)


async def _await_writes(mesh: Mesh, name: str) -> None:
    """Wait until nodes that need a quorum have found each other again.  A write on each must reach the other."""
    if mesh.subject.quorum is not None:
        await asyncio.gather(*(_crosses(mesh, source, name, WAIT_S) for source in BOTH))
