"""The command `check-subject`: checks two nodes of a mesh against the node contract, and prints each violation."""

from __future__ import annotations

import asyncio
import signal
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from faults.roles import size_of
from faults.toxiproxy import ToxiproxyError
from harness.backends.backend import Op
from harness.backends.local.hosts import LocalHosts, missing_here
from harness.backends.real.answers import ContractBroken, NoAnswer
from harness.diagnose.check_subject import hardships, offered, routes
from harness.diagnose.check_subject.adapter import NODES, check_adapter
from harness.diagnose.check_subject.mesh import BOTH, Mesh, broken
from harness.diagnose.check_subject.rules import Rule
from harness.diagnose.check_subject.steps import tell
from harness.fit.cluster.byzantine_quorums import size_for
from harness.plan.campaign import Transport, parse_campaign
from harness.plan.compiler import compile_campaign
from harness.plan.plan import Plan
from harness.plan.workloads import WORKLOADS
from harness.project import find_project
from harness.run.target import where_to
from harness.subjects.subject import Subject, default_backend, read_subject
from harness.support.ending import ending_signals
from harness.support.errors import (
    EXIT_INVALID,
    EXIT_UNKNOWN,
    EXIT_VALID,
    BadInput,
    HostError,
    NotReady,
    RunBroken,
    require,
)
from harness.support.output import record, say

Probe = Callable[[Mesh], Awaitable[str | None]]
"""A probe notes violations in the Mesh.

If it cannot continue, it raises the violation.  It may return a remark to print.
"""

PROBES: dict[str, Probe] = {
    "status": routes.status,
    "token": routes.token,
    "empty objects": routes.empty,
    "types and actions": routes.types,
    "limits of values": routes.limits,
    "several operations": routes.several,
    "refusals": routes.refusals,
    "digest": routes.digest,
    "writes cross": hardships.crossing,
    "SIGSTOP, SIGCONT": hardships.pause,
    "SIGKILL, restart": hardships.kill,
    "a partition": hardships.cut,
}
NEEDS = {"several operations": "batches", "digest": "digests"}
"""The word of `takes` without which a probe is left out."""
OFFERED: dict[str, Probe] = {
    "visibility": offered.visibility,
    "events": offered.events,
    "ticks": offered.ticks,
    "work": offered.work,
    "clock": offered.clock,
    "members": offered.members,
    "decisions": offered.decisions,
    "stable": offered.stable,
    "lies": offered.lies,
}
"""Probes for what a subject may offer, by the names in `offers`."""
TRIED_ELSEWHERE = ("peers", "timestamps")
ENDING_S = 0.2
"""A node that breaks off an answer may need this long to end."""

CAMPAIGN = """
name = "check-subject"
shows = "Two nodes keep the contract."
[cluster]
nodes = 2
roster = {roster}
transports = ["{transport}"]
[load]
duration_s = 1.0
[[workloads]]
type = "{type}"
"""


def check_subject(
    path: Path | None, *, transport: Transport | None = None, backend: str | None = None, nodes: int | None = None
) -> int:
    """Check the subject that `path` describes, or the reference mesh for None.  Return the exit code.

    A command must keep the node contract, and so must a class as a process.  A class and all other subjects get the
    steps of `check_adapter`.  Raises BadInput.
    """
    subject, project = read_subject(path), find_project()
    require(nodes is None or nodes >= 1, "--nodes", "", "is at least 1")
    fixed = size_of(subject.layout)
    require(not fixed or nodes in (None, fixed), "--nodes", "", f"is not possible: the subject file says {fixed}")
    crdts = msgspec.structs.replace(subject, types=tuple(type for type in subject.types if type in WORKLOADS))
    contract = partial(_check_contract, crdts, transport) if crdts.types and subject.kind.contract else None
    if contract is None or subject.kind.hosted:
        default = default_backend(subject) if subject.file else "local"
        if subject.kind.hosted and (fixed or subject.has_byzantine_quorums):  # the contract is checked on two nodes
            contract = None
        size = fixed or size_for(subject, nodes or NODES)
        return check_adapter(where_to(backend or default, path), project.store, nodes=size, then=contract)
    require(backend in (None, "local"), "--backend", "", "is for an adapter; the node contract is checked on local")
    require(nodes is None, "--nodes", "", "is for an adapter; the node contract is checked on two nodes")
    return contract()


def _check_contract(subject: Subject, transport: Transport | None) -> int:
    """Check two nodes against docs/reference/node-contract.md, and print each violation.

    Return 0 if there is no violation, 1 if there is one, and 2 if this machine or the harness could not finish.
    """
    # Most probes use only the first type, and a set shows more than a flag.
    types = sorted(subject.types, key=lambda name: not WORKLOADS[name].grows or WORKLOADS[name].removes)
    subject = msgspec.structs.replace(subject, types=tuple(types))
    chosen = transport or subject.transports[0]
    if chosen not in subject.transports:
        raise BadInput(subject.source, "transports", f"lacks {chosen}")
    roster = str("stable" in subject.offers).lower()
    text = CAMPAIGN.format(roster=roster, transport=chosen, type=subject.types[0])
    plan = compile_campaign(parse_campaign(text.encode(), source="check-subject"), 0, source="check-subject")
    lacking = missing_here(plan)
    if lacking:
        return _unknown(subject, f"this machine lacks {', '.join(lacking)}")
    begun = time.monotonic()
    try:
        count = _run(_check(subject, plan))
    except (RunBroken, ToxiproxyError) as error:
        return _unknown(subject, f"the harness failed, not the subject: {error}")
    except HostError as error:
        raise BadInput(subject.name, "", str(error)) from None
    others = [one for one in subject.transports if one != chosen]
    left_out = [one for one in subject.offers if one not in OFFERED and one not in TRIED_ELSEWHERE]
    if others or left_out:
        say(f"not tried: {', '.join([*(f'--transport {one}' for one in others), *left_out])}")
    what = f"{count} violation{'s' * (count != 1)} of docs/reference/node-contract.md" if count else "no violation"
    say(f"{subject.name} over {chosen}: {what} in {time.monotonic() - begun:.0f} s")
    record({"subject": subject.name, "transport": chosen, "validity": "invalid" if count else "valid"})
    return EXIT_INVALID if count else EXIT_VALID


