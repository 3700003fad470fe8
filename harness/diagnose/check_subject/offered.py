"""Probes of the optional parts of the node contract.  A probe runs only if the subject names its part in `offers`."""

from __future__ import annotations

import time
from functools import partial
from itertools import count

import msgspec

from checkers.cost.windows import CLIENT
from faults.kinds import signer
from harness.backends.backend import Answer, Op
from harness.backends.real.answers import ContractBroken
from harness.backends.real.event_poller import EVENTS_RULE, EventsResponse
from harness.backends.real.tick_reader import TICKS_RULE, TicksResponse
from harness.backends.real.tick_samples import TickSources
from harness.diagnose.check_subject.mesh import BOTH, WAIT_S, Mesh, came_true
from harness.diagnose.check_subject.rules import Rule
from harness.plan.forged_writes import FIRST_FORGED
from harness.plan.workloads import WORKLOADS
from harness.subjects.decisions import ACTION as ASK_FOR_DECISIONS

OFFSET_NS = 3_600_000_000_000
CLOCK_ERROR_NS = 1_000_000_000
UNKNOWN_COMMIT = "00" * 32


async def visibility(mesh: Mesh) -> None:
    """Check that a read after a write names at least one commit."""
    kind = mesh.subject.types[0]
    await mesh.write(0, "visible", kind, *WORKLOADS[kind].a_write)
    visible = (await mesh.ask(0, Op("visible", kind, "read"), Rule.READ)).visible
    mesh.expect(bool(visible), f"GET /objects/visible?type={kind}", f'"visible" is {visible!r}', Rule.VISIBLE)


async def events(mesh: Mesh) -> None:
    """Check that a write leads to an event "committed"."""
    kind = mesh.subject.types[0]
    commit = (await mesh.write(0, "events", kind, *WORKLOADS[kind].a_write)).commit
    after = 0

    async def told() -> bool:
        nonlocal after
        try:
            page = msgspec.convert(await mesh.get(0, "/events", after=str(after)), EventsResponse)
        except msgspec.ValidationError as error:
            raise ContractBroken(f"GET /events: {error}, and the contract says: {EVENTS_RULE}") from None
        after = page.next
        return any(one.name == "committed" and one.data.get("id") == commit for one in page.events)

    came = f'no "committed" with the id {commit!r:.20} that POST /operations gave'
    mesh.expect(await came_true(told) is not None, "GET /events", came, Rule.COMMITTED)


async def ticks(mesh: Mesh) -> None:
    """Check that the answer to GET /ticks has the right shape."""
    try:
        msgspec.convert(await mesh.get(0, "/ticks"), TicksResponse)
    except msgspec.ValidationError as error:
        raise ContractBroken(f"GET /ticks: {error}, and the contract says: {TICKS_RULE}") from None


async def samples(mesh: Mesh) -> str:
    """Check that the nodes' logs and spans have each phase in the table `[ticks]`."""
    claimed = mesh.subject.ticks or {}
    sources = TickSources(mesh.hosts.machines, claimed)
    reports = [await sources.report(node) for node in BOTH]
    phases = sorted({phase for report in reports for phase in report["phases"]})
    seen = ", ".join(sorted({*phases, *(name for report in reports for name in report["other_names"])})) or "none"
    missing = [phase for phase in claimed if phase not in phases and phase != CLIENT]
    came = f"no samples of {', '.join(missing) or 'any phase'}; the names that were seen: {seen}"
    mesh.expect(bool(phases) and not missing, "the log and the spans", came, Rule.SAMPLES)
    return f"samples of {', '.join(phases) or 'no phase'}"


async def lies(mesh: Mesh) -> None:
    """Check that a node sends each lie.  Only a run shows what its peers make of them."""
    kind = mesh.subject.types[0]
    await mesh.write(0, "before-lies", kind, *WORKLOADS[kind].a_write)
    numbers = count(FIRST_FORGED)

    async def sends(lie: str) -> bool:
        writes = [WORKLOADS[kind].new_write(next(numbers)) for _ in range(2)]
        operations = [{"object": "lies", "type": kind, "action": action, "value": value} for action, value in writes]
        return bool(
            (await mesh.ask(0, Op("", "", signer.ACTION, {"lie": lie, "operations": operations}), Rule.LIE)).value
        )

    for lie in signer.WORDS:
        came = f'"sent" is 0 for {lie}, although a peer runs'
        mesh.expect(await came_true(partial(sends, lie)) is not None, "POST /lie", came, Rule.LIE)


async def work(mesh: Mesh) -> None:
    """Check that "work" in GET /status has at least one count, and only numbers."""
    told = await mesh.get(0, "/status")
    counts = told.get("work") if isinstance(told, dict) else None
    numbers = isinstance(counts, dict) and all(type(one) in (int, float) for one in counts.values())
    mesh.expect(bool(counts) and numbers, "GET /status", f'"work" is {counts!r:.60}', Rule.WORK)


async def clock(mesh: Mesh) -> None:
    """Check that the node's wall clock can be moved forward by an hour, and back."""
    for offset in (OFFSET_NS, 0):
        wall = await mesh.control.set_clock(*mesh.hosts.control.address(0), offset, WAIT_S)
        off = wall - time.time_ns()
        came = f'"wall" is off by {off / 1e9:.1f} s instead of {offset / 1e9:g} s'
        mesh.expect(abs(off - offset) < CLOCK_ERROR_NS, "POST /clock", came, Rule.CLOCK)


async def members(mesh: Mesh) -> None:
    """Check that a node comes to list both nodes, and no other."""
    listed: list[str] = []

    async def complete() -> bool:
        listed[:] = (await mesh.ask(0, Op("", "", "members"), Rule.MEMBERS)).value
        return listed == sorted(mesh.hosts.control.agents())

    came = await came_true(complete)
    mesh.expect(came is not None, "GET /members", f'"members" is {listed!r:.160} while two nodes run', Rule.MEMBERS)


async def decisions(mesh: Mesh) -> None:
    """Check the form of the answer.  A run shows whether the nodes agree."""
    shown = (await mesh.ask(0, Op("", "", ASK_FOR_DECISIONS), Rule.DECISIONS)).value
    mesh.expect("problem" not in shown, "GET /decisions", shown.get("problem", ""), Rule.DECISIONS)


async def stable(mesh: Mesh) -> None:
    """Check that a node keeps the certificate of a stable write, and that a quorum read shows the write."""
    kind = mesh.subject.types[0]
    route = "POST /operations (stable)"
    answer = await _at_last(mesh, 0, Op("stable", kind, *WORKLOADS[kind].a_write, "stable"), Rule.CERTIFICATE)
    mesh.expect(bool(answer.certificate and answer.commit), route, "no certificate or no commit", Rule.CERTIFICATE)
    kept = await mesh.ask(0, Op("", "", "certificate", answer.commit), Rule.KEPT)
    mesh.expect(kept.certificate is not None, "GET /certificates/{commit}", "none of a stable write", Rule.KEPT)
    none = await mesh.ask(0, Op("", "", "certificate", UNKNOWN_COMMIT), Rule.KEPT)
    mesh.expect(none.certificate is None, f"GET /certificates/{UNKNOWN_COMMIT}", "a certificate", Rule.KEPT)
    read = await _at_last(mesh, 1, Op("stable", kind, "read", level="quorum"), Rule.READ)
    mesh.expect(bool(read.value), "GET /objects/stable?level=quorum", "lacks a stable write", Rule.READ)


async def _at_last(mesh: Mesh, node: int, ask: Op, rule: Rule) -> Answer:
    """Return the answer to a request that a node refuses until it has reconciled with a quorum.

    Raises ContractBroken if the node still refuses it after WAIT_S.
    """

    async def given() -> bool:
        return (await mesh.hosts.control.invoke(node, ask)).outcome == "ok"

    await came_true(given)
    return await mesh.ask(node, ask, rule)