def _unknown(subject: Subject, reason: str) -> int:
    say(f"unknown: {reason}")
    record({"subject": subject.name, "validity": "unknown", "error": reason})
    return EXIT_UNKNOWN


async def _check(subject: Subject, plan: Plan) -> int:
    """Start two nodes, run the probes that fit `subject`, and print each result.  Return the number of violations."""
    hosts = LocalHosts(plan, subject)
    mesh = Mesh(hosts, subject, plan)
    probes = _probes_for(subject)
    hosts.machines.collects_spans = "samples of ticks" in probes
    ready = True
    try:
        for what, probe in probes.items():
            ready = ready and await _try(mesh, what, probe)
    finally:
        bad = await hosts.stop(None)
    if ready:  # a node that did not start need not end correctly
        known = len(mesh.violations)
        for node, how in sorted(bad.items()):
            mesh.expect(False, "SIGTERM", f"node {node}: {how}", Rule.SIGTERM)
        tell("SIGTERM", mesh.violations[known:], None)
    return len(mesh.violations)


def _probes_for(subject: Subject) -> dict[str, Probe]:
    probes: dict[str, Probe] = {"start": _start}
    probes |= {name: probe for name, probe in PROBES.items() if name not in NEEDS or NEEDS[name] in subject.takes}
    if subject.quorum is not None:
        probes["read-only mode"] = hardships.read_only
    if subject.ticks is not None and "ticks" not in subject.offers:
        probes["samples of ticks"] = offered.samples
    return probes | {name: probe for name, probe in OFFERED.items() if name in subject.offers}


async def _start(mesh: Mesh) -> None:
    await mesh.hosts.start()


async def _try(mesh: Mesh, what: str, probe: Probe) -> bool:
    """Run one probe and print its result.  Return whether the nodes can be used for more probes.

    Raises RunBroken if the harness itself has failed.
    """
    known, seen, ready = len(mesh.violations), None, True
    try:
        try:
            seen = await probe(mesh)
        except NoAnswer as error:
            quoted = isinstance(error, ContractBroken)
            mesh.violations.append(str(error) if quoted else f"{error}, and the contract says: {Rule.OFFERED}")
            await asyncio.sleep(ENDING_S)
        await _start_ended(mesh)
    except NotReady as error:
        mesh.violations.append(await _not_ready(mesh, error))
        ready = False
    failed = mesh.hosts.broken()
    if failed is not None:
        raise RunBroken(failed)
    tell(what, mesh.violations[known:], seen)
    return ready


async def _start_ended(mesh: Mesh) -> None:
    """Note a violation for each node that has ended by itself, and start the node again for the next probes."""
    for node in BOTH:
        ended = mesh.hosts.machines.ended(node)
        if ended is not None:
            mesh.expect(False, f"node {node}", f"ended by itself: {ended}", Rule.EXIT_CODES)
            await mesh.hosts.restart(node)


async def _not_ready(mesh: Mesh, error: NotReady) -> str:
    """Return the violation that a node does not become ready, as one line.  It includes errors of GET /status."""
    up = [node for node in BOTH if mesh.hosts.machines.ended(node) is None]
    answers = [await mesh.hosts.control.invoke(node, Op("", "", "status")) for node in up]
    said = [f"node {node}: {one.error}" for node, one in zip(up, answers, strict=True) if one.error]
    return str(broken("GET /status", "; ".join([str(error), *said]), Rule.READY))


def _run(work: Coroutine[Any, Any, int]) -> int:
    """Run `work` and return its result.

    The first SIGINT, SIGTERM or SIGHUP cancels `work`.  Later ones are ignored, so that it can clean up.
    """

    async def cancellable() -> int:
        with _cancelled_by_signals(asyncio.ensure_future(work)) as task:
            return await task

    try:
        return asyncio.run(cancellable())
    except asyncio.CancelledError:
        raise KeyboardInterrupt from None


@contextmanager
def _cancelled_by_signals(task: asyncio.Future[int]) -> Iterator[asyncio.Future[int]]:
    loop = asyncio.get_running_loop()
    former = {number: signal.getsignal(number) for number in ending_signals()}
    cancelled = False

    def cancel() -> None:
        nonlocal cancelled
        if not cancelled:
            cancelled = True
            task.cancel()

    for number in former:
        loop.add_signal_handler(number, cancel)
    try:
        yield task
    finally:
        for number, handler in former.items():
            loop.remove_signal_handler(number)
            signal.signal(number, handler)
